package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rescue"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	page  = logformat.Page
	retry = parts.Retry
	tick  = parts.Tick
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
	rescues rescue.Offers
	// unit is the longest batch. Buffers and windows are multiples of it, so simulations can shrink them all.
	unit   int64
	memory journal.Memory
}

// NewHost without volumes.
func NewHost(c Config) *Host {
	return &Host{Config: c, Fibers: onloop.New(c.Loop), volumes: map[ID]*Volume{}, rescues: rescue.Offers{},
		unit: MaxData, memory: journal.Memory{Spare: c.SpareCache}}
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

// do one request, and wait for it.
func (h *Host) do(to func(*block.Request), r *block.Request) error {
	return transfer.Do(h.Fibers, to, r)
}

func (h *Host) random() uint64 { return h.Random() | 1 }

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(x T) bool { return x == one })
}
