package agents

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// drills of the types that are brought online. Each tells what it found. Types that are only monitored are judged by their
// monitor, which runs on every node.
var drills = map[string]func(ctx context.Context, a map[string]string, d *findings){
	"Application":     drillApplication,
	"Container":       drillContainer,
	"CVMCluster":      drillVolumeDaemon,
	"CVMVolDg":        drillVolumes,
	"DiskGroup":       drillVolumes,
	"ElifNone":        drillFile,
	"FileOnOff":       drillFile,
	"FileOnOnly":      drillFile,
	"GenericResource": drillGenericResource,
	"IP":              drillIP,
	"IPMultiNIC":      drillIPMultiNIC,
	"Libvirt":         drillLibvirt,
	"Mount":           drillMount,
	"PackageScript":   drillPackageScript,
	"PackageService":  drillPackageService,
	"Phantom":         func(_ context.Context, _ map[string]string, d *findings) { d.ok("it needs nothing") },
	"Process":         drillProcess,
	"Replica":         drillVolumes,
	"ReplicaPrimary":  drillVolumes,
	"SystemdUnit":     drillSystemdUnit,
	"VirtualMachine":  drillMachine,
	"Volume":          drillVolumes,
	"VolumeDaemon":    drillVolumeDaemon,
}

// withDrills has the types that have a drill know the action.
func withDrills(list []kind) []kind {
	list = append(list, everydayKinds...)
	for i := range list {
		k := &list[i]
		if k.drill != nil {
			drills[k.typ.GetName()] = k.drill
		}
		if drills[k.typ.GetName()] == nil {
			continue
		}
		k.typ.SupportedActions = append(k.typ.SupportedActions, agent.DrillAction)
		run := k.run
		k.run = func(ctx context.Context, h *Host, c agent.Call) agent.Result {
			if c.Entry == agent.Action && c.Name == agent.DrillAction {
				return runDrill(ctx, h, c)
			}
			return run(ctx, h, c)
		}
	}
	return list
}

// findings of a drill.
type findings struct {
	h         *Host
	key       key
	good, bad []string
	// pending are the resources that would come online first, and nodes those that the group may run on.
	pending []agent.Pending
	nodes   []string
	// found are the programs and directories that are there.
	found []usedPath
	// See agent.Result.
	unready, account string
}

func (d *findings) ok(format string, args ...any) {
	d.good = append(d.good, fmt.Sprintf(format, args...))
}

// missing notes a lack, unless it names a path that comes only with a pending resource.
func (d *findings) missing(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	for _, word := range strings.Fields(text) {
		path := strings.TrimRight(word, ":;,")
		if by := d.provider(path); by != "" {
			d.ok("%s comes with %s", path, by)
			return
		}
	}
	d.bad = append(d.bad, text)
}

// deviceTypes make block devices appear.
var deviceTypes = []string{"DiskGroup", "Volume", "CVMVolDg", "Replica", "ReplicaPrimary", "LVMVolumeGroup",
	"MDArray", "ISCSISession"}

// provider names the pending resource that brings a path; empty: none does.
func (d *findings) provider(path string) string {
	for _, p := range d.pending {
		point := filepath.Clean(p.Attributes["MountPoint"])
		switch {
		case p.Type == "Mount" && (path == point || strings.HasPrefix(path, point+"/")):
			return p.Name
		case slices.Contains(deviceTypes, p.Type) && strings.HasPrefix(path, "/dev/"):
			return p.Name
		}
	}
	return ""
}

// awaits says whether a resource of a type would come online first.
func (d *findings) awaits(typ string) bool {
	return slices.ContainsFunc(d.pending, func(p agent.Pending) bool { return p.Type == typ })
}

// runDrill answers the action of a type that has a drill.
func runDrill(ctx context.Context, h *Host, c agent.Call) agent.Result {
	d := &findings{h: h, key: key{c.Group, c.Resource}, pending: c.Pending, nodes: c.Nodes}
	if name := c.Attributes["Inside"]; name != "" {
		drillInside(name, c.Attributes, d)
	} else {
		drills[c.Type](ctx, c.Attributes, d)
	}
	return agent.Result{
		Err: strings.Join(d.bad, "; "), Output: strings.Join(append(d.bad, d.good...), "\n"),
		Unready: d.unready, Account: d.account,
	}
}

// program that a command line begins with; empty: there is none.
func (d *findings) program(what, line string) {
	if line == "" {
		return
	}
	argv, err := command(line)
	if err != nil {
		d.missing("%s: %v", what, err)
		return
	}
	d.executable(what, argv[0])
}

func (d *findings) executable(what, name string) {
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.missing("%s: there is no %s", what, name)
	case err != nil:
		d.missing("%s: %v", what, err)
	case st.IsDir():
		d.missing("%s: %s is a directory", what, name)
	case st.Mode()&0o111 == 0:
		d.missing("%s: %s is not executable", what, name)
	case interpreterOf(name) != "" && missing(interpreterOf(name)):
		d.missing("%s: its first line names the interpreter %s, which is not there", what, interpreterOf(name))
	default:
		d.ok("%s is there and executable", name)
		mode := uint32(unix.X_OK)
		if interpreterOf(name) != "" {
			mode |= unix.R_OK
		}
		d.found = append(d.found, usedPath{name, mode})
	}
}

var firstLine = regexp.MustCompile(`^#![ \t]*([^ \t\n]+)`)

// interpreterOf a script; empty: the program is none.
func interpreterOf(program string) string {
	f, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 256) // as much as the kernel reads
	n, _ := f.Read(head)
	if m := firstLine.FindSubmatch(head[:n]); m != nil {
		return string(m[1])
	}
	return ""
}

func (d *findings) directory(what, name string) {
	if name == "" {
		return
	}
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.missing("%s: there is no directory %s", what, name)
	case err != nil:
		d.missing("%s: %v", what, err)
	case !st.IsDir():
		d.missing("%s: %s is no directory", what, name)
	default:
		d.ok("directory %s is there", name)
		d.found = append(d.found, usedPath{name, unix.X_OK})
	}
}

func (d *findings) user(name string) {
	if name == "" {
		return
	}
	if _, _, err := credential(name); err != nil {
		d.missing("User: %v", err)
		return
	}
	if account, err := user.Lookup(name); err == nil {
		d.account = fmt.Sprintf("%s has uid %s", name, account.Uid)
	}
	d.ok("user %s exists", name)
}

func drillProcess(_ context.Context, a map[string]string, d *findings) {
	d.executable("PathName", a["PathName"])
	d.user(a["User"])
	d.directory("WorkDir", a["WorkDir"])
	d.reachableBy(a["User"])
	if p := a["PidFile"]; p != "" {
		d.directory("PidFile", filepath.Dir(p))
	}
}

func drillApplication(_ context.Context, a map[string]string, d *findings) {
	for _, what := range []string{"StartProgram", "StopProgram", "MonitorProgram", "CleanProgram"} {
		d.program(what, a[what])
	}
	d.user(a["User"])
	d.directory("WorkDir", a["WorkDir"])
	d.reachableBy(a["User"])
}

func drillPackageService(_ context.Context, a map[string]string, d *findings) {
	d.program("Command", a["Command"])
	d.user(a["User"])
	d.reachableBy(a["User"])
}

func drillPackageScript(_ context.Context, a map[string]string, d *findings) {
	d.executable("Script", a["Script"])
}

func drillFile(_ context.Context, a map[string]string, d *findings) {
	d.directory("PathName", filepath.Dir(a["PathName"]))
}

// drillIP: the network card is there and has a link, and the address is not
// on this node already. Whether others answer for it is not asked: where the group
// is online somebody does.
func drillIP(_ context.Context, a map[string]string, d *findings) {
	p, err := netip.ParsePrefix(a["Address"])
	if err != nil {
		d.missing("Address: %v", err)
		return
	}
	card := a["Device"]
	if card == "" {
		if card, err = cardFor(p.Addr()); err != nil {
			d.missing("%v", err)
			return
		}
		if card == "" {
			d.missing("Device: no network card has an address in the network of %s", p)
			return
		}
	}
	link, err := netlink.LinkByName(card)
	var none netlink.LinkNotFoundError
	switch {
	case errors.As(err, &none):
		d.missing("Device: there is no network card %s", card)
		return
	case err != nil:
		d.missing("Device: %s: %v", card, err)
		return
	case link.Attrs().RawFlags&unix.IFF_UP == 0:
		d.missing("Device: %s is down", card)
	case !linkUp(link.Attrs().RawFlags):
		d.missing("Device: %s has no carrier", card)
	default:
		d.ok("network card %s is up", card)
	}
	d.free(p.Addr())
}

// free: no card of this node has the address.
func (d *findings) free(wanted netip.Addr) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		d.missing("addresses: %v", err)
		return
	}
	for _, have := range addrs {
		if ip, ok := netip.AddrFromSlice(have.IP); ok && ip.Unmap() == wanted {
			d.missing("Address: %s is on this node already", wanted)
			return
		}
	}
	d.ok("%s is free on this node", wanted)
}

func drillIPMultiNIC(_ context.Context, a map[string]string, d *findings) {
	p, err := netip.ParsePrefix(a["Address"])
	if err != nil {
		d.missing("Address: %v", err)
		return
	}
	switch active, known := d.h.cards.activeOf(cardsOfMultiNIC(a, d.key.group)); {
	case !known:
		d.missing("MultiNIC: the cards of %s have not been looked at on this node", a["MultiNIC"])
	case active == "":
		d.missing("MultiNIC: no card of %s works", a["MultiNIC"])
	default:
		d.ok("%s of %s is active", active, a["MultiNIC"])
	}
	d.free(p.Addr())
}

// drillGenericResource: the signal is judged when the package starts, and something that starts with it may set it.
func drillGenericResource(_ context.Context, a map[string]string, d *findings) {
	if signal, known := d.h.signals.now(a["Signal"]); known {
		d.ok("signal %s is %d here now", a["Signal"], signal.Value)
		return
	}
	d.ok("signal %s is not set here: the start would wait for it", a["Signal"])
}

func drillSystemdUnit(ctx context.Context, a map[string]string, d *findings) {
	u := unit{h: d.h, key: d.key, name: unitName(a["Unit"])}
	s, err := u.lookUp(ctx)
	if err == nil {
		err = u.fit(ctx, s)
	}
	if err != nil {
		d.missing("Unit: %v", err)
		return
	}
	if dynamic, _ := s.own["DynamicUser"].Value().(bool); !dynamic {
		d.user(word(s.own, "User"))
	}
	commands, _ := s.own["ExecStart"].Value().([][]any)
	ownRoot := word(s.own, "RootDirectory") != "" || word(s.own, "RootImage") != ""
	for _, c := range commands {
		if program, _ := c[0].(string); filepath.IsAbs(program) && !ownRoot {
			d.executable("ExecStart", program)
		}
	}
	// A leading "!" says that the directory may be missing.
	if dir := word(s.own, "WorkingDirectory"); filepath.IsAbs(dir) && !ownRoot && !madeBySystemd(dir) {
		d.directory("WorkingDirectory", dir)
	}
	files, _ := s.own["EnvironmentFiles"].Value().([][]any)
	for _, f := range files {
		pattern, _ := f[0].(string)
		optional, _ := f[1].(bool)
		if found, _ := filepath.Glob(pattern); len(found) == 0 && !optional && !madeBySystemd(pattern) {
			d.missing("EnvironmentFile: there is no %s", pattern)
		}
	}
	if runsPlainlyAsUser(s) {
		d.reachableBy(word(s.own, "User"))
	}
	d.ok("%s is there, and may be left to the cluster", u.name)
}

// madeBySystemd reports whether a unit may get a path only as it starts, as by StateDirectory or an earlier command.
func madeBySystemd(path string) bool {
	within := func(dir string) bool { return strings.HasPrefix(path, dir) }
	return slices.ContainsFunc([]string{"/run/", "/var/run/", "/var/lib/", "/var/cache/", "/var/log/"}, within)
}

// runsPlainlyAsUser: a unit's program gets no other groups or privileges than its user has.
func runsPlainlyAsUser(s unitState) bool {
	groups, _ := s.own["SupplementaryGroups"].Value().([]string)
	capabilities, _ := s.own["AmbientCapabilities"].Value().(uint64)
	commands, _ := s.own["ExecStartEx"].Value().([][]any)
	hasPrefix := func(c []any) bool {
		flags, _ := c[2].([]string)
		return slices.Contains(flags, "privileged") || slices.Contains(flags, "no-setuid")
	}
	ownGroup := slices.Contains([]string{"", word(s.own, "User")}, word(s.own, "Group"))
	return ownGroup && len(groups) == 0 && capabilities == 0 && !slices.ContainsFunc(commands, hasPrefix)
}

func drillMount(_ context.Context, a map[string]string, d *findings) {
	point, fstype := a["MountPoint"], a["FSType"]
	if a["CreateMountPoint"] == "true" {
		if _, err := os.Stat(point); errors.Is(err, fs.ErrNotExist) {
			d.ok("%s will be made", point)
		} else {
			d.directory("MountPoint", point)
		}
	} else {
		d.directory("MountPoint", point)
	}
	m := fileSystem{point: point, device: deviceFile(a["BlockDevice"]), fstype: fstype, a: a}
	switch {
	case fstype == "bind":
		d.directory("BlockDevice", m.device)
	case strings.HasPrefix(m.device, "/"):
		d.device(m.device)
	}
	found, err := m.look()
	switch {
	case err != nil:
		d.missing("%v", err)
	case found.own >= 0:
		d.ok("it is mounted there already")
	case len(found.stack) > 0:
		d.missing("MountPoint: %s is mounted there", found.stack[len(found.stack)-1].source)
	case len(found.other) > 0:
		d.missing("BlockDevice: %s is mounted at %s", m.device, found.other[0].point)
	default:
		d.ok("nothing is mounted at %s", point)
	}
	d.fileSystem(fstype)
	if a["Fsck"] == "always" {
		d.anyOf("Fsck", "fsck."+fstype)
	}
}

func (d *findings) device(name string) {
	var st unix.Stat_t
	switch err := unix.Stat(name, &st); {
	case errors.Is(err, unix.ENOENT):
		d.missing("BlockDevice: there is no %s", name)
	case err != nil:
		d.missing("BlockDevice: %s: %v", name, err)
	case st.Mode&unix.S_IFMT != unix.S_IFBLK:
		d.missing("BlockDevice: %s is no block device", name)
	default:
		d.ok("%s is there", name)
	}
}

// fileSystem: the kernel knows the type, or a program that mounts it is there, or a module may be.
func (d *findings) fileSystem(fstype string) {
	if fstype == "bind" {
		return
	}
	raw, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		d.missing("FSType: %v", err)
		return
	}
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) > 0 && f[len(f)-1] == fstype {
			d.ok("the kernel knows %s", fstype)
			return
		}
	}
	if slices.ContainsFunc(programDirs, func(dir string) bool { return runnable(filepath.Join(dir, "mount."+fstype)) }) {
		d.ok("mount.%s is there", fstype)
		return
	}
	if modules, err := filepath.Glob("/lib/modules/*/kernel/fs/" + fstype); err == nil && len(modules) > 0 {
		d.ok("the kernel has a module for %s", fstype)
		return
	}
	d.missing("FSType: nothing is known of %s: the kernel has it not loaded, and there is neither a module nor mount.%s", fstype, fstype)
}

var programDirs = []string{"/sbin", "/usr/sbin", "/bin", "/usr/bin"}

func runnable(name string) bool {
	st, err := os.Stat(name)
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
}

func (d *findings) anyOf(what, program string) {
	if slices.ContainsFunc(programDirs, func(dir string) bool { return runnable(filepath.Join(dir, program)) }) {
		d.ok("%s is there", program)
		return
	}
	d.missing("%s: there is no %s", what, program)
}

func drillVolumeDaemon(_ context.Context, _ map[string]string, d *findings) {
	switch {
	case d.h.vold.Process == nil:
		d.missing("this node has no volumes")
	case d.h.vold.Process() == 0:
		d.ok("vold does not run, and would be started")
	default:
		d.ok("vold runs already")
	}
}
