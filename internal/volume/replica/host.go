package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	page = 4096
	// retry is the pause after work on a disk has failed.
	retry = time.Second
	// tick is how often conditions that depend on the clock are checked.
	tick = 250 * time.Millisecond
)

// ID is the identity of a volume.
type ID = [16]byte

// Config of a host. None of its functions may call the host.
type Config struct {
	Loop block.Loop
	// Random numbers become identities of epochs and sessions.
	Random func() uint64
	// Date is the time of day. Only people see it.
	Date func() time.Time
	// News of the replica that has this log.
	News func(log ID, n *replicapb.News)
	// Changed reports a replica's new table to the driver of links. The table is nil if the replica has ended here.
	Changed func(log ID, t *replicapb.Table)
	// Room reports whether the snapshots of a volume survive so many more overwritten bytes.
	Room func(volume ID, bytes int64) bool
	// Expired reports whether this node's deadline for a global group's ticket has passed. It may be nil.
	Expired func(ticket string) bool
	// SpareCache is how many bytes of their logs busy replicas may keep in memory together, beyond their own 8 MiB.
	SpareCache int64
}

// A Host is the volumes of one loop. Requests of users run as callbacks; all that has many steps runs in fibers.
type Host struct {
	Config
	*onloop.Fibers
	volumes map[ID]*Volume
	// rescues wait for their new logs, by token.
	rescues map[uint64]*rescue
	// unit is the longest batch. Buffers and windows are multiples of it, so simulations can shrink them all.
	unit int64
	// inCaches counts the bytes of all logs that memory has.
	inCaches int64
}

// NewHost without volumes.
func NewHost(c Config) *Host {
	return &Host{Config: c, Fibers: onloop.New(c.Loop), volumes: map[ID]*Volume{}, rescues: map[uint64]*rescue{},
		unit: MaxData}
}

// Endpoint is the replica that has a log, or nil if there is none.
func (h *Host) Endpoint(log ID) Endpoint {
	if r := h.replica(log[:]); r != nil {
		return r
	}
	return nil
}

func (h *Host) replica(log []byte) *replica {
	if len(log) == len(ID{}) {
		if v := h.volumes[ID(log)]; v != nil {
			return v.replica
		}
	}
	return nil
}

// together runs f for each item in a fiber, and returns the first error when all have ended.
func together[T any](h *Host, items []T, f func(T) error) error {
	items = slices.Clone(items) // the list may change before a fiber first runs
	return h.Together(len(items), func(i int) error { return f(items[i]) })
}

// A transfer is requests that one fiber waits for.
type transfer struct {
	host *Host
	left int
	err  error
}

func (t *transfer) submit(to func(*block.Request), r *block.Request) {
	t.left++
	r.Owner = t
	to(r)
}

// Completed implements [block.Owner].
func (t *transfer) Completed(r *block.Request) {
	t.left, t.err = t.left-1, cmp.Or(t.err, r.Err)
	t.host.Wake()
}

// drain waits until at most so many requests are under way.
func (t *transfer) drain(to int) error {
	if t.left > to {
		t.host.Until(func() bool { return t.left <= to })
	}
	return t.err
}

// do one request, and wait for it.
func (h *Host) do(to func(*block.Request), r *block.Request) error {
	t := transfer{host: h}
	t.submit(to, r)
	return t.drain(0)
}

func request(op block.Op, flags block.Flags, offset int64, data []byte) *block.Request {
	return &block.Request{Op: op, Flags: flags, Offset: offset, Length: int64(len(data)), Data: data}
}

func (h *Host) random() uint64 { return h.Random() | 1 }

func roundUpToPage(n int64) int64 { return (n + page - 1) / page * page }

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(x T) bool { return x == one })
}

func never() bool { return false }
