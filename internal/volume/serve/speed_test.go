package serve

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// flood sends the same bytes again and again.
type flood struct {
	stream Stream
	data   [][]byte
}

func (f *flood) Received(int, error) {}
func (f *flood) Closed()             {}

func (f *flood) Sent(err error) {
	for err == nil && f.stream.Send(slices.Clone(f.data)) {
	}
}

// sendRate of one connection in MiB/s, from a loop that may use so many processors. The other side does not decrypt.
func sendRate(b *testing.B, processors int) float64 {
	const mib = 512
	defer func(before int) { ring.Processors = before }(ring.Processors)
	ring.Processors = processors
	loop := must(ring.Start(ring.Options{Memory: 2 << 20}))
	defer loop.Close()
	near, far := connectTLS(b)
	f := &flood{data: [][]byte{make([]byte, 1<<20)}}
	socket := must(Detach(near))
	began := time.Now()
	must(0, loop.Do(func() {
		f.stream = Secure(loop, socket, near, f)
		f.Sent(nil)
	}))
	buffer := make([]byte, 1<<20)
	for range mib {
		must(io.ReadFull(far.NetConn(), buffer))
	}
	took := time.Since(began)
	far.NetConn().Close()
	must(0, loop.Call(f.stream.Close))
	return mib / took.Seconds()
}

// BenchmarkWorkers compares one connection whose loop has workers with one whose loop encrypts by itself.
func BenchmarkWorkers(b *testing.B) {
	var ratios, rates []float64
	for b.Loop() {
		rates = append(rates, sendRate(b, 1))
		ratios = append(ratios, sendRate(b, ring.Processors)/rates[len(rates)-1])
	}
	b.ReportMetric(slices.Sorted(slices.Values(ratios))[len(ratios)/2], "×no-workers")
	b.ReportMetric(slices.Sorted(slices.Values(rates))[len(rates)/2], "no-workers-MiB/s")
}
