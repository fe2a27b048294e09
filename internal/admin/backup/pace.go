package backup

import (
	"context"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

const (
	// Volumes are busy if they have had more than busyWrites within lookEvery.
	busyWrites = 10
	lookEvery  = 250 * time.Millisecond
	// A backup of busy volumes reads one pacedPiece at a time, and then rests for restFactor times as long.
	pacedPiece = 256 << 10
	restFactor = 15
	// longestRest lets a backup end also on a disk that is always overloaded.
	longestRest = 12 * time.Millisecond
)

// A pace lets the users of volumes go first. iod's priorities can't: to it, a snapshot's reads are those of the source.
type pace struct {
	isBusy atomic.Bool
	// turn is held for a read and its rest.
	turn sync.Mutex
}

// follow the writes to some volumes until ctx ends. An iod that does not answer changes nothing.
func (p *pace) follow(ctx context.Context, runDir string, volumes []*v1.VolumeInfo) {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(runDir, "iod.sock"))
	}}
	defer transport.CloseIdleConnections()
	iod := iodpb.NewIodServiceClient(&http.Client{Transport: transport}, "http://iod")
	for before := int64(-1); ctx.Err() == nil; _ = retry.Sleep(ctx, lookEvery) {
		if state, err := iod.State(ctx, connect.NewRequest(&iodpb.StateRequest{})); err == nil {
			now := writesTo(state.Msg, volumes)
			p.isBusy.Store(before >= 0 && now-before > busyWrites)
			before = now
		}
	}
}

func writesTo(state *iodpb.StateResponse, volumes []*v1.VolumeInfo) (count int64) {
	for _, live := range state.GetVolumes() {
		id := hex.EncodeToString(live.GetTable().GetVolume())
		if slices.ContainsFunc(volumes, func(v *v1.VolumeInfo) bool { return v.GetId() == id }) {
			count += live.GetCounters().GetWrites()
		}
	}
	return count
}

// A pacedReader reads a snapshot of those volumes.
type pacedReader struct {
	*pace
	data io.ReaderAt
}

func (r pacedReader) ReadAt(b []byte, at int64) (done int, _ error) {
	if !r.isBusy.Load() {
		return r.data.ReadAt(b, at)
	}
	r.turn.Lock()
	defer r.turn.Unlock()
	for piece := range slices.Chunk(b, pacedPiece) {
		began := time.Now()
		n, err := r.data.ReadAt(piece, at+int64(done))
		if done += n; err != nil {
			return done, err
		}
		// An increment's short reads get a short rest.
		time.Sleep(min(restFactor*time.Since(began), longestRest*time.Duration(n)/pacedPiece))
	}
	return done, nil
}
