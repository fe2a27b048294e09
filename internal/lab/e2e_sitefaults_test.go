//go:build long

package lab

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

var (
	siteRounds    = flag.Int("site-rounds", 1, "rounds of faults in TestSiteFaults")
	siteRoundTrip = flag.Duration("site-round-trip", 20*time.Millisecond, "between the sites of TestSiteFaults")
)

// The rounds of holdfast lab bench sites, with a distance between the sites, and disks that lose what is not flushed.
func TestSiteFaults(t *testing.T) {
	t.Parallel() // it mostly waits for time-outs
	disks := newVolatileDisks(t)
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	say := func(text string) { t.Log(text) }
	o := Options{Name: testName(t), Attached: true, Binary: binary, DiskDir: disks.dir, Progress: say}
	o.Dir = filepath.Join(t.TempDir(), "lab")
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: io.Discard}}, global: true}
	defer func() {
		if l.close(); l.lab == nil {
			return
		}
		for i := 0; t.Failed() && i < len(l.lab.Nodes()); i++ {
			t.Logf("%s:\n%s", l.lab.Nodes()[i], runLab(t, o.Name, "logs", l.lab.Nodes()[i], "-n", "150"))
		}
		if err := l.lab.Down(); err != nil {
			t.Error(err)
		}
	}()
	if err := l.bring(t.Context(), o, ""); err != nil {
		t.Fatal(err)
	}
	l.lab.afterKill = disks.losePower
	if err := moveAway(t, l.lab, l.standby.lab.Nodes(), *siteRoundTrip/2); err != nil {
		t.Fatal(err)
	}
	for seed := range testkit.Seeds(1, 1) {
		b := newTakeoverBench(l, seed)
		if err := pauseWithoutArbiter(t.Context(), b, *siteRounds/10); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		commits, err := b.run(t.Context(), slices.Clone(takeoverFaults), *siteRounds, say)
		var report strings.Builder
		if err = errors.Join(err, b.report(&report, commits)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		t.Logf("seed %d:\n%sPower cuts have taken %d blocks back.", seed, &report, disks.lostBlocks())
	}
}

// pauseWithoutArbiter is a pair of faults that chance picks too seldom. The other site can't take over, so the paused
// nodes lose their leases, get them back, and have to start the database among what is left of it.
func pauseWithoutArbiter(ctx context.Context, b *takeoverBench, rounds int) error {
	named := func(name string) takeoverFault {
		return takeoverFaults[slices.IndexFunc(takeoverFaults, func(f takeoverFault) bool { return f.name == name })]
	}
	err := b.whole(ctx)
	for round := 0; round < rounds && err == nil; round++ {
		_, err = b.round(ctx, named("arbiter"), named("paused"))
	}
	return err
}

// moveAway plugs some nodes into bridges of their own. A wire with a delay joins each to the bridge of its link.
func moveAway(t *testing.T, l *Lab, nodes []string, delay time.Duration) error {
	return l.change(func() error {
		p := &l.rec.Plan
		return inNetns(p.SwitchNetns, func(h *netlink.Handle, _ netns.NsHandle) error {
			for link, near := range p.Bridges {
				far := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: new(false)}
				far.Name = fmt.Sprint("far", link)
				if err := errors.Join(h.LinkAdd(far), h.LinkSetUp(far)); err != nil {
					return err
				}
				one, errNear := tapInto(t, p, h, near)
				other, errFar := tapInto(t, p, h, far.Name)
				if err := errors.Join(errNear, errFar); err != nil {
					return err
				}
				go carry(one, other, delay)
				go carry(other, one, delay)
				for _, node := range nodes {
					n, err := p.node(node)
					if err != nil {
						return err
					}
					n.Ports[link].Bridge = far.Name
					if err := enslave(h, n.Ports[link].Port, far.Name); err != nil {
						return err
					}
				}
			}
			return nil
		})
	})
}

func enslave(h *netlink.Handle, port, bridge string) error {
	device, errPort := h.LinkByName(port)
	master, errBridge := h.LinkByName(bridge)
	if err := errors.Join(errPort, errBridge); err != nil {
		return err
	}
	return errors.Join(h.LinkSetMaster(device, master), h.LinkSetUp(device))
}

// tapInto returns the other end of a new port of a bridge.
func tapInto(t *testing.T, p *plan, h *netlink.Handle, bridge string) (*os.File, error) {
	tap := &netlink.Tuntap{
		LinkAttrs: netlink.NewLinkAttrs(), Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1,
		NonPersist: true,
	}
	tap.Name = "w" + bridge
	if err := startInNetns(p.SwitchNetns, func() error { return netlink.LinkAdd(tap) }); err != nil {
		return nil, fmt.Errorf("make a tap device: %w", err)
	}
	t.Cleanup(func() { tap.Fds[0].Close() })
	return tap.Fds[0], enslave(h, tap.Name, bridge)
}

// carry frames in their order, until the first end is closed.
func carry(from, to *os.File, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	onTheWay := make(chan frame, 1<<14)
	defer close(onTheWay)
	go func() {
		for f := range onTheWay {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // a wire may lose a frame
		}
	}()
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		onTheWay <- frame{slices.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
