package qemu

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/guest/converge"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// The two ends of a live migration. QEMU talks to a socket in its directory, and the caller's connection carries that
// to the other node. So QEMU needs no port and no keys, and closing the socket ends a migration in any state.

const (
	streamSocket = "migration"
	lookEvery    = 100 * time.Millisecond
	// longestStop is how long the target may take beyond the pause, before the guest goes on at the source.
	longestStop = 10 * time.Second
)

// Limits of a migration.
type Limits struct {
	// Bandwidth in bytes per second.
	Bandwidth int64
	// Pause is the longest time for which the guest may be planned to stand still.
	Pause time.Duration
}

// migration is the answer to query-migrate.
type migration struct {
	Status   string
	Error    string `json:"error-desc"`
	Throttle int    `json:"cpu-throttle-percentage"`
	RAM      struct {
		Total, Remaining, Transferred int64
		Pass                          int64 `json:"dirty-sync-count"`
		Mbps                          float64
	}
}

func (m migration) sample() converge.Sample {
	return converge.Sample{
		Pass: m.RAM.Pass, Total: m.RAM.Total, Remaining: m.RAM.Remaining, Sent: m.RAM.Transferred,
		Rate: int64(m.RAM.Mbps * 1e6 / 8), Throttle: m.Throttle,
	}
}

func (m migration) over() bool {
	return m.Status == "completed" || m.Status == "failed" || m.Status == "cancelled"
}

// prepare sets capabilities, and returns a channel that tells of each change of the migration.
func prepare(ctx context.Context, c *qmp.Client, more ...string) (<-chan struct{}, func(), error) {
	var all []map[string]any
	// With a return path, completed means that the target has all. It takes the locks of its images when it runs.
	for _, name := range append(more, "events", "return-path", "late-block-activate", "validate-uuid") {
		all = append(all, map[string]any{"capability": name, "state": true})
	}
	news := make(chan struct{}, 1)
	cancel := c.Subscribe(func(e qmp.Event) {
		if e.Name == "MIGRATION" || e.Name == "MIGRATION_PASS" {
			select {
			case news <- struct{}{}:
			default:
			}
		}
	})
	return news, cancel, c.Execute(ctx, "migrate-set-capabilities", map[string]any{"capabilities": all}, nil)
}

// pump copies in both directions. The channel is closed when the other node has sent its last byte, or is gone.
func pump(own net.Conn, peer io.ReadWriteCloser) <-chan struct{} {
	ended := make(chan struct{})
	carry := func(to io.Writer, from io.Reader) {
		_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 256<<10))
	}
	go func() {
		carry(peer, own)
		peer.Close()
	}()
	go func() {
		defer close(ended)
		carry(own, peer)
		own.Close()
	}()
	return ended
}

// listen for QEMU in its directory, whose path may be longer than an address has room for.
func listen(dir string) (*net.UnixListener, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	_ = os.Remove(filepath.Join(dir, streamSocket)) // of the migration before
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), streamSocket)})
	if err == nil {
		l.SetUnlinkOnClose(false)
	}
	return l, err
}

// Send a running guest, whose QEMU works in dir. Without an error the guest stands still and the target has all of it.
// After an error QEMU lets it go on as soon as it notices, unless it had got that far: the run state tells.
func Send(
	ctx context.Context, c *qmp.Client, dir string, peer io.ReadWriteCloser, l Limits, progress func(converge.Sample),
) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	news, cancel, err := prepare(ctx, c, "auto-converge")
	defer cancel()
	if err != nil {
		return err
	}
	ladder := converge.New(l.Pause)
	set := func() error {
		return c.Execute(ctx, "migrate-set-parameters", map[string]any{
			"max-bandwidth": l.Bandwidth, "downtime-limit": ladder.Pause().Milliseconds(),
			"cpu-throttle-initial": 30, "cpu-throttle-increment": 20,
		}, nil)
	}
	defer c.Subscribe(watchStop(l.Pause+longestStop, abort))()
	if err := set(); err != nil {
		return err
	}
	flash, err := flashFiles(ctx, c, dir)
	if err != nil {
		return err
	}
	guarded, err := guardFlash(peer, flash, abort)
	if err != nil {
		return err
	}
	own, err := begin(ctx, c, dir)
	if err != nil {
		return err
	}
	defer own.Close()
	pump(own, guarded)
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		var m migration
		err := c.Execute(ctx, "query-migrate", nil, &m)
		pause := ladder.Pause()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return err
		case m.Status == "completed":
			return nil
		case m.over():
			return fmt.Errorf("%w (%s)", ErrBroken, m.Status+": "+m.Error)
		}
		if err := ladder.Step(m.sample()); err != nil {
			return fmt.Errorf("%w: raise the bandwidth or MigratePause", err)
		}
		if ladder.Pause() != pause {
			_ = set() // the next question fails too
		}
		if m.RAM.Total > 0 {
			progress(m.sample())
		}
		select {
		case <-news:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// ErrBroken says that the other end has gone, or has not taken the guest.
var ErrBroken = errors.New("the stream has broken")

// watchStop ends a migration whose guest has stood still for too long. QEMU answers no question then.
func watchStop(limit time.Duration, abort func(error)) func(qmp.Event) {
	start := sync.OnceFunc(func() {
		time.AfterFunc(limit, func() {
			abort(fmt.Errorf("the target has not taken the paused guest within %s", limit))
		})
	})
	return func(e qmp.Event) {
		if e.Name == "STOP" {
			start()
		}
	}
}

// begin has QEMU start to send, and returns its stream.
func begin(ctx context.Context, c *qmp.Client, dir string) (net.Conn, error) {
	l, err := listen(dir)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	if err := c.Execute(ctx, "migrate", map[string]any{"uri": "unix:" + streamSocket}, nil); err != nil {
		return nil, err
	}
	_ = l.SetDeadline(time.Now().Add(longestStop))
	return l.Accept()
}

// Sending says whether QEMU has yet to end a migration.
func Sending(ctx context.Context, c *qmp.Client) (bool, error) {
	var m migration
	err := c.Execute(ctx, "query-migrate", nil, &m)
	return m.Status != "" && m.Status != "none" && !m.over(), err
}

// Take a guest into a QEMU that works in dir, and was started with -S and -incoming defer. ready is called when the
// source may begin. Without an error QEMU has all of the guest, paused.
func Take(ctx context.Context, c *qmp.Client, dir string, peer io.ReadWriteCloser, ready func() error) error {
	news, cancel, err := prepare(ctx, c)
	defer cancel()
	if err != nil {
		return err
	}
	if err := c.Execute(ctx, "migrate-incoming", map[string]any{"uri": "unix:" + streamSocket}, nil); err != nil {
		return err
	}
	own, err := qmp.Connect(ctx, filepath.Join(dir, streamSocket))
	if err != nil {
		return err
	}
	if err := ready(); err != nil {
		own.Close()
		return err
	}
	// It goes on after this call: the source still waits for QEMU's last word.
	ended := pump(own, peer)
	for {
		select {
		case <-news:
		case <-ended:
			ended, news = nil, nil
		case <-c.Done():
		case <-ctx.Done():
			own.Close()
			return ctx.Err()
		}
		state, err := c.Status(ctx)
		switch {
		case err == nil && state == qmp.Paused:
			return nil
		case err != nil || state != qmp.InMigrate:
			own.Close()
			return ErrBroken
		case ended == nil:
			news = soon() // QEMU either has the rest in its buffer, or ends
		}
	}
}

func soon() <-chan struct{} {
	c := make(chan struct{})
	time.AfterFunc(time.Millisecond, func() { close(c) })
	return c
}

// Announce the guest's addresses, so that switches learn where it is. A guest with virtio cards sends its own ARP.
func Announce(ctx context.Context, c *qmp.Client) error {
	return c.Execute(ctx, "announce-self", map[string]int{"initial": 50, "max": 550, "rounds": 5, "step": 100}, nil)
}

// Build is what a running QEMU has made of its arguments.
type Build struct {
	// Machine type, with its version.
	Machine string
	KVM     bool
	// Features of the processor: the bits of each CPUID register.
	Features map[string]uint32
}

// BuildOf asks QEMU.
func BuildOf(ctx context.Context, c *qmp.Client) (b Build, err error) {
	var kvm struct{ Enabled bool }
	var cpus []struct {
		Path string `json:"qom-path"`
	}
	var words []struct {
		EAX      uint32      `json:"cpuid-input-eax"`
		ECX      json.Number `json:"cpuid-input-ecx"`
		Register string      `json:"cpuid-register"`
		Features uint64
	}
	get := func(path, property string, out any) error {
		return c.Execute(ctx, "qom-get", map[string]string{"path": path, "property": property}, out)
	}
	err = errors.Join(get("/machine", "type", &b.Machine), c.Execute(ctx, "query-kvm", nil, &kvm),
		c.Execute(ctx, "query-cpus-fast", nil, &cpus))
	if err == nil && len(cpus) > 0 {
		err = get(cpus[0].Path, "feature-words", &words)
	}
	b.Machine, b.KVM, b.Features = strings.TrimSuffix(b.Machine, "-machine"), kvm.Enabled, map[string]uint32{}
	for _, w := range words {
		b.Features[fmt.Sprintf("%#x.%s.%s", w.EAX, cmp.Or(w.ECX, "0"), w.Register)] = uint32(w.Features)
	}
	return b, err
}

// Lacks says which features of another build's processor this one does not have; nil: it has all.
func (b Build) Lacks(features map[string]uint32) error {
	for _, word := range slices.Sorted(maps.Keys(features)) {
		if missing := features[word] &^ b.Features[word]; missing != 0 {
			return fmt.Errorf("the guest uses features that this node's processor lacks (CPUID %s, bits %#x): "+
				"name a model that all nodes have, and restart the guest", word, missing)
		}
	}
	return nil
}
