//go:build linux

package sitedrill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

// The sandbox has ports and space of its own. So a copy could start where the real group would not.

// stepNode names the steps that say what is wrong with the node itself.
const stepNode = "check the node"

func nodeStep(result, format string, args ...any) *v1.DrillStep {
	return &v1.DrillStep{Name: stepNode, Result: result, Message: fmt.Sprintf(format, args...)}
}

// RenewUnready has the node's agents look again for what it lacks. Their last word may be a minute old, and stays if
// they give no new one.
func (p *Plan) RenewUnready(ctx context.Context, groups apiclient.GroupService, group string) {
	m, err := groups.Drill(ctx, &v1.DrillGroupRequest{Group: group, Node: p.Node})
	if err != nil {
		return
	}
	unready := ""
	for _, check := range m.GetChecks() {
		switch {
		case check.GetResource() == "": // the group as a whole lacks its ticket
		case check.GetCheck() == terms.LeftBehindCheck:
		case check.GetResult() == v1.DrillResult_DRILL_RESULT_UNKNOWN:
			unready = cmp.Or(unready, p.Unready)
		case check.GetResult() == v1.DrillResult_DRILL_RESULT_FAILED && !check.GetHindersMigration():
			lacks, _, _ := strings.Cut(check.GetMessage(), "\n") // what is there follows
			unready = check.GetResource() + ": " + lacks
		}
	}
	p.Unready = unready
}

// listeners are the TCP servers of this process's network.
func listeners() (all []netip.AddrPort, _ error) {
	fs, err := procfs.NewFS("/proc/thread-self")
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink needs the module inet_diag, which a node may lack
	four, err := fs.NetTCP()
	//lint:ignore SA1019 as above
	six, _ := fs.NetTCP6() // the kernel may lack IPv6
	for _, socket := range slices.Concat(four, six) {
		if address, ok := netip.AddrFromSlice(socket.LocalAddr); ok && socket.St == unix.BPF_TCP_LISTEN {
			all = append(all, netip.AddrPortFrom(address.Unmap(), uint16(socket.LocalPort)))
		}
	}
	return all, err
}

// covers says whether a server at one address also has another.
func covers(a, b netip.Addr) bool { return a == b || a.IsUnspecified() && (a.Is6() || b.Is4()) }

// takenPorts runs in the sandbox, after the start. It has a step if the node uses a port of the copy.
func takenPorts(p *Plan) ([]*v1.DrillStep, error) {
	result := stepFailed
	if len(p.Units) > 0 { // the server may be one that a unit wants, and that it would share with the node
		result = stepWarning
	}
	own, err := listeners()
	for _, a := range own {
		for _, b := range p.Listeners {
			if a.Port() == b.Port() && (covers(a.Addr(), b.Addr()) || covers(b.Addr(), a.Addr())) {
				const text = "the copy listens on %s, and a program on %s has that port: ss -ltnp there names it"
				return []*v1.DrillStep{nodeStep(result, text, a, p.Node)}, nil
			}
		}
	}
	return nil, err
}

// readFileSystems notes what the node's file systems forbid. It has a step for each full one.
func (p *Plan) readFileSystems() (steps []*v1.DrillStep, _ error) {
	points, err := overlaid(p.Foreign)
	p.MountFlags = map[string]uintptr{}
	for _, point := range points {
		var fs unix.Statfs_t
		err = errors.Join(err, unix.Statfs(point, &fs))
		p.MountFlags[point] = uintptr(fs.Flags) & (unix.MS_RDONLY | unix.MS_NOEXEC | unix.MS_NOSUID)
		isFull := fs.Blocks > 0 && fs.Bavail == 0 || fs.Files > 0 && fs.Ffree == 0
		if isFull && fs.Flags&unix.ST_RDONLY == 0 {
			steps = append(steps, nodeStep(stepFailed, "the file system at %s is full on %s", point, p.Node))
		}
	}
	return steps, err
}

// restrictOverlays comes when the sandbox has written its own files.
func restrictOverlays(p *Plan) error {
	for point, flags := range p.MountFlags {
		if err := unix.Mount("", point, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_NODEV|flags, ""); err != nil {
			return fmt.Errorf("%s can't get the node's options: %w", point, err)
		}
	}
	return nil
}
