package agents

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// VolumeDaemon is how a host reaches vold, the node's configuration daemon of volumes.
type VolumeDaemon struct {
	// Process returns the number of vold's process; 0: it does not run.
	Process func() int
	// Keeper returns the number of the process that starts vold and the data path again when they end; 0: it does not
	// run.
	Keeper func() int
	// Orphans says whether they go on without it. Nil: never.
	Orphans func() bool
	// Start whoever keeps vold running, unless that runs.
	Start func() error
}

var volumeDaemonKind = kind{
	typ: &v1.ResourceType{
		Name: "VolumeDaemon", Operations: v1.Operations_OPERATIONS_ON_ONLY, Bundled: true,
		Description: "vold, the configuration daemon of this node's disk groups and volumes, as CVMVxconfigd is elsewhere. It stays when its group goes offline. " +
			"Its end is noticed at once; holdfast volumed starts it again, and is started again itself, " +
			"and the I/O of volumes does not depend on it.",
		Limits: &v1.Limits{
			MonitorInterval: seconds(60), OfflineMonitorInterval: seconds(60), OnlineTimeout: seconds(30), OfflineTimeout: seconds(30),
			MonitorTimeout: seconds(30), CleanTimeout: seconds(30), OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(5),
		},
	},
	notes: "Use it in a parallel group on all nodes that have volumes, and let the groups that use volumes depend on that group.",
	run:   runVolumeDaemon,
}

const (
	// voldPatience is how long a monitor waits for a keeper that was started a moment ago.
	voldPatience = time.Second
	// restartPatience is how long it waits for vold. The keeper pauses for up to 5 s if vold ends again and again.
	restartPatience = 8 * time.Second
)

func runVolumeDaemon(ctx context.Context, h *Host, c agent.Call) agent.Result {
	if h.vold.Process == nil {
		return failed(errors.New("this node has no volumes"))
	}
	k := key{c.Group, c.Resource}
	switch c.Entry {
	case agent.Online:
		if err := h.vold.Start(); err != nil {
			return failed(err)
		}
		if h.awaitVold(ctx) == 0 {
			return failed(fmt.Errorf("vold has not started: %w", context.Cause(ctx)))
		}
	case agent.Monitor:
		pid := h.keptVold(ctx)
		st, err := readStat(pid)
		if pid == 0 || err != nil {
			h.watcher.set(k, nil)
			return passing(found(false, false, "vold does not run"))
		}
		h.recheckMounts(ctx)
		var procs []process
		if c.Watch {
			procs = []process{st.process}
			if keeper, err := readStat(h.vold.Keeper()); err == nil {
				procs = append(procs, keeper.process)
			}
		}
		return found(true, h.watcher.set(k, procs), "")
	}
	return agent.Result{} // it is not stopped: other groups may use volumes
}

// recheckMounts when the keeper is another one. If the data path has died with the last one, block devices have ended,
// and the kernel reports nothing of the kind to whoever has mounted them.
func (h *Host) recheckMounts(ctx context.Context) {
	now := int64(h.vold.Keeper())
	if last := h.keeper.Swap(now); last == 0 || last == now || len(h.mounts.watched()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, restartPatience)
	defer cancel()
	v := h.volumeManager()
	// vold answers these when it has its groups again, and when their volumes have their devices.
	_, _ = v.imported(ctx, "")
	_, _ = v.volumes.List(ctx, connect.NewRequest(&v1.ListVolumesRequest{}))
	for _, k := range h.mounts.watched() {
		h.notice(k, "")
	}
}

// keptVold is for monitors: after its end vold is started again at once, and I/O has gone on without it, so that this is no fault. 0: it does not run,
// and is not about to.
func (h *Host) keptVold(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, restartPatience)
	defer cancel()
	for {
		kept := h.vold.Keeper() != 0 || h.adopt(ctx)
		if pid := h.vold.Process(); pid != 0 || !kept || !rest(ctx, 2*time.Millisecond) {
			return pid
		}
	}
}

// adopt what a keeper has left that has ended by itself: another one is started, unless somebody else does it, as when
// the program is replaced.
func (h *Host) adopt(ctx context.Context) bool {
	h.adopting.Lock()
	defer h.adopting.Unlock()
	kept := func() bool {
		ctx, cancel := context.WithTimeout(ctx, voldPatience)
		defer cancel()
		for h.vold.Keeper() == 0 {
			select {
			case <-ctx.Done():
				return false
			case <-time.After(2 * time.Millisecond):
			}
		}
		return true
	}
	if h.vold.Orphans == nil || !h.vold.Orphans() {
		return h.vold.Keeper() != 0
	}
	return kept() || h.vold.Start() == nil && kept()
}

// awaitVold until it runs or ctx ends; 0: it doesn't.
func (h *Host) awaitVold(ctx context.Context) int {
	for {
		if pid := h.vold.Process(); pid != 0 {
			return pid
		}
		select {
		case <-ctx.Done():
			return 0
		case <-time.After(2 * time.Millisecond):
		}
	}
}
