//go:build linux

package iod

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// daemon is what is asked. Any goroutine may use it; what belongs to a loop is in its [shard].
type daemon struct {
	options Options
	log     *slog.Logger
	// memory is what each shard may use.
	memory budget
	// boot identifies this start of the machine. Empty: it is not known.
	boot string

	// running has the shards. starting is held by who starts one.
	running  atomic.Pointer[[]*shard]
	starting sync.Mutex
	// placement decides which shard has what. placing guards it: see lockPlacement.
	placement *datapath.Placement
	placing   sync.Mutex

	// devices of this machine.
	devices *attach.Manager
	// keeping what the next iod needs.
	keeping *keeper.Client
	left    leftovers
	// stamps of disks with several paths.
	stamps *stamps
	// notes of the connections to NBD servers.
	notes *remote.Notes
	// lease of this node.
	lease guardclient.Lease

	lastShare   atomic.Pointer[iodpb.ShareRequest]
	diskServers diskServers
	listeners   listeners
	sitePorts   sitelink.Ports
	watchers    watchers
}

// volume and what presents it.
type volume struct {
	*datapath.Volume
	shard   *shard
	exports []*export
	// presenting is the turn of who changes the exports, which takes several steps and may need I/O of this very volume: so
	// nothing that ends a hold waits for it. Not of the loop.
	presenting turn
}

// A turn is a lock that is waited for no longer than a context lasts: who has it may wait for a disk.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) take(ctx context.Context) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t turn) give() { <-t }

// take the turn to present a volume.
func (v *volume) take(ctx context.Context) error {
	if !v.presenting.take(ctx) {
		return refuse(connect.CodeUnavailable,
			"volume %s is being attached or detached, and that takes long: try again", v.Name())
	}
	return nil
}

// newDaemon has no shard yet.
func newDaemon(o Options, memory budget) *daemon {
	d := &daemon{options: o, log: o.Log, memory: memory, placement: datapath.NewPlacement(o.MostLoops)}
	boot, _ := os.ReadFile(remote.BootFile)
	d.boot = strings.TrimSpace(string(boot))
	d.running.Store(new([]*shard))
	d.lastShare.Store(new(iodpb.ShareRequest))
	d.lease.RunDir = o.RunDir
	d.diskServers.turn, d.diskServers.byAddress = newTurn(), map[string]*serve.Server{}
	d.listeners.turn, d.listeners.byAddress = newTurn(), map[string]*listener{}
	d.watchers.streams = map[chan *iodpb.Event]struct{}{}
	stateDir := cmp.Or(o.StateDir, o.RunDir)
	d.stamps, d.notes = loadStamps(stateDir, d.boot, o.Log), remote.NewNotes(stateDir, "iod")
	return d
}

var codes = map[datapath.Kind]connect.Code{datapath.Invalid: connect.CodeInvalidArgument,
	datapath.Missing:    connect.CodeNotFound,
	datapath.Impossible: connect.CodeFailedPrecondition, datapath.Busy: connect.CodeUnavailable,
	datapath.Lost: connect.CodeDataLoss}

// coded is an error as the API tells it.
func coded(err error) error {
	var r *datapath.Refusal
	if !errors.As(err, &r) {
		return err
	}
	return connect.NewError(codes[r.Kind], err)
}

// sendTags adds the tags of a handler's error to its answer.
func sendTags(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, q connect.AnyRequest) (connect.AnyResponse, error) {
		answer, err := next(ctx, q)
		return answer, calltag.With(err, errtag.Of(err))
	}
}

func refuse(code connect.Code, format string, args ...any) error {
	return connect.NewError(code, fmt.Errorf(format, args...))
}

// idsOf disks or volumes.
func idsOf(all [][]byte) (ids []target.ID, _ error) {
	for _, b := range all {
		id, err := datapath.IDOf(b)
		if err != nil {
			return nil, coded(err)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
