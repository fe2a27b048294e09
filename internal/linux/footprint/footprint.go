// Package footprint tells what this process takes of its machine, so that metrics show a leak.
package footprint

import (
	"context"
	"runtime"
	"runtime/metrics"

	"connectrpc.com/connect"
	"github.com/prometheus/procfs"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Service implements apiserver.FootprintServiceHandler.
type Service struct{}

// Get measures this process.
func (Service) Get(context.Context, *connect.Request[v1.GetFootprintRequest]) (*connect.Response[v1.Footprint], error) {
	self, err := procfs.Self()
	if err != nil {
		return nil, err
	}
	f, err := Of(self.PID)
	if err != nil {
		return nil, err
	}
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	f.Goroutines = int64(runtime.NumGoroutine())
	f.HeapBytes = int64(heap[0].Value.Uint64())
	return connect.NewResponse(f), nil
}

// Of returns what the kernel knows of a process: all but its goroutines and its heap.
func Of(pid int) (*v1.Footprint, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil, err
	}
	stat, err := p.Stat()
	if err != nil {
		return nil, err
	}
	files, err := p.FileDescriptorsLen()
	if err != nil {
		return nil, err
	}
	return &v1.Footprint{
		Threads: int64(stat.NumThreads), OpenFiles: int64(files), ResidentBytes: int64(stat.ResidentMemory()),
	}, nil
}
