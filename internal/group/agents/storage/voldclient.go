package storage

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

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// volumes are the services of this node's vold.
type volumes struct {
	groups    apiclient.DiskGroupService
	volumes   apiclient.VolumeService
	replicas  apiclient.ReplicaService
	disks     apiclient.DiskService
	snapshots apiclient.SnapshotService
	keys      apiclient.VolumeKeyService
	// atMaster asks as a person does: vold answers an agent itself, and passes other questions to the group's master.
	atMaster apiclient.VolumeService
	// replicasAtMaster does the same.
	replicasAtMaster apiclient.ReplicaService
}

func VolumeManager(h *host.Host) volumes {
	const url = "http://vold"
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(h.RunDir, "vold.sock"))
	}
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	repeat := func(next connect.UnaryFunc) connect.UnaryFunc { return acrossRestarts(h, next) }
	o := connect.WithOptions(audit.AsAgent, connect.WithInterceptors(connect.UnaryInterceptorFunc(repeat)))
	return volumes{
		apiclient.NewDiskGroupService(c, url, o), apiclient.NewVolumeService(c, url, o),
		apiclient.NewReplicaService(c, url, o), apiclient.NewDiskService(c, url, o),
		apiclient.NewSnapshotService(c, url, o), apiclient.NewVolumeKeyService(c, url, o),
		apiclient.NewVolumeService(c, url), apiclient.NewReplicaService(c, url),
	}
}

// WithVold runs f when the node's vold answers. It is started if need be.
func WithVold(ctx context.Context, h *host.Host) error {
	if h.Vold.Process == nil {
		return errors.New("this node has no volumes")
	}
	if h.Vold.Process() != 0 {
		return nil
	}
	if err := h.Vold.Start(); err != nil {
		return err
	}
	if awaitVold(ctx, h) == 0 {
		return fmt.Errorf("vold has not started: %w", context.Cause(ctx))
	}
	return nil
}

// reachVold for a call that needs it, unless that is over without it and has this result.
func reachVold(ctx context.Context, h *host.Host, entry agent.EntryPoint) (r agent.Result, over bool) {
	switch {
	case !slices.Contains([]agent.EntryPoint{agent.Monitor, agent.Online, agent.Offline, agent.Clean}, entry):
		// Open comes before the node has its lease: a vold that it had started would be taken for one that runs
		// without.
		return agent.Result{}, true
	case entry == agent.Monitor && h.Vold.Process == nil:
		return host.Found(false, false, ""), true
	case entry == agent.Monitor:
		if KeptVold(ctx, h) == 0 {
			return host.Passing(host.Found(false, false, "vold does not run")), true
		}
	case entry != agent.Online && h.Vold.Process == nil:
		return agent.Result{}, true
	default:
		if err := WithVold(ctx, h); err != nil {
			return host.Failed(err), true
		}
	}
	return agent.Result{}, false
}

// voldAgain is the pause before vold is asked again.
const voldAgain = 20 * time.Millisecond

// acrossRestarts repeats a call whose connection has failed, for as long as somebody restarts vold. vold itself waits
// for all other causes that can pass.
func acrossRestarts(h *host.Host, next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, q connect.AnyRequest) (connect.AnyResponse, error) {
		for {
			r, err := next(ctx, q)
			answered := err == nil || connect.IsWireError(err) && connect.CodeOf(err) != connect.CodeUnavailable
			if answered || !host.Rest(ctx, voldAgain) || KeptVold(ctx, h) == 0 {
				return r, err
			}
		}
	}
}

// PlainError words of an answer of vold.
func PlainError(err error) error {
	if e := new(connect.Error); errors.As(err, &e) {
		return errors.New(e.Message())
	}
	return err
}
