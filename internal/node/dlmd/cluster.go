//go:build linux

package dlmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
)

const (
	// callLimit is for one proposal. vold waits out passing causes until a second before it.
	callLimit = 10 * time.Second
	// again is the pause before a daemon of this node is asked again.
	again = 50 * time.Millisecond
)

// proposer carries the core's proposals to clusterd.
type proposer struct {
	ctx     context.Context
	cluster apiclient.LockspaceService
	groups  apiclient.DiskGroupService
	volumes apiclient.VolumeService
	// underWay has the proposals that a goroutine carries.
	underWay sync.Map
}

func newProposer(ctx context.Context, runDir string) *proposer {
	vold := local(runDir, "vold.sock")
	return &proposer{
		ctx: ctx, cluster: apiclient.NewLockspaceService(local(runDir, "api.sock"), "http://clusterd"),
		groups:  apiclient.NewDiskGroupService(vold, "http://vold", audit.AsAgent),
		volumes: apiclient.NewVolumeService(vold, "http://vold", audit.AsAgent),
	}
}

func local(runDir, socket string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(runDir, socket))
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// watch follows the record. While clusterd is away, its last word holds.
func (d *daemon) watch(ctx context.Context) {
	for ; ctx.Err() == nil; _ = retry.Sleep(ctx, again) {
		stream, err := d.cluster.Watch(ctx, &v1.WatchLockspacesRequest{})
		if err != nil {
			continue
		}
		for stream.Receive() {
			if record := stream.Msg().GetLockspaces(); record.GetRevision() >= d.Revision {
				d.steps <- func() {
					d.core.SetRecord(record)
					d.setPeers(d.core.Peers())
					d.former.setCallers(record, d.name)
					d.tendFormerPort()
				}
			}
		}
		_ = stream.Close()
	}
}

// Propose implements lockspace.Machine.
func (p *proposer) Propose(change *v1.ChangeLockspaceRequest) {
	p.carry(change, func(context.Context) error { return nil })
}

// ProposeIfRefused implements lockspace.Machine.
func (p *proposer) ProposeIfRefused(device, node string, change *v1.ChangeLockspaceRequest) {
	volume, _ := clusterfs.VolumeOf(device) // the agent has checked it
	p.carry(change, func(ctx context.Context) error { return p.awaitRefusal(ctx, volume, node) })
}

// carry proposes a change once its condition holds, unless the same change is under way.
func (p *proposer) carry(change *v1.ChangeLockspaceRequest, await func(context.Context) error) {
	key := fmt.Sprint(change.GetKind(), change.GetMember(), change.GetRound())
	if _, busy := p.underWay.LoadOrStore(key, true); busy {
		return
	}
	go func() {
		defer p.underWay.Delete(key)
		ctx, cancel := context.WithTimeout(p.ctx, callLimit)
		defer cancel()
		err := await(ctx)
		if err == nil {
			_, err = p.cluster.Change(ctx, change)
		}
		if err != nil {
			slog.Info("a proposal has not passed", "kind", change.GetKind(), "member", change.GetMember(), "error", err)
		}
		_ = retry.Sleep(p.ctx, again) // the record shows the change in a moment
	}()
}

// awaitRefusal returns when a volume takes no write of a node. The disk group's record changes before its master's
// data path does. An attachment that this node repeats returns only after that has followed.
func (p *proposer) awaitRefusal(ctx context.Context, volume, node string) error {
	for {
		cluster, err := p.groups.ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
		if err != nil {
			return err
		}
		users := usersOf(cluster, volume)
		if !slices.Contains(users, cluster.GetNode()) {
			return errors.New("this node has not attached " + volume)
		}
		if !slices.Contains(users, node) {
			break
		}
		if retry.Sleep(ctx, again) != nil {
			return fmt.Errorf("%s is still a user of %s", node, volume)
		}
	}
	attach := &v1.AttachVolumeRequest{Volume: volume, Here: true, Shared: true}
	_, err := p.volumes.Attach(ctx, attach)
	return err
}

func usersOf(cluster *v1.ShowVolumeClusterResponse, volume string) (nodes []string) {
	for _, g := range cluster.GetGroups() {
		for _, v := range g.GetVolumes() {
			if g.GetName()+"/"+v.GetName() != volume {
				continue
			}
			for _, u := range v.GetUsers() {
				nodes = append(nodes, u.GetNode())
			}
		}
	}
	return nodes
}
