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
	stat, err := self.Stat()
	if err != nil {
		return nil, err
	}
	files, err := self.FileDescriptorsLen()
	if err != nil {
		return nil, err
	}
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	return connect.NewResponse(&v1.Footprint{
		Goroutines: int64(runtime.NumGoroutine()), Threads: int64(stat.NumThreads), OpenFiles: int64(files),
		ResidentBytes: int64(stat.ResidentMemory()), HeapBytes: int64(heap[0].Value.Uint64()),
	}), nil
}
