package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/dlm"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

var gfs2MountKind = host.Kind{
	Type: clusterMountType(&v1.ResourceType{
		Name: state.GFS2MountType,
		Description: "This node's mount of a GFS2 file system, on a volume of a shared disk group or on a disk that " +
			"all nodes reach. Holdfast controls the kernel's lock manager, in place of corosync and dlm_controld.",
		Attributes: []*v1.Attribute{
			{Name: "BlockDevice", Kind: attr.Path, Required: true,
				Description: "A volume, /dev/holdfast/GROUP/VOLUME, or a disk that has this path on all nodes."},
			{Name: "MountOpt", Kind: attr.Text,
				Description: "Options of GFS2, separated by commas: noatime,acl. Holdfast sets those about locking " +
					"and errors."},
		},
		Limits: &v1.Limits{CleanTimeout: attr.Seconds(120)},
	}),
	Notes: "`holdfast fs create --type gfs2` makes it, in a parallel group. A node that loses its lease with a GFS2 " +
		"mounted resets itself, so guard must run with `--allow-restart`. On a disk, the other nodes wait until the " +
		"lost one is fenced, whatever the group's `takeover` says. The agent attaches a volume itself.",
	Check: checkGFS2Mount,
	Run:   runGFS2Mount,
	Drill: drillGFS2Mount,
}

// gfs2Reserved are the options that would take a node out of the cluster's locking or recovery.
var gfs2Reserved = []string{
	"lockproto", "locktable", "hostdata", "localflocks", "errors", "debug", "spectator", "norecovery", "meta",
	"nobarrier",
}

const readOnlyHarm = "a read-only GFS2 can't replay the journal of a lost node, so all programs would wait"

func checkGFS2Mount(a map[string]string) []error {
	errs := checkClusterMountPoint(a)
	device := a["BlockDevice"]
	_, isVolume := clusterfs.VolumeOf(device)
	if filepath.Clean(device) != device || !strings.HasPrefix(device, "/dev/") ||
		strings.HasPrefix(device, clusterfs.DeviceDir) && !isVolume {
		errs = append(errs, attr.FaultOf("BlockDevice", "%q is neither a volume nor a disk; write %sGROUP/VOLUME or "+
			"/dev/disk/by-id/NAME", device, clusterfs.DeviceDir))
	}
	options, err := parseMountOptions(a["MountOpt"])
	if err != nil {
		errs = append(errs, attr.FaultOf("MountOpt", "%w", err))
	}
	if options.flags&unix.MS_RDONLY != 0 {
		errs = append(errs, attr.FaultOf("MountOpt", "%s: leave ro out, and give programs a read-only bind mount",
			readOnlyHarm))
	}
	for option := range strings.SplitSeq(options.data, ",") {
		if name, _, _ := strings.Cut(option, "="); slices.Contains(gfs2Reserved, name) {
			errs = append(errs, attr.FaultOf("MountOpt", "%s is not safe in a cluster: leave it out", option))
		}
	}
	return errs
}

// gfs2Mount is a resource of type GFS2Mount.
type gfs2Mount struct {
	clusterMount
	dir gfs2.Dir
}

func gfs2MountOf(p host.Place, a map[string]string) gfs2Mount {
	m := gfs2Mount{clusterMountOf(p, gfs2.Type, a), gfs2.DirOf(p.Host.RunDir)}
	m.options, _ = parseMountOptions(a["MountOpt"]) // the configuration was checked
	m.unmount = func(ctx context.Context, point string) error { return m.call(ctx, "unmount", point) }
	return m
}

func runGFS2Mount(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	m := gfs2MountOf(h.Place(host.KeyOf(c)), c.Attributes)
	if err := m.resetIfAbandoned(ctx); err != nil {
		return host.Failed(err)
	}
	return m.run(ctx, c, m)
}

func drillGFS2Mount(_ context.Context, a map[string]string, d *host.Findings) {
	m := gfs2MountOf(d.Host.Place(d.Key), a)
	if err := cmp.Or(m.checkPermission(), refuseLinks(m.point)); err != nil {
		d.Fails("%v", err)
		return
	}
	if m.volume == "" {
		if _, err := gfs2.Lockspace(m.device); err != nil {
			d.Missing("%v", err)
			return
		}
	}
	d.OK("this node may reset itself, which GFS2 needs")
}

func (m gfs2Mount) checkPermission() error {
	if host.Missing(filepath.Join(m.Host.RunDir, guard.RestartPermit)) {
		return errors.New("a node that loses its lease with a GFS2 mounted must reset itself, and this one may not: " +
			"add --allow-restart to GUARD_OPTIONS in /etc/default/holdfast, and restart the node's service")
	}
	return nil
}

func (m gfs2Mount) loadModules(ctx context.Context) error {
	const gfs2Dir = "/sys/fs/gfs2"
	for _, module := range []string{"dlm", gfs2.Type} {
		if dlm.Loaded() && !host.Missing(gfs2Dir) {
			break
		}
		if err := m.Do(ctx, "modprobe", module); err != nil {
			return fmt.Errorf("this node's kernel has no module %s: install it, or use a file system without --type "+
				"gfs2 (%w)", module, err)
		}
	}
	return nil
}

// checkMounts refuses a second mount on this node, and one that would hide something.
func (m gfs2Mount) checkMounts() error {
	f, err := m.look()
	if err != nil {
		return err
	}
	if len(f.stack) == 0 && len(f.other) > 0 {
		return fmt.Errorf("this node mounts %s already, at %s: use a bind mount", m.device, f.other[0].Point)
	}
	return m.checkPoint(f)
}

func (m gfs2Mount) online(ctx context.Context) error {
	if m.monitor(ctx, false).State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		return nil
	}
	err := m.checkMounts()
	if err == nil {
		err = m.checkPermission()
	}
	if err == nil {
		err = m.loadModules(ctx)
	}
	if err == nil {
		err = m.endMembership(ctx)
	}
	if err != nil {
		return err
	}
	return m.undoIfFailed(ctx, m.join(ctx), m.giveUp)
}

// join attaches the device, joins the lockspace and mounts.
func (m gfs2Mount) join(ctx context.Context) error {
	if err := m.Save(host.Record{Stage: host.Started}); err != nil {
		return err
	}
	if err := m.attach(ctx); err != nil {
		return err
	}
	name, err := gfs2.Lockspace(m.device)
	if err != nil {
		return err
	}
	if err := m.announce(ctx, name); err != nil {
		return err
	}
	if err := m.awaitClearWay(ctx, name); err != nil {
		return err
	}
	// A repair marks the disk, and then asks the log. So it has seen the announcement, or this sees its mark.
	if _, err := gfs2.Lockspace(m.device); err != nil {
		return err
	}
	if err := os.MkdirAll(m.point, 0o755); err != nil {
		return err
	}
	return m.mount(ctx, name)
}

func (m gfs2Mount) mount(ctx context.Context, lockspace string) error {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { m.reportKernelWait(ctx) })
	defer reporter.Wait()
	defer cancel()
	// A withdrawal would block the other nodes, and the unmount after it hangs or crashes the kernel.
	data := fmt.Sprintf("lockproto=%s,locktable=%s:%s,errors=panic", gfs2.Protocol, gfs2.Cluster, lockspace)
	if m.options.data != "" {
		data += "," + m.options.data
	}
	err := m.call(ctx, "mount", m.device, m.point, fmt.Sprint(m.options.flags&^unix.MS_REC), data)
	switch {
	case errors.Is(err, unix.EUSERS):
		return fmt.Errorf("%s has no free journal: add one with gfs2_jadd on a node that mounts it", m.device)
	case errors.Is(err, unix.EINVAL):
		return fmt.Errorf("the kernel refuses %s or a mount option; its log says why", m.device)
	case err != nil:
		return fmt.Errorf("%s can't be mounted at %s: %w", m.device, m.point, err)
	}
	return nil
}

func (m gfs2Mount) attach(ctx context.Context) error {
	if m.volume == "" {
		return nil
	}
	if err := m.awaitVold(ctx); err != nil {
		return err
	}
	return Attach(ctx, m.Host, &v1.AttachVolumeRequest{Volume: m.volume, Here: true, Shared: true})
}

func (m gfs2Mount) monitor(ctx context.Context, watch bool) agent.Result {
	seen, err := m.lockspace(ctx)
	if err != nil {
		return host.Failed(err)
	}
	f, err := m.lookAndWatch(watch)
	if err != nil {
		return host.Failed(err)
	}
	switch {
	case f.own < 0 && m.Record().Stage != "" && dlm.Has(seen.name):
		return faultedMount("the kernel has the file system, but not at " + m.point)
	case f.own < 0:
		m.endStrayMembership(ctx, seen)
		return host.Found(false, false, "nothing is mounted at "+m.point)
	case !hasClusterLocks(f.stack[f.own]):
		return faultedMount(m.device + " was mounted without the cluster's locks")
	}
	m.Watch(watch, m.daemon())
	r := host.Found(true, false, "")
	if slices.Contains(strings.Split(f.stack[f.own].Super, ","), "ro") {
		r.Warning = fmt.Sprintf("%s: run mount -o remount,rw %s", readOnlyHarm, m.point)
	}
	if seen.trouble != "" {
		r.Confidence, r.Message = 50, "programs wait: "+seen.trouble
	} else {
		r.Space = spaceAt(m.Place, m.point)
	}
	return r
}

// hasClusterLocks asks the kernel, since a restarted clusterd may know an old state.
func hasClusterLocks(x mounts.Mount) bool {
	for option := range strings.SplitSeq(x.Super, ",") {
		if name, ok := strings.CutPrefix(option, "locktable="+gfs2.Cluster+":"); ok {
			return state.IsLockspaceName(name) && dlm.Has(name)
		}
	}
	return false
}

func (m gfs2Mount) offline(ctx context.Context, kill bool, termWait time.Duration) error {
	ours := m.Record().Stage != ""
	err := m.fileSystem.offline(ctx, kill, termWait)
	if kill && errors.Is(err, errUsed) {
		return fmt.Errorf("%w; no signal ends a wait for a flock: end its holder, which may be on another node", err)
	}
	if err != nil || !ours {
		return err
	}
	if err := m.Save(host.Record{Stage: host.Started}); err != nil { // until the rest is done too
		return err
	}
	return m.giveUp(ctx)
}

func (m gfs2Mount) clean(ctx context.Context) error { return m.offline(ctx, true, 0) }

// giveUp the membership and the volume of a file system that the kernel no longer has.
func (m gfs2Mount) giveUp(ctx context.Context) error {
	if err := m.endMembership(ctx); err != nil {
		return err
	}
	if m.hasVolume(ctx) {
		// udev looks at a device that was written.
		err := Detach(ctx, m.Host, m.volume, false)
		for end := time.Now().Add(releasePatience); err != nil; err = Detach(ctx, m.Host, m.volume, false) {
			if time.Now().After(end) || !host.Rest(ctx, attachAgain) {
				return err
			}
		}
	}
	return m.ForgetRecord()
}
