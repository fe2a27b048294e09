package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

func (c *commandLine) demoGuest() *cobra.Command {
	return &cobra.Command{
		Use: "demo-guest", Args: cobra.NoArgs,
		Short: "Show a virtual machine that moves while a client reads, and survives the loss of nodes",
		RunE:  func(cmd *cobra.Command, _ []string) error { return c.withGuestLab(cmd, showGuest) },
	}
}

type guestDemo struct {
	*guestLab
	prober *Prober
	// boot tells the guest's boots apart. Its page is BOOT:COUNT.
	boot string
	// patience of the client with one request.
	patience atomic.Int64
}

// A guestStep leaves the guest on a node. Unless it boots, the guest keeps its memory and answers every request.
type guestStep struct {
	title, on string
	boots     bool
	do        func(context.Context) error
}

func showGuest(ctx context.Context, g *guestLab) error {
	d := &guestDemo{guestLab: g}
	return d.play(ctx, d.steps())
}

func (d *guestDemo) steps() []guestStep {
	return []guestStep{
		{"A client reads the page again and again", "n1", true, func(context.Context) error { return nil }},
		{"Move the guest to n2", "n2", false, func(ctx context.Context) error {
			return d.holdfast(ctx, "n1", "group", "migrate", "vm1", "--to", "n2")
		}},
		{"Move it back slowly, and kill the target's QEMU in the middle", "n2", false, func(ctx context.Context) error {
			return d.interrupt(ctx, "n2", "n1", func() error { return d.kill("n1", isGuest) })
		}},
		{"Try again, and power off the target in the middle", "n2", false, func(ctx context.Context) error {
			return d.interrupt(ctx, "n2", "n1", func() error { _, err := d.lab.Kill("n1"); return err })
		}},
		{"Start n1 again, and evacuate n2", "n1", false, func(ctx context.Context) error {
			if err := d.restart(ctx, "n1"); err != nil {
				return err
			}
			return d.holdfast(ctx, "n2", "node", "evacuate", "n2")
		}},
		{"Power off the source in the middle of a move", "n2", true, func(ctx context.Context) error {
			return d.interrupt(ctx, "n2", "n2", func() error { _, err := d.lab.Kill("n1"); return err })
		}},
	}
}

// read the page again and again. Each request waits for the one before, so that a slow guest is not overrun.
func (d *guestDemo) read(ctx context.Context) {
	r, w := io.Pipe()
	d.prober = &Prober{read: make(chan struct{}), changed: make(chan struct{})}
	go d.prober.collect(r)
	go func() {
		w.CloseWithError(startInNetns(d.lab.rec.Plan.ProbeNetns, func() error {
			for mu := new(sync.Mutex); retry.Sleep(ctx, 50*time.Millisecond) == nil; {
				probeAndTell(mu, w, d.address()+":80", time.Duration(d.patience.Load()))
			}
			return nil
		}))
	}()
}

func (d *guestDemo) play(ctx context.Context, steps []guestStep) error {
	ctx, stop := context.WithCancel(ctx)
	d.patience.Store(int64(time.Second))
	d.read(ctx)
	defer func() { stop(); <-d.prober.read }()
	for _, step := range steps {
		d.say("== %s", step.title)
		limit, patience := guestLimit, 5*time.Second
		if !step.boots {
			limit, patience = guestLimit/2, time.Minute // TCP sends again what the pause has dropped
		}
		d.patience.Store(int64(patience))
		if err := within(ctx, limit, step.title, func(ctx context.Context) error {
			return d.observe(ctx, step)
		}); err != nil {
			return fmt.Errorf("%s: %w", step.title, err)
		}
	}
	return d.checkCounts()
}

func (d *guestDemo) kill(node string, is func([]string) bool) error {
	n, _, err := d.lab.KillProcesses(node, is)
	if err == nil && n != 1 {
		err = fmt.Errorf("%s has %d such processes", node, n)
	}
	return err
}

func (d *guestDemo) restart(ctx context.Context, node string) error {
	if err := errors.Join(d.lab.Start(node), d.lab.bridgeGuests(node)); err != nil {
		return err
	}
	if _, err := d.lab.AwaitSettled(ctx); err != nil {
		return err
	}
	return d.await(ctx, node, v1.VolumeState_VOLUME_STATE_HEALTHY)
}

// sighting calls a function when a text has been written to it for the first time.
type sighting struct {
	text string
	seen bytes.Buffer
	then func()
}

func (s *sighting) Write(b []byte) (int, error) {
	if s.seen.Write(b); strings.Contains(s.seen.String(), s.text) {
		s.then()
	}
	return len(b), nil
}

// interrupt a migration while it copies memory. It has to fail.
func (d *guestDemo) interrupt(ctx context.Context, at, to string, strike func() error) error {
	struck := errors.New("the migration has shown no progress")
	watch := &sighting{text: "MiB left", then: sync.OnceFunc(func() { struck = strike() })}
	loud := stage{w: &oneAtATime{w: io.MultiWriter(d.w, watch)}, lab: d.lab}
	if loud.holdfast(ctx, at, "group", "migrate", "vm1", "--to", to, "--bandwidth", "1M") == nil {
		return errors.New("the migration has succeeded")
	}
	return struck
}

// oneAtATime lets a command's output and its errors share a writer.
type oneAtATime struct {
	mu sync.Mutex
	w  io.Writer
}

func (o *oneAtATime) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.w.Write(b)
}

func pageOf(p Probe) (boot string, count int) {
	boot, text, _ := strings.Cut(p.Node, ":")
	count, _ = strconv.Atoi(text)
	return boot, count
}

// observe a step until the guest counts on where it should, and report what the client has seen.
func (d *guestDemo) observe(ctx context.Context, step guestStep) error {
	begin := monotonic()
	if err := step.do(ctx); err != nil {
		return err
	}
	var page Probe
	_, err := d.prober.Await(ctx, monotonic(), func(all []Probe) bool {
		first := -1
		for _, p := range all {
			boot, count := pageOf(p)
			if page = p; !p.Good() || step.boots && boot == d.boot {
				continue
			}
			if first < 0 {
				first = count
			}
			if count > first+1 || strings.HasSuffix(p.Node, "damaged") {
				return true
			}
		}
		return false
	})
	if err != nil {
		console, _ := d.lab.Output(context.WithoutCancel(ctx), step.on, "tail", "/run/holdfast/log/vm1.guest.log")
		return fmt.Errorf("the page says %q, and does not count on: %w\n%s", page.Node, err, console)
	}
	boot, _ := pageOf(page)
	switch {
	case strings.HasSuffix(page.Node, "damaged"):
		return errors.New("UNSAFE: the guest's disk and its memory differ")
	case boot != d.boot && !step.boots:
		return errors.New("the guest was booted anew")
	}
	d.boot = boot
	for _, node := range d.lab.Nodes() {
		if all, _ := d.lab.find(node, isGuest); (len(all) == 1) != (node == step.on) || len(all) > 1 {
			return fmt.Errorf("%s has %d copies of the guest, which should be on %s", node, len(all), step.on)
		}
	}
	last, all := begin, d.prober.Since(begin)
	var pause time.Duration
	for _, p := range all {
		if p.Good() {
			pause, last = max(pause, p.End-last), p.End
		}
	}
	if step.boots {
		fmt.Fprintf(d.w, "The page says %s, on %s. It was silent for %.1f s.\n", page.Node, step.on, pause.Seconds())
		return nil
	}
	if i := slices.IndexFunc(all, func(p Probe) bool { return !p.Good() }); i >= 0 {
		return fmt.Errorf("the client has lost a request after %v", all[i].End-all[i].Begin)
	}
	fmt.Fprintf(d.w, "The page says %s, on %s. The client got all %d answers, at most %.2f s apart.\n",
		page.Node, step.on, len(all), pause.Seconds())
	return nil
}

// checkCounts: no answer is lower than one that the client had when it asked. The page shows only what the disk has.
func (d *guestDemo) checkCounts() error {
	answers := slices.DeleteFunc(d.prober.Take(), func(p Probe) bool { return !strings.Contains(p.Node, ":") })
	for _, early := range answers {
		_, before := pageOf(early)
		for _, late := range answers {
			if _, after := pageOf(late); early.End < late.Begin && before > after {
				return fmt.Errorf("UNSAFE: the page said %s after %s", late.Node, early.Node)
			}
		}
	}
	d.say("The client got %d answers, and the count never went back.", len(answers))
	return nil
}
