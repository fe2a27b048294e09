package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

var cfsMountKind = host.Kind{
	Type: clusterMountType(&v1.ResourceType{
		Name: clusterfs.MountType,
		Description: "This node's mount of a cluster file system: XFS on a volume of a shared disk group, which all " +
			"nodes read and write at once.",
		Attributes: []*v1.Attribute{
			{Name: "BlockDevice", Kind: attr.Text, Required: true,
				Description: "The volume: /dev/holdfast/GROUP/VOLUME. Nothing else may attach it."},
			{Name: "MountOpt", Kind: attr.Text,
				Description: "Options, separated by commas: ro, nosuid, nodev, noexec, nosymfollow, sync, dirsync, " +
					"and context=LABEL, which is the SELinux label of all its files."},
		},
		Limits:           &v1.Limits{CleanTimeout: attr.Seconds(60), RestartLimit: proto.Uint32(2)},
		SupportedActions: []string{acknowledgeAction},
	}),
	Notes: "`holdfast fs create` makes it, in a parallel group. Let the groups of applications depend on that group " +
		"locally. A node mounts each file system once; use bind mounts for further places. When the mount ends, " +
		"the agent kills all processes that still have a file of it open, since their locks end. The action " +
		"`acknowledge` ends a node's warning of lost writes.",
	Check: checkCFSMount,
	Run:   runCFSMount,
	Drill: drillCFSMount,
}

// cfsType stands for the file system's types in tables of mounts.
const cfsType = "fuse." + clusterfs.Subtype

func isCFS(m mounts.Mount) bool { return clusterfs.IsMountType(m.FSType) }

func checkCFSMount(a map[string]string) []error {
	errs := checkClusterMountPoint(a)
	if _, ok := clusterfs.VolumeOf(a["BlockDevice"]); !ok {
		errs = append(errs, attr.FaultOf("BlockDevice", "%q is no volume; write %sGROUP/VOLUME", a["BlockDevice"],
			clusterfs.DeviceDir))
	}
	if _, _, err := cfsOptions(a["MountOpt"]); err != nil {
		errs = append(errs, attr.FaultOf("MountOpt", "%w", err))
	}
	return errs
}

// contextOption is user:role:type[:level]. It has quotes if the level has a comma.
var contextOption = regexp.MustCompile(`(?:^|,)context=(?:"(\w+:\w+:[\w.:,-]+)"|(\w+:\w+:[\w.:-]+))(,|$)`)

// cfsOptions returns the flags of mount(2), and the SELinux label.
func cfsOptions(text string) (flags uintptr, label string, _ error) {
	const known = unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOSYMFOLLOW |
		unix.MS_SYNCHRONOUS | unix.MS_DIRSYNC | unix.MS_NOATIME | unix.MS_NODIRATIME
	others := text
	if found := contextOption.FindStringSubmatch(text); found != nil {
		label, others = found[1]+found[2], strings.Replace(text, found[0], ",", 1)
	}
	o, err := parseMountOptions(others)
	if err == nil && (o.flags&^known != 0 || o.data != "" && o.data != "cluster") {
		err = fmt.Errorf("%q has an option that a cluster file system lacks; it knows ro, nosuid, nodev, noexec, "+
			"nosymfollow, sync, dirsync and one context=USER:ROLE:TYPE:LEVEL", text)
	}
	return o.flags, label, err
}

// cfsMount is a resource of type CFSMount.
type cfsMount struct {
	clusterMount
	dir mountdir.Dir
}

func cfsMountOf(p host.Place, a map[string]string) cfsMount {
	m := clusterMountOf(p, cfsType, a)
	return cfsMount{m, mountdir.Of(p.Host.RunDir, m.volume)}
}

func runCFSMount(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	m := cfsMountOf(h.Place(host.KeyOf(c)), c.Attributes)
	if c.Entry == agent.Action && c.Name == acknowledgeAction {
		return m.acknowledge()
	}
	return m.run(ctx, c, m)
}

func drillCFSMount(ctx context.Context, a map[string]string, d *host.Findings) {
	m := cfsMountOf(d.Host.Place(d.Key), a)
	if err := m.checkNode(); err != nil && !m.ordered() {
		d.Fails("%v", err)
		return
	}
	d.OK("this node has FUSE, and %s is free", m.point)
	// Any node that mounts it may become its server. So this lack also counts while the resource is online.
	VolumeManager(d.Host).drillVolumeKey(ctx, m.volume, d)
	d.Unready = strings.Join(d.Bad, "; ")
}

// checkNode finds what would keep the file system from being mounted here.
func (m cfsMount) checkNode() error {
	if host.Missing("/dev/fuse") {
		return errors.New("this node has no FUSE: load the module fuse")
	}
	if o, err := m.dir.Order(); err == nil && o.Resource != m.Resource {
		return fmt.Errorf("resource %s mounts %s on this node already, at %s: use a bind mount", o.Resource, m.volume,
			o.Point)
	}
	f, err := m.look()
	if err != nil {
		return err
	}
	return m.checkPoint(f)
}

// ordered says whether this resource has begun the node's mount, and has not ended it.
func (m cfsMount) ordered() bool {
	o, err := m.dir.Order()
	return err == nil && o.Resource == m.Resource
}

func (m cfsMount) online(ctx context.Context) error {
	if m.ordered() {
		if m.monitor(ctx, false).State == v1.ResourceState_RESOURCE_STATE_ONLINE {
			return nil
		}
		if err := m.clean(ctx); err != nil {
			return err
		}
	}
	if err := m.checkNode(); err != nil {
		return err
	}
	if err := m.prepareVolume(ctx); err != nil {
		return err
	}
	if err := os.MkdirAll(m.point, 0o755); err != nil {
		return err
	}
	session, err := m.beginSession(ctx)
	if err != nil {
		return err
	}
	flags, label, _ := cfsOptions(m.a["MountOpt"])
	err = m.dir.Begin(mountdir.Order{
		Volume: m.volume, Resource: m.Resource, Session: session, Point: m.point, Flags: flags, Label: label,
		Exportable: true,
	})
	if err == nil {
		err = m.startKeeper()
	}
	if err == nil {
		err = m.awaitMount(ctx)
	}
	return m.undoIfFailed(ctx, err, m.clean)
}

// prepareVolume checks that the volume exists, and that this node does not hold it from before.
func (m cfsMount) prepareVolume(ctx context.Context) error {
	if err := m.awaitVold(ctx); err != nil {
		return err
	}
	group, name, _ := strings.Cut(m.volume, "/")
	g, err := VolumeManager(m.Host).Shared(ctx, group)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(g.GetVolumes(), func(v *v1.SharedVolume) bool { return v.GetName() == name }) {
		return fmt.Errorf("%s is no volume of a shared disk group; holdfast volume cluster show lists them; if it is "+
			"gone for good, run holdfast fs delete %[1]s", m.volume)
	}
	if err := m.releaseVolume(ctx); err != nil {
		return fmt.Errorf("this node uses %s in another way: %w", m.volume, err)
	}
	if err := attachmentLists.Of(m.Host).note(m.volume); err != nil {
		m.Host.Log.Warn("the node will keep a volume after a power cut of all nodes", "volume", m.volume, "error", err)
	}
	return nil
}

func (m cfsMount) releaseVolume(ctx context.Context) error {
	if !m.hasVolume(ctx) {
		return nil
	}
	return Detach(ctx, m.Host, m.volume, false)
}

// awaitMount waits until the keeper has mounted. A server that can't start ends the wait soon.
func (m cfsMount) awaitMount(ctx context.Context) error {
	const patience = 20 * time.Second
	for began := time.Now(); ; {
		f, err := m.look()
		switch record := m.record(ctx); {
		case err != nil || f.own >= 0:
			return err
		case !m.Record().Main.Alive():
			return errors.New(m.whyEnded())
		case record.GetTrouble() != "" && time.Since(began) > patience, !host.Rest(ctx, 5*time.Millisecond):
			why := cmp.Or(state.FSTrouble(record), m.dir.Noted(mountdir.Waiting), "its server does not answer")
			return errors.New(why)
		}
	}
}

func (m cfsMount) whyEnded() string {
	return cmp.Or(m.dir.Noted(mountdir.Ended), mountdir.BothDead)
}

func (m cfsMount) monitor(ctx context.Context, watch bool) agent.Result {
	f, err := m.lookAndWatch(watch)
	if err != nil {
		return host.Failed(err)
	}
	if !m.ordered() && f.own < 0 {
		m.endStraySession(ctx)
		return host.Found(false, false, "nothing is mounted at "+m.point)
	}
	if m.ordered() {
		m.abortIfKilled()
	}
	record := m.record(ctx)
	switch ending := state.SessionOf(record, m.Host.Node).GetEnding(); {
	case ending != "":
		return faultedMount(ending)
	case m.dir.Noted(mountdir.Ended) != "":
		return faultedMount(m.whyEnded())
	case f.own < 0:
		return faultedMount("somebody has unmounted " + m.point)
	case !fuse.Connected(f.stack[f.own].Device()):
		return faultedMount(m.whyEnded())
	}
	if err := m.tendKeeper(ctx); err != nil {
		return faultedMount(err.Error())
	}
	m.Watch(watch, []host.Process{m.Record().Main})
	r := host.Found(true, false, "")
	if why := m.whyImpaired(f.stack[f.own], record); why != "" {
		r.Confidence, r.Message = 50, why
	}
	r.Warning = m.warning(record)
	r.Space = m.space(record)
	return r
}

// offline ends the mount without losing a write, unless another site has taken the volume over. Then no server here
// can take the writes any more, and waiting for one would only keep the mount until the time is up.
func (m cfsMount) offline(ctx context.Context, kill bool, termWait time.Duration) error {
	orderly, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	deposed := errors.New(mountdir.OnSecondary)
	go func() {
		for host.Rest(orderly, 250*time.Millisecond) {
			if !kill || m.record(orderly).GetTrouble() != mountdir.OnSecondary {
				continue
			}
			m.reportUnsynced(ctx)
			giveUp(deposed)
			if device, known := m.kernelDevice(); known {
				_ = fuse.Abort(device) // the unmount waits in the kernel
			}
		}
	}()
	err := m.stopInOrder(orderly, kill, termWait)
	if err == nil || context.Cause(orderly) != deposed {
		return err
	}
	return m.clean(ctx)
}

func (m cfsMount) stopInOrder(ctx context.Context, kill bool, termWait time.Duration) error {
	m.spare = m.daemons()
	if _, err := m.unmountAll(ctx, kill, termWait); err != nil {
		return err
	}
	if !m.ordered() {
		return nil
	}
	if err := m.endOtherUsers(ctx, kill); err != nil {
		return err
	}
	if err := m.stopKeeper(ctx); err != nil {
		return err
	}
	return m.clean(ctx)
}

// clean ends the daemons, and all that could still rely on a lock. Only then may the other nodes have the locks.
func (m cfsMount) clean(ctx context.Context) error {
	m.tryToSync(ctx)
	if device, known := m.kernelDevice(); known {
		_ = fuse.Abort(device) // a process that waits for the mount could not die
	}
	if m.ordered() && m.dir.Noted(mountdir.Exports) != "" { // its clients must wait, and then reclaim their locks
		if err := stopNFSThreads(); err != nil {
			return err
		}
	}
	if err := m.endOtherUsers(ctx, true); err != nil {
		return err
	}
	if err := m.killDaemons(ctx); err != nil {
		return err
	}
	if _, err := m.unmountAll(ctx, true, 0); err != nil {
		return err
	}
	if !m.ordered() {
		return m.ForgetRecord()
	}
	if err := os.RemoveAll(string(m.dir)); err != nil {
		return err
	}
	m.endStraySession(ctx)
	return m.ForgetRecord()
}
