package agents

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// volumes are the services of this node's vold.
type volumes struct {
	groups   v1.DiskGroupServiceClient
	volumes  v1.VolumeServiceClient
	replicas v1.ReplicaServiceClient
	// atMaster asks as a person does: vold answers an agent itself, and passes other questions to the group's master.
	atMaster v1.VolumeServiceClient
}

func (h *Host) volumeManager() volumes {
	const url = "http://vold"
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(h.runDir, "vold.sock"))
	}
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	o := connect.WithOptions(audit.AsAgent, connect.WithInterceptors(connect.UnaryInterceptorFunc(h.acrossRestarts)))
	return volumes{
		v1.NewDiskGroupServiceClient(c, url, o), v1.NewVolumeServiceClient(c, url, o),
		v1.NewReplicaServiceClient(c, url, o), v1.NewVolumeServiceClient(c, url),
	}
}

// withVold runs f when the node's vold answers. It is started if need be.
func (h *Host) withVold(ctx context.Context) error {
	if h.vold.Process == nil {
		return errors.New("this node has no volumes")
	}
	if h.vold.Process() != 0 {
		return nil
	}
	if err := h.vold.Start(); err != nil {
		return err
	}
	if h.awaitVold(ctx) == 0 {
		return fmt.Errorf("vold has not started: %w", context.Cause(ctx))
	}
	return nil
}

// reachVold for a call that needs it, unless that is over without it and has this result.
func (h *Host) reachVold(ctx context.Context, entry agent.EntryPoint) (r agent.Result, over bool) {
	switch {
	case !slices.Contains([]agent.EntryPoint{agent.Monitor, agent.Online, agent.Offline, agent.Clean}, entry):
		// Open comes before the node has its lease: a vold that it had started would be taken for one that runs
		// without.
		return agent.Result{}, true
	case entry == agent.Monitor && h.vold.Process == nil:
		return found(false, false, ""), true
	case entry == agent.Monitor:
		if h.keptVold(ctx) == 0 {
			return passing(found(false, false, "vold does not run")), true
		}
	case entry != agent.Online && h.vold.Process == nil:
		return agent.Result{}, true
	default:
		if err := h.withVold(ctx); err != nil {
			return failed(err), true
		}
	}
	return agent.Result{}, false
}

// voldAgain is the pause before vold is asked again.
const voldAgain = 20 * time.Millisecond

// rest before the next try; false: the call's time is nearly over, and its answer should say why.
func rest(ctx context.Context, d time.Duration) bool {
	if timeLeft(ctx) < d+time.Second {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// acrossRestarts repeats a call whose connection has failed, for as long as somebody restarts vold. vold itself waits
// for all other causes that can pass.
func (h *Host) acrossRestarts(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, q connect.AnyRequest) (connect.AnyResponse, error) {
		for {
			r, err := next(ctx, q)
			answered := err == nil || connect.IsWireError(err) && connect.CodeOf(err) != connect.CodeUnavailable
			if answered || !rest(ctx, voldAgain) || h.keptVold(ctx) == 0 {
				return r, err
			}
		}
	}
}

// plain words of an answer of vold.
func plain(err error) error {
	if e := new(connect.Error); errors.As(err, &e) {
		return errors.New(e.Message())
	}
	return err
}
