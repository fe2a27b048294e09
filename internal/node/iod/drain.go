//go:build linux

package iod

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// Drain the iod that runs, so that no block device gets an error when this program replaces it. Only an iod of an
// earlier release on an old kernel needs that. After an error it serves as before. Otherwise requests wait for the next
// iod, or for [attach.ReleaseAll].
func Drain(ctx context.Context, runDir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// A successor of the earlier release would never release the requests.
	if err := supervise.CheckSuccessor(filepath.Join(runDir, keeper.IodLockName), self); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stopPatience)
	defer cancel()
	held, err := attach.DrainPredecessor(ctx, runDir)
	if err == nil && len(held.Volumes) > 0 {
		err = awaitAnswered(ctx, runDir, held.Volumes)
	}
	if err != nil {
		return errors.Join(err, held.Release())
	}
	return nil
}

// TryDrain says whether [Drain] works. It leaves no request held back, also if this process is killed.
func TryDrain(ctx context.Context, runDir string) error {
	release, err := attach.ReleaseAtExit(runDir)
	if err != nil {
		return err
	}
	return errors.Join(Drain(ctx, runDir), release())
}

// awaitAnswered returns when each of some volumes has been without a request. One that waits for a disk would end with
// the process.
func awaitAnswered(ctx context.Context, runDir string, volumes [][]byte) error {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(runDir, Socket))
	}}
	defer transport.CloseIdleConnections()
	client := iodpb.NewIodServiceClient(&http.Client{Transport: transport}, "http://localhost")
	why := errors.New("iod does not answer")
	for ; ; time.Sleep(10 * time.Millisecond) {
		state, err := client.State(ctx, connect.NewRequest(&iodpb.StateRequest{}))
		if ctx.Err() != nil {
			return why
		}
		if err != nil {
			return err
		}
		var busy [][]byte
		for _, v := range state.Msg.Volumes {
			id := v.GetTable().GetVolume()
			awaited := slices.ContainsFunc(volumes, func(other []byte) bool { return bytes.Equal(other, id) })
			if awaited && v.Counters.GetInFlight() > 0 {
				busy = append(busy, id)
				why = fmt.Errorf("requests of volume %s do not end", v.Table.Name)
			}
		}
		if volumes = busy; len(busy) == 0 {
			return nil
		}
	}
}
