package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

const (
	guestBridge = "br0"
	// guestLimit is for a step that may boot an emulated guest on a busy machine.
	guestLimit = 5 * time.Minute
)

// guestLab is a lab of two nodes, an arbiter and the sample "volumes", with the counting guest as group vm1.
type guestLab struct {
	databaseLab
	kernel, initrd string
}

// withGuestLab runs f in a new lab, and removes that afterwards.
func (c *commandLine) withGuestLab(cmd *cobra.Command, f func(context.Context, *guestLab) error) (err error) {
	if _, err := qemu.FindEmulator(); err != nil || os.Geteuid() != 0 {
		return bad("virtual machines need root, and: apt-get install qemu-system-x86")
	}
	ctx, stop := interruptible(cmd)
	defer stop()
	o := c.benchOptions(cmd).Options
	o.Nodes, o.Arbiters, o.Sample, o.Attached = 2, 1, "volumes", true
	l, err := Make(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Down()) }()
	if _, err := l.AwaitSettled(ctx); err != nil {
		return err
	}
	g, err := installGuest(ctx, cmd.OutOrStdout(), l)
	if err != nil {
		return err
	}
	return f(ctx, g)
}

func guestArguments(address string) string {
	return bootimage.CounterArguments + " address=" + address + "/24"
}

func installGuest(ctx context.Context, w io.Writer, l *Lab) (g *guestLab, err error) {
	g = &guestLab{databaseLab: databaseLab{stage: stage{w: w, lab: l}}, initrd: filepath.Join(l.Dir(), "initrd")}
	g.say("== A guest of Debian's kernel, with its disk on a volume that is mirrored over two nodes")
	if g.kernel, err = bootimage.Counter(ctx, g.initrd); err != nil {
		return nil, err
	}
	file := filepath.Join(l.Dir(), "guest.yaml")
	group, err := fillSample("guest.yaml", map[string]string{
		"Nodes": "[n1, n2]", "Volume": databaseVolume, "Bridge": guestBridge, "Kernel": g.kernel, "Initrd": g.initrd,
		"Arguments": guestArguments(g.address()),
	})
	if err := errors.Join(err, l.AddPoints(ctx), l.bridgeGuests("n1"), l.bridgeGuests("n2"),
		os.WriteFile(file, []byte(group), 0o644)); err != nil {
		return nil, err
	}
	if err := g.share(ctx, 160); err != nil {
		return nil, err
	}
	if err := g.holdfast(ctx, "n1", "volume", "create", databaseVolume, "--size", "16M", "--mirrors", "2"); err != nil {
		return nil, err
	}
	if err := g.holdfast(ctx, "n1", "apply", "-f", file); err != nil {
		return nil, err
	}
	_, err = l.AwaitSettled(ctx)
	return g, err
}

// bridgeGuests gives a node a bridge for guests, with a cable of its own to the first link. A cut of the node leaves
// that cable alone, so the client would notice a guest that has outlived its node's lease.
func (l *Lab) bridgeGuests(node string) error {
	p := l.rec.Plan
	n, err := p.machine(node)
	if err != nil {
		return err
	}
	return inNetns(n.Netns, func(inside *netlink.Handle, ns netns.NsHandle) error {
		if _, err := inside.LinkByName(guestBridge); err == nil {
			return nil
		}
		return inNetns(p.SwitchNetns, func(sw *netlink.Handle, _ netns.NsHandle) error {
			snooping := false
			bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: &snooping}
			cable := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerNamespace: netlink.NsFd(ns)}
			bridge.Name, cable.Name, cable.PeerName = guestBridge, "guests-"+node, "guests"
			if old, err := sw.LinkByName(cable.Name); err == nil {
				_ = sw.LinkDel(old) // of the node before its power was lost; it goes by itself too
			}
			if err := errors.Join(inside.LinkAdd(bridge), sw.LinkAdd(cable)); err != nil {
				return fmt.Errorf("the guests' bridge of %s: %w", node, err)
			}
			link, err1 := sw.LinkByName(p.Bridges[0])
			end, err2 := inside.LinkByName(cable.PeerName)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			// The node must not answer for its own addresses on this cable.
			return errors.Join(inside.LinkSetARPOff(bridge), inside.LinkSetMaster(end, bridge),
				sw.LinkSetMaster(cable, link), inside.LinkSetUp(end), inside.LinkSetUp(bridge), sw.LinkSetUp(cable))
		})
	})
}

func isGuest(argv []string) bool {
	return strings.Contains(argv[0], "qemu") && slices.Contains(argv, "guest=guest")
}
