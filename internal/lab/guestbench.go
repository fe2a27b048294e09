package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

const pingEvery = 10 * time.Millisecond

func (c *commandLine) benchMigrate() *cobra.Command {
	moves := 10
	cmd := &cobra.Command{
		Use: "migrate", Args: cobra.NoArgs,
		Short: "Measure the pause of a live migration, in turns with plain QEMU",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if moves < 1 || moves > 1000 {
				return bad("--moves is between 1 and 1000, not %d", moves)
			}
			return c.withGuestLab(cmd, func(ctx context.Context, g *guestLab) error { return g.measure(ctx, moves) })
		},
	}
	cmd.Flags().IntVar(&moves, "moves", moves, "moves of each guest")
	return cmd
}

// measure two equal guests, of which Holdfast moves one.
func (g *guestLab) measure(ctx context.Context, moves int) error {
	plain := &plainGuest{guestLab: g, address: linkHost(Namespaces, 0, 0, appHost).String()}
	if err := plain.boot(ctx); err != nil {
		return err
	}
	for _, address := range []string{g.address(), plain.address} {
		p, err := g.lab.startProber(address+":80", 200*time.Millisecond, time.Second)
		if err != nil {
			return err
		}
		err = within(ctx, guestLimit, "the boot", func(ctx context.Context) error {
			_, err := p.AwaitSteady(ctx, 2)
			return err
		})
		if err := errors.Join(err, p.Close()); err != nil {
			return err
		}
	}
	rows := []struct {
		name, address string
		move          func(to string) error
		gaps          []time.Duration
	}{
		{name: "no move", address: g.address(), move: func(string) error { return retry.Sleep(ctx, time.Second) }},
		{name: "Holdfast", address: g.address(), move: func(to string) error {
			_, err := g.lab.Output(ctx, "n1", g.lab.rec.Binary, "group", "migrate", "vm1", "--to", to)
			return err
		}},
		{name: "plain QEMU", address: plain.address, move: func(to string) error { return plain.move(ctx, to) }},
	}
	for i := range moves {
		for k := range rows {
			r := &rows[k]
			gap, err := g.lab.longestGap(ctx, r.address, func() error { return r.move(g.lab.Nodes()[(i+1)%2]) })
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			r.gaps = append(r.gaps, gap)
		}
	}
	g.say("The longest time between answers to a ping every %v, in %d moves:", pingEvery, moves)
	for _, r := range rows {
		slices.Sort(r.gaps)
		fmt.Fprintf(g.w, "%-11s median %3d ms (%d to %d)\n", r.name, r.gaps[moves/2].Milliseconds(),
			r.gaps[0].Milliseconds(), r.gaps[moves-1].Milliseconds())
	}
	fmt.Fprintf(g.w, "ratio       %.2f\n", rows[1].gaps[moves/2].Seconds()/rows[2].gaps[moves/2].Seconds())
	return nil
}

// longestGap between answers to pings, during a move and the second after it.
func (l *Lab) longestGap(ctx context.Context, address string, move func() error) (time.Duration, error) {
	var c *icmp.PacketConn
	if err := startInNetns(l.rec.Plan.ProbeNetns, func() (err error) {
		c, err = icmp.ListenPacket("ip4:icmp", "0.0.0.0")
		return err
	}); err != nil {
		return 0, err
	}
	longest := make(chan time.Duration)
	go func() {
		var gap time.Duration
		for last, b := time.Now(), make([]byte, 1500); ; {
			_, from, err := c.ReadFrom(b)
			if err != nil {
				longest <- max(gap, time.Since(last))
				return
			}
			if from.String() == address && b[0] == byte(ipv4.ICMPTypeEchoReply) {
				gap, last = max(gap, time.Since(last)), time.Now()
			}
		}
	}()
	go func() {
		tick := time.NewTicker(pingEvery)
		defer tick.Stop()
		for n := 0; ; n++ {
			b, _ := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 1, Seq: n}}).Marshal(nil)
			if _, err := c.WriteTo(b, &net.IPAddr{IP: net.ParseIP(address)}); errors.Is(err, net.ErrClosed) {
				return
			}
			<-tick.C
		}
	}()
	err := errors.Join(move(), retry.Sleep(ctx, time.Second))
	c.Close()
	return <-longest, err
}

// plainGuest is moved as a person would: QEMU's defaults, plain TCP, a file as its disk, and no checks.
type plainGuest struct {
	*guestLab
	address string
	starts  int
	qemu    *qmp.Client
}

func (p *plainGuest) file() string { return filepath.Join(p.lab.Dir(), "plain.raw") }

func (p *plainGuest) boot(ctx context.Context) (err error) {
	if err = os.WriteFile(p.file(), make([]byte, 16<<20), 0o600); err == nil {
		p.qemu, err = p.start(ctx, "n1")
	}
	return err
}

// start QEMU on a node. It ends with the lab.
func (p *plainGuest) start(ctx context.Context, node string, more ...string) (*qmp.Client, error) {
	config, errs := qemu.Parse("plain", map[string]string{
		"Memory": "256M", "CPUs": "1", "Disks": p.file(), "DiskBus": "virtio", "Networks": "bridge=" + guestBridge,
		"Machine": "q35", "CPUModel": "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt", "Kernel": p.kernel, "Initrd": p.initrd,
		"KernelArguments": guestArguments(p.address),
	}, func(s string) ([]string, error) { return strings.Fields(s), nil })
	emulator, err1 := qemu.FindEmulator()
	n, err2 := p.lab.rec.Plan.machine(node)
	p.starts++
	dir := filepath.Join(p.lab.Dir(), fmt.Sprint("plain", p.starts))
	if err := errors.Join(append(errs, err1, err2, os.Mkdir(dir, 0o700))...); err != nil {
		return nil, err
	}
	arguments := config.Arguments(qemu.Site{KVM: qemu.HasKVM(), VhostNet: qemu.HasVhostNet()})
	arguments = slices.DeleteFunc(arguments, func(a string) bool { return a == "-S" })
	cmd := exec.Command(emulator, append(arguments, more...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	// Like the other guest: the kernel may share processors by session.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := p.lab.StartOn(node, cmd); err != nil {
		return nil, err
	}
	go func() { _ = cmd.Wait() }()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		c, err := qmp.Dial(ctx, filepath.Join(dir, qemu.MonitorSocket))
		if err == nil {
			_, err = c.Status(ctx)
			return c, errors.Join(err, startInNetns(n.Netns, config.Cards[0].Plug))
		}
		if retry.Sleep(ctx, 10*time.Millisecond) != nil {
			return nil, err
		}
	}
}

func (p *plainGuest) move(ctx context.Context, to string) error {
	n, err := p.lab.rec.Plan.machine(to)
	if err != nil {
		return err
	}
	uri := fmt.Sprintf("tcp:%s:4444", n.Ports[0].Address.Addr())
	target, err := p.start(ctx, to, "-incoming", uri)
	if err != nil {
		return err
	}
	resumed := make(chan struct{})
	tell := sync.OnceFunc(func() { close(resumed) })
	defer target.Subscribe(func(e qmp.Event) {
		if e.Name == "RESUME" {
			tell()
		}
	})()
	if err := p.qemu.Execute(ctx, "migrate", map[string]string{"uri": uri}, nil); err != nil {
		return err
	}
	select {
	case <-resumed:
	case <-target.Done():
		return errors.New("the target has ended")
	case <-ctx.Done():
		return ctx.Err()
	}
	_ = p.qemu.Execute(ctx, "quit", nil, nil) // it may end before it answers
	p.qemu = target
	return nil
}
