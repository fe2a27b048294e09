package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/systemd"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

var mountKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Mount", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A file system that is mounted: on a block device, from a server, in memory, or a directory " +
			"that appears in a second place. " +
			"The agent notices at once when another program mounts or unmounts it, or when ext4 turns read-only " +
			"after an error.",
		Attributes: []*v1.Attribute{
			{Name: "MountPoint", Kind: attr.Path, Required: true,
				Description: "Directory to mount it at, without symbolic links. Nothing else may be mounted there."},
			{Name: "BlockDevice", Kind: attr.Text, Required: true,
				Description: "What is mounted: /dev/vg/data, UUID=…, LABEL=…, server:/export, a directory with " +
					"FSType bind, any name with FSType tmpfs."},
			{Name: "FSType", Kind: attr.Text, Required: true,
				Description: "Type of the file system: ext4, xfs, btrfs, nfs, tmpfs, bind …"},
			{Name: "MountOpt", Kind: attr.Text,
				Description: "Options, separated by commas, as mount(8) has them: noatime,ro."},
			{Name: "Fsck", Kind: attr.Text, Default: "on_failure", Words: []string{"never", "on_failure", "always"},
				Description: "When fsck.FSTYPE is run: before a second attempt if it can't be mounted, before every " +
					"attempt, or never. With always, ext4 is checked in full only after it has had errors, or when " +
					"its own interval is over."},
			{Name: "FsckOpt", Kind: attr.Text, Default: "-y",
				Description: "Arguments of fsck.FSTYPE. They must include -y, -n, -p or -a, so that it asks no " +
					"questions."},
			{Name: "CreateMountPoint", Kind: attr.Boolean, Default: "false",
				Description: "Whether the directory is made if it does not exist."},
			{Name: "KillUsers", Kind: attr.Boolean, Default: "true",
				Description: "Whether the agent ends processes that keep it from being unmounted. A clean always " +
					"ends them."},
			{Name: "UmountRetries", Kind: attr.Integer, Default: "5",
				Description: "How often it is tried again, after ending processes that use it. It is never detached " +
					"while something uses it: the device would " +
					"stay in use."},
			{Name: "TermWait", Kind: attr.Duration, Default: "5s",
				Description: "Time between SIGTERM to those processes and SIGKILL."},
			{Name: "OwnDevice", Kind: attr.Boolean, Default: "false",
				Description: "Whether each node has its own device under this name. " +
					"A group that runs on several nodes at once mounts no ordinary file system (ext4, xfs, " +
					"btrfs …) without it: two nodes that mount one device destroy what is on it."},
		},
		SharedData: true,
		PrivateIf:  host.PrivateMounts("BlockDevice", "FSType", "MountOpt"),
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(300), OfflineTimeout: attr.Seconds(300),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "It is not brought online while the device is mounted elsewhere on the node, or anything else at the " +
		"mount point. A file system that has become read-only by itself after an error " +
		"is a fault. A file system of the node that another mount namespace still holds counts as online. The deep " +
		"monitor reads the directory, so that a server that no longer answers is noticed. " +
		"Offline first unmounts whatever is mounted below the mount point, by the same rules (KillUsers). " +
		"With KillUsers it also unmounts unused copies that other mount namespaces have inherited. A container that " +
		"has the file system at another path must end first: make it a resource of the group. " +
		"In a parallel or hybrid group a file system on a block device is mounted only if it is made for several " +
		"nodes (gfs2, ocfs2 …), is never written (squashfs …; ro with noload or norecovery), or OwnDevice says that " +
		"each node has its own. " +
		"Types that need more than the kernel (nfs, cifs, fuse …) are mounted by their mount.FSTYPE program. A node " +
		"that loses its lease unmounts after its processes have ended, and a machine that was paused may write when " +
		"it wakes: a failover group with a file system that is mounted for writing, and not just in memory, " +
		"starts elsewhere only when its lost node is proven to be off (takeover: storage), unless it says takeover: " +
		"time, which is right where no other node can reach the device.",
	Check: checkMount,
	Run:   runMount,
	Drill: drillMount,
}

func checkMount(a map[string]string) []error {
	var errs []error
	if p := a["MountPoint"]; p == "/" || filepath.Clean(p) != p {
		errs = append(errs, attr.FaultOf("MountPoint", "%q can't be mounted at; write the plain path of a directory",
			p))
	}
	if t := a["FSType"]; strings.ContainsAny(t, "/ \t\n,\x00") || strings.HasPrefix(t, "-") {
		errs = append(errs, attr.FaultOf("FSType", "%q can't be the type of a file system", t))
	}
	dev := a["BlockDevice"]
	switch {
	case strings.ContainsAny(dev, "\x00\n") || strings.HasPrefix(dev, "-"):
		errs = append(errs, attr.FaultOf("BlockDevice", "%q can't be mounted", dev))
	case a["FSType"] == "bind" && (!filepath.IsAbs(dev) || filepath.Clean(dev) != dev):
		errs = append(errs, attr.FaultOf("BlockDevice",
			"%q is not the plain path of a directory, which FSType bind needs", dev))
	}
	if _, err := parseMountOptions(a["MountOpt"]); err != nil {
		errs = append(errs, attr.FaultOf("MountOpt", "%w", err))
	}
	opts, err := shellwords.Split(a["FsckOpt"])
	if err != nil {
		errs = append(errs, attr.FaultOf("FsckOpt", "%w", err))
	} else if !slices.ContainsFunc(opts, func(o string) bool {
		return slices.Contains([]string{"-y", "-n", "-p", "-a"},
			o)
	}) {
		errs = append(errs, attr.FaultOf("FsckOpt", "%q holds none of -y, -n, -p and -a: it would wait for answers",
			a["FsckOpt"]))
	}
	if n, err := strconv.ParseInt(a["UmountRetries"], 10, 64); err == nil && (n < 0 || n > 1000) {
		errs = append(errs, attr.FaultOf("UmountRetries", "%d is not between 0 and 1000", n))
	}
	return errs
}

// mountOptions are options of mount(8) as the kernel wants them.
type mountOptions struct {
	flags uintptr
	data  string
}

var mountFlags = map[string]struct {
	flag  uintptr
	clear bool
}{
	"ro": {unix.MS_RDONLY, false}, "rw": {unix.MS_RDONLY, true}, "nosuid": {unix.MS_NOSUID, false},
	"suid":  {unix.MS_NOSUID, true},
	"nodev": {unix.MS_NODEV, false}, "dev": {unix.MS_NODEV, true}, "noexec": {unix.MS_NOEXEC, false},
	"exec": {unix.MS_NOEXEC, true},
	"sync": {unix.MS_SYNCHRONOUS, false}, "async": {unix.MS_SYNCHRONOUS, true}, "dirsync": {unix.MS_DIRSYNC, false},
	"noatime": {unix.MS_NOATIME, false}, "atime": {unix.MS_NOATIME, true}, "nodiratime": {unix.MS_NODIRATIME, false},
	"diratime": {unix.MS_NODIRATIME, true}, "relatime": {unix.MS_RELATIME, false},
	"norelatime":  {unix.MS_RELATIME, true},
	"strictatime": {unix.MS_STRICTATIME, false}, "lazytime": {unix.MS_LAZYTIME, false},
	"nolazytime":  {unix.MS_LAZYTIME, true},
	"nosymfollow": {unix.MS_NOSYMFOLLOW, false}, "silent": {unix.MS_SILENT, false}, "rbind": {unix.MS_REC, false},
	// Only for other programs than this one.
	"defaults": {}, "auto": {}, "noauto": {}, "user": {}, "nouser": {}, "users": {}, "owner": {}, "group": {},
	"nofail": {}, "_netdev": {}, "bind": {},
}

func parseMountOptions(s string) (mountOptions, error) {
	var o mountOptions
	var data []string
	for _, f := range strings.Split(s, ",") {
		name, _, _ := strings.Cut(f, "=")
		known, ok := mountFlags[f]
		switch {
		case f == "":
		case strings.ContainsAny(f, " \t\n\x00"):
			return o, fmt.Errorf("%q: options are separated by commas, without blanks", s)
		case name == "loop" || name == "remount" || name == "move" || name == "offset" || name == "sizelimit":
			return o, fmt.Errorf("%q is not for a resource: name the device itself", f)
		case ok && known.clear:
			o.flags &^= known.flag
		case ok:
			o.flags |= known.flag
		case strings.HasPrefix(f, "x-") || strings.HasPrefix(f, "comment="):
		default:
			data = append(data, f)
		}
	}
	o.data = strings.Join(data, ",")
	return o, nil
}

// fileSystem is a resource of type Mount.
type fileSystem struct {
	host.Place
	point, device, fstype string
	options               mountOptions
	a                     map[string]string
	retries               int
	// shared: other nodes may mount it at the same time.
	shared bool
	// spare are the processes that serve it. They are not its users.
	spare []int
	// unmount, if set, replaces the system call.
	unmount func(ctx context.Context, point string) error
}

func runMount(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	options, err := parseMountOptions(c.Attributes["MountOpt"])
	if err != nil {
		return host.Failed(err)
	}
	m := fileSystem{
		Place: h.Place(host.KeyOf(c)), point: c.Attributes["MountPoint"],
		device: deviceFile(c.Attributes["BlockDevice"]),
		fstype: c.Attributes["FSType"], options: options, a: c.Attributes, shared: c.Instances > 1,
	}
	m.retries, _ = strconv.Atoi(c.Attributes["UmountRetries"])
	switch c.Entry {
	case agent.Monitor:
		systemd.OrderMount(h, m.point)
		return m.monitor(c.Watch, c.Deep)
	case agent.Online:
		awaitVolume(ctx, h, m.device)
		err = m.online(ctx)
	case agent.Offline:
		err = m.offline(ctx, c.Attributes["KillUsers"] != "false", attr.ParseDuration(c.Attributes["TermWait"]))
	case agent.Clean:
		err = m.offline(ctx, true, 0)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// deviceFile returns the name under which udev shows a device that is given by what is on it.
func deviceFile(s string) string {
	for tag, dir := range map[string]string{"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid",
		"PARTLABEL": "by-partlabel", "ID": "by-id"} {
		if v, ok := strings.CutPrefix(s, tag+"="); ok {
			return filepath.Join("/dev/disk", dir, strings.Trim(v, `"`))
		}
	}
	return s
}

// found of a mount table for one resource.
type mountFinding struct {
	stack  []mounts.Mount // at the mount point
	own    int            // index of the newest of stack that is this file system; -1: none
	other  []mounts.Mount // this file system at other points
	block  bool           // it is on a block device
	former bool           // own was mounted from a device that the name no longer leads to
}

func (f mountFinding) top() bool { return f.own >= 0 && f.own == len(f.stack)-1 }

// look finds the file system in the mount table.
func (m fileSystem) look() (mountFinding, error) {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return mountFinding{}, err
	}
	f := mountFinding{stack: at(all, m.point), own: -1}
	is, block, err := m.recognise(all)
	if err != nil {
		return f, err
	}
	f.block = block
	for i, x := range f.stack {
		if is(x) || block && x.Source == m.device {
			f.own, f.former = i, !is(x)
		}
	}
	if block {
		for _, x := range all {
			if x.Point != m.point && is(x) {
				f.other = append(f.other, x)
			}
		}
	}
	return f, nil
}

// recognise returns how to tell this file system from others, and whether it is on a block device of this node.
func (m fileSystem) recognise(all []mounts.Mount) (is func(mounts.Mount) bool, block bool, err error) {
	if m.fstype == "bind" {
		return m.recogniseBind(all), false, nil
	}
	if m.fstype == cfsType { // like a block device, it is one file system wherever it shows
		return func(x mounts.Mount) bool { return isCFS(x) && x.Source == m.device }, true, nil
	}
	var st unix.Stat_t
	if strings.HasPrefix(m.device, "/") {
		err := unix.Stat(m.device, &st)
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, false, fmt.Errorf("%s: %w", m.device, err)
		}
		if err == nil && st.Mode&unix.S_IFMT == unix.S_IFBLK {
			name, _ := filepath.EvalSymlinks(m.device)
			return func(x mounts.Mount) bool {
				if x.Major != 0 {
					return x.Major == unix.Major(st.Rdev) && x.Minor == unix.Minor(st.Rdev)
				}
				// Some file systems (btrfs) show a number of their own.
				source, err := filepath.EvalSymlinks(x.Source)
				return err == nil && source == name && strings.HasPrefix(source, "/dev/")
			}, true, nil
		}
	}
	sources := []string{m.device, m.a["BlockDevice"]}
	return func(x mounts.Mount) bool {
		return slices.Contains(sources, x.Source) &&
			(x.FSType == m.fstype || strings.HasPrefix(x.FSType, "nfs") && strings.HasPrefix(m.fstype, "nfs"))
	}, false, nil
}

// recogniseBind: a directory in a second place is the same part of the same file system.
func (m fileSystem) recogniseBind(all []mounts.Mount) func(mounts.Mount) bool {
	dir, err := filepath.EvalSymlinks(m.device)
	if err != nil {
		dir = m.device
	}
	var home mounts.Mount
	for _, x := range all {
		if (x.Point == "/" || dir == x.Point || strings.HasPrefix(dir, x.Point+"/")) &&
			len(x.Point) >= len(home.Point) {
			home = x
		}
	}
	below, err := filepath.Rel(home.Point, dir)
	if err != nil {
		return func(mounts.Mount) bool { return false }
	}
	root := filepath.Join(home.Root, below)
	return func(x mounts.Mount) bool {
		return x.ID != home.ID && x.Major == home.Major && x.Minor == home.Minor && x.Root == root
	}
}

func (m fileSystem) monitor(watch, deep bool) agent.Result {
	begun := -1
	if watch {
		begun = mountWatches.Of(m.Host).begin()
	} else {
		mountWatches.Of(m.Host).forget(m.Key())
	}
	f, err := m.look()
	if err != nil {
		return host.Failed(err)
	}
	watched := watch && mountWatches.Of(m.Host).set(m.Key(), m.point, f.stack, begun)
	stage := m.Record().Stage
	switch {
	case f.own < 0 && stage == lingering:
		where, err := m.elsewhere()
		if err != nil {
			return host.Failed(err)
		}
		if where != "" {
			return host.Found(true, false, where)
		}
		return host.Found(false, watched, "")
	case f.own < 0 && len(f.stack) > 0:
		return host.Found(false, watched, fmt.Sprintf("%s is mounted at %s, not %s", f.stack[len(f.stack)-1].Source,
			m.point, m.device))
	case f.own < 0 && len(f.other) > 0:
		return host.Found(false, watched, fmt.Sprintf("%s is mounted at %s, not at %s", m.device, f.other[0].Point,
			m.point))
	case f.own < 0:
		return host.Found(false, watched, fmt.Sprintf("nothing is mounted at %s", m.point))
	case !f.top():
		return agent.Result{Err: m.hidden(f).Error()}
	case f.former:
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Watched: watched,
			Message: fmt.Sprintf("%s is another device than when it was mounted at %s", m.device, m.point)}
	}
	own := f.stack[f.own]
	if watched && f.block {
		mountWatches.Of(m.Host).errors.add(m.point)
	}
	if how := spoiled(own); how != "" && m.options.flags&unix.MS_RDONLY == 0 {
		if stage == host.Started {
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
				Message: fmt.Sprintf("%s has become %s", m.point, how), Watched: watched}
		}
		// Somebody else mounted it like this: it is there.
		r := host.Found(true, watched, fmt.Sprintf("%s is %s", m.point, how))
		r.Confidence = 50
		return r
	}
	if deep {
		if err := readable(m.point); err != nil {
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
				Message: fmt.Sprintf("%s can't be read: %v", m.point, err), Watched: watched}
		}
	}
	r := host.Found(true, watched, recordedErrors(own))
	r.Space = spaceAt(m.Place, m.point)
	return r
}

// recordedErrors tells of those that ext4 has noted in its superblock. It mounts such a file system all the same, and
// only fsck clears them.
func recordedErrors(x mounts.Mount) string {
	device, _ := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", x.Major, x.Minor))
	count, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "errors_count"))
	if err != nil || strings.TrimSpace(string(count)) == "0" {
		return ""
	}
	return x.Point + " has had errors since its last check: run fsck while it is offline, or set Fsck: always"
}

// spoiled says why nothing can be written to a file system, by its options; empty: it can.
func spoiled(x mounts.Mount) string {
	for _, o := range append(strings.Split(x.Super, ","), strings.Split(x.Options, ",")...) {
		switch o {
		case "ro", "emergency_ro":
			return "read-only"
		case "shutdown":
			return "unusable after an error"
		}
	}
	return ""
}

func readable(point string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(point, &st); err != nil {
		return err
	}
	d, err := os.Open(point)
	if err != nil {
		return err
	}
	defer d.Close()
	if _, err := d.Readdirnames(1); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

func (m fileSystem) hidden(f mountFinding) error {
	return fmt.Errorf("%s is mounted at %s, but %s is mounted over it: unmount that", m.device, m.point,
		f.stack[len(f.stack)-1].Source)
}

func (m fileSystem) online(ctx context.Context) error {
	f, err := m.look()
	switch {
	case err != nil:
		return err
	case f.top() && spoiled(f.stack[f.own]) != "" && m.options.flags&unix.MS_RDONLY == 0:
		return fmt.Errorf("%s is mounted at %s already, but is %s: unmount it", m.device, m.point,
			spoiled(f.stack[f.own]))
	case f.top():
		return m.Save(host.Record{Stage: host.Started})
	case f.own >= 0:
		return m.hidden(f)
	case len(f.stack) > 0:
		return fmt.Errorf("%s is mounted at %s already: unmount it first", f.stack[len(f.stack)-1].Source, m.point)
	case len(f.other) > 0:
		return fmt.Errorf("%s is mounted at %s already: unmount it there first", m.device, f.other[0].Point)
	}
	if err := m.ready(f); err != nil {
		return err
	}
	if m.a["Fsck"] == "always" {
		if err := m.fsck(ctx); err != nil {
			return err
		}
	}
	err = m.mount(ctx)
	if err != nil && m.a["Fsck"] == "on_failure" && f.block && ctx.Err() == nil && !errors.Is(err, unix.EBUSY) &&
		!errors.Is(err, unix.ENODEV) {
		if ferr := m.fsck(ctx); ferr != nil {
			return errors.Join(err, ferr)
		}
		err = m.mount(ctx)
	}
	if err != nil {
		return err
	}
	return m.Save(host.Record{Stage: host.Started})
}

// ready checks what a file system is to be mounted at, and what is to be mounted.
func (m fileSystem) ready(f mountFinding) error {
	if err := refuseLinks(m.point); err != nil {
		return err
	}
	st, err := os.Stat(m.point)
	if errors.Is(err, fs.ErrNotExist) && m.a["CreateMountPoint"] == "true" {
		if err := os.MkdirAll(m.point, 0o755); err != nil {
			return err
		}
		st, err = os.Stat(m.point)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the mount point %s does not exist", m.point)
	case err != nil:
		return err
	case !st.IsDir() && m.fstype != "bind":
		return fmt.Errorf("the mount point %s is not a directory", m.point)
	}
	if why := mountsApart(m.a); f.block && m.shared && why != "" {
		return errors.New(why)
	}
	if !f.block {
		if strings.HasPrefix(m.device, "/dev/") {
			if _, err := os.Stat(m.device); err != nil {
				return fmt.Errorf("%s can't be mounted: %w", m.a["BlockDevice"], err)
			}
			return fmt.Errorf("%s is not a block device", m.device)
		}
		return nil
	}
	// Exclusive use is refused while anything holds the device: a mount in another mount namespace, a volume on it.
	fd, err := unix.Open(m.device, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EBUSY) {
		where, _ := m.elsewhere()
		if where == "" {
			where = fmt.Sprintf("%s is in use: by a volume on it, or by a swap area", m.device)
		}
		return errors.New(where)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", m.device, err)
	}
	return unix.Close(fd)
}

func (m fileSystem) mount(ctx context.Context) error {
	if m.fstype == "bind" {
		return m.bind()
	}
	helper := host.FindProgram("mount." + m.fstype)
	if helper == "" {
		if err := unix.Mount(m.device, m.point, m.fstype, m.options.flags&^unix.MS_REC, m.options.data); err != nil {
			return fmt.Errorf("%s can't be mounted at %s: %w%s", m.device, m.point, err, explainMount(err, m.fstype))
		}
		return nil
	}
	l := host.Launch{Argv: []string{helper, m.device, m.point}}
	if m.a["MountOpt"] != "" {
		l.Argv = append(l.Argv, "-o", m.a["MountOpt"])
	}
	o, err := m.Run(ctx, l)
	if err == nil && o.Status != 0 {
		err = o.Failure(l)
	}
	return err
}

func explainMount(err error, fstype string) string {
	switch {
	case errors.Is(err, unix.ENODEV):
		return fmt.Sprintf(": the kernel knows no file system %s", fstype)
	case errors.Is(err, unix.EINVAL):
		return fmt.Sprintf(": there is no %s on it, or an option is wrong", fstype)
	case errors.Is(err, unix.EBUSY):
		return ": it is in use"
	}
	return ""
}

func (m fileSystem) bind() error {
	if err := unix.Mount(m.device, m.point, "", unix.MS_BIND|m.options.flags&unix.MS_REC, ""); err != nil {
		return fmt.Errorf("%s can't be mounted at %s: %w", m.device, m.point, err)
	}
	if rest := m.options.flags &^ unix.MS_REC; rest != 0 {
		if err := unix.Mount("", m.point, "", unix.MS_REMOUNT|unix.MS_BIND|rest, ""); err != nil {
			return errors.Join(fmt.Errorf("options of %s: %w", m.point, err),
				unix.Unmount(m.point, unix.UMOUNT_NOFOLLOW))
		}
	}
	return nil
}

// fsck checks and repairs the file system.
func (m fileSystem) fsck(ctx context.Context) error {
	name := host.FindProgram("fsck." + m.fstype)
	if name == "" {
		return fmt.Errorf("%s can't be checked: there is no program fsck.%s", m.device, m.fstype)
	}
	opts, err := shellwords.Split(m.a["FsckOpt"])
	if err != nil {
		return err
	}
	l := host.Launch{Argv: append(append([]string{name}, opts...), m.device)}
	began := time.Now()
	o, err := m.Run(ctx, l)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case o.Status == 0 || o.Status == 1: // clean, or repaired
		m.Host.Log.Info("file system checked", "group", m.Group, "resource", m.Resource, "device", m.device, "repaired",
			o.Status == 1, "took", time.Since(began))
		return nil
	}
	return o.Failure(l)
}
