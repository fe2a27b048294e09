//go:build linux

package fsd

import (
	"context"
	"net/http"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// record follows what the cluster's log says of a file system. While clusterd is away, the last word holds.
type record struct {
	cluster apiclient.ClusterFSService
	order   mountdir.Order

	mu   sync.Mutex
	last *v1.WatchMountedFSResponse
	// changed is closed when last changes.
	changed chan struct{}
	// lastServer is the session whose server has started last; 0: none is known.
	lastServer uint64
}

func watchRecord(ctx context.Context, client *http.Client, order mountdir.Order) *record {
	r := &record{
		cluster: apiclient.NewClusterFSService(client, "http://clusterd"), order: order, changed: make(chan struct{}),
	}
	go func() {
		for ok := true; ok; ok = pause(ctx, 20*time.Millisecond) {
			stream, err := r.cluster.Watch(ctx, &v1.WatchMountedFSRequest{Volume: order.Volume})
			if err != nil {
				continue
			}
			for stream.Receive() {
				r.set(stream.Msg())
			}
			_ = stream.Close()
		}
	}()
	return r
}

// set ignores the old states through which a restarted clusterd passes.
func (r *record) set(now *v1.WatchMountedFSResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.GetLastNumber() < max(r.order.Session, r.last.GetLastNumber()) {
		return
	}
	r.last = now
	if now.GetMounted().GetNumber() != 0 {
		r.lastServer = now.GetMounted().GetServer()
	}
	close(r.changed)
	r.changed = make(chan struct{})
}

// await returns the first record for which a condition holds; nil if ctx ends first.
func (r *record) await(ctx context.Context, holds func(*v1.WatchMountedFSResponse) bool) *v1.WatchMountedFSResponse {
	for {
		r.mu.Lock()
		last, changed := r.last, r.changed
		r.mu.Unlock()
		if last != nil && holds(last) {
			return last
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// current returns the last record; nil if there is none yet.
func (r *record) current() *v1.MountedFS {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last.GetMounted()
}

// mayHaveCrashed says whether the last server may have left XFS's log to be replayed. A wrong guess only costs time.
func (r *record) mayHaveCrashed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	session := state.SessionByID(r.last.GetMounted(), r.lastServer)
	return session == nil || session.GetFailed()
}

// change asks the cluster for a change in the name of this node's session, until it has an answer.
func (r *record) change(ctx context.Context, q *v1.ChangeMountedFSRequest) (*v1.MountedFS, error) {
	q.Volume, q.Session = r.order.Volume, r.order.Session
	for {
		answer, err := r.cluster.Change(ctx, q)
		if err == nil {
			return answer.GetMounted(), nil
		}
		if r.current().GetServer() != q.Session || !pause(ctx, 20*time.Millisecond) {
			return nil, err
		}
	}
}
