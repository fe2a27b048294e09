package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var volumeDaemonKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "VolumeDaemon", Operations: v1.Operations_OPERATIONS_ON_ONLY, Bundled: true,
		Description: "vold, the configuration daemon of this node's disk groups and volumes, as CVMVxconfigd is " +
			"elsewhere. It stays when its group goes offline. " +
			"Its end is noticed at once; holdfast volumed starts it again, and is started again itself, " +
			"and the I/O of volumes does not depend on it.",
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(60), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(30), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(5),
		},
	},
	Notes: "Use it in a parallel group on all nodes that have volumes, and let the groups that use volumes depend on " +
		"that group.",
	Run:   runVolumeDaemon,
	Drill: drillVolumeDaemon,
}

const (
	// voldPatience is how long a monitor waits for a keeper that was started a moment ago.
	voldPatience = time.Second
	// restartPatience is how long it waits for vold. The keeper pauses for up to 5 s if vold ends again and again.
	restartPatience = 8 * time.Second
)

// keeperWatch is what a host knows of the process that keeps vold running.
type keeperWatch struct {
	// adopting is held while another keeper is started for daemons that have lost theirs.
	adopting sync.Mutex
	// last is the keeper that a monitor has found last.
	last atomic.Int64
}

var keeperWatches = host.State[*keeperWatch]{New: func(*host.Host) *keeperWatch { return &keeperWatch{} }}

func runVolumeDaemon(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	if h.Vold.Process == nil {
		return host.Failed(errors.New("this node has no volumes"))
	}
	k := host.KeyOf(c)
	switch c.Entry {
	case agent.Online:
		if err := h.Vold.Start(); err != nil {
			return host.Failed(err)
		}
		if awaitVold(ctx, h) == 0 {
			return host.Failed(fmt.Errorf("vold has not started: %w", context.Cause(ctx)))
		}
	case agent.Monitor:
		pid := KeptVold(ctx, h)
		st, err := host.ReadStat(pid)
		if pid == 0 || err != nil {
			h.Watcher.Set(k, nil)
			return host.Passing(host.Found(false, false, "vold does not run"))
		}
		recheckMounts(ctx, h)
		var procs []host.Process
		if c.Watch {
			procs = []host.Process{st.Process}
			if keeper, err := host.ReadStat(h.Vold.Keeper()); err == nil {
				procs = append(procs, keeper.Process)
			}
		}
		return host.Found(true, h.Watcher.Set(k, procs), "")
	}
	return agent.Result{} // it is not stopped: other groups may use volumes
}

// recheckMounts when the keeper is another one. If the data path has died with the last one, block devices have ended,
// and the kernel reports nothing of the kind to whoever has mounted them.
func recheckMounts(ctx context.Context, h *host.Host) {
	now := int64(h.Vold.Keeper())
	if last := keeperWatches.Of(h).last.Swap(now); last == 0 || last == now || len(mountWatches.Of(h).watched()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, restartPatience)
	defer cancel()
	v := VolumeManager(h)
	// vold answers these when it has its groups again, and when their volumes have their devices.
	_, _ = v.imported(ctx, "")
	_, _ = v.volumes.List(ctx, &v1.ListVolumesRequest{})
	for _, k := range mountWatches.Of(h).watched() {
		h.Notice(k, "")
	}
}

// KeptVold is for monitors: after its end vold is started again at once, and I/O has gone on without it, so that this
// is no fault. 0: it does not run, and is not about to.
func KeptVold(ctx context.Context, h *host.Host) int {
	ctx, cancel := context.WithTimeout(ctx, restartPatience)
	defer cancel()
	for {
		kept := h.Vold.Keeper() != 0 || adopt(ctx, h)
		if pid := h.Vold.Process(); pid != 0 || !kept || !host.Rest(ctx, 2*time.Millisecond) {
			return pid
		}
	}
}

// adopt what a keeper has left that has ended by itself: another one is started, unless somebody else does it, as when
// the program is replaced.
func adopt(ctx context.Context, h *host.Host) bool {
	w := keeperWatches.Of(h)
	w.adopting.Lock()
	defer w.adopting.Unlock()
	kept := func() bool {
		ctx, cancel := context.WithTimeout(ctx, voldPatience)
		defer cancel()
		for h.Vold.Keeper() == 0 {
			select {
			case <-ctx.Done():
				return h.Vold.Keeper() != 0 // the last look is old if this process was held up
			case <-time.After(2 * time.Millisecond):
			}
		}
		return true
	}
	if h.Vold.Orphans == nil || !h.Vold.Orphans() {
		return h.Vold.Keeper() != 0
	}
	return kept() || h.Vold.Start() == nil && kept()
}

// awaitVold until it runs or ctx ends; 0: it doesn't.
func awaitVold(ctx context.Context, h *host.Host) int {
	for {
		if pid := h.Vold.Process(); pid != 0 {
			return pid
		}
		select {
		case <-ctx.Done():
			return 0
		case <-time.After(2 * time.Millisecond):
		}
	}
}
