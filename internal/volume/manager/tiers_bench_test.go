package manager

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	skewedMiBs  = 100
	firstMoves  = 75 * time.Second // the first look, and the pause until the next
	fastLatency = 100 * time.Microsecond
	slowLatency = 5 * time.Millisecond
)

// A skewedLoad reads and writes 4 KiB, 70 to 30. All but a share of its requests go to a tenth of the volume.
type skewedLoad struct {
	volume  block.Device
	rand    *rand.Rand
	hot     []int
	cold    float64
	done    int
	running int
	stop    bool
}

// Completed implements [block.Owner].
func (l *skewedLoad) Completed(r *block.Request) {
	if r.Err != nil {
		panic(r.Err)
	}
	if l.done++; l.stop {
		l.running--
		return
	}
	place := l.hot[l.rand.IntN(skewedMiBs/10)]
	if l.rand.Float64() < l.cold {
		place = l.hot[skewedMiBs/10+l.rand.IntN(skewedMiBs*9/10)]
	}
	r.Op, r.Offset = block.Read, int64(place*mib+l.rand.IntN(mib/block.Align)*block.Align)
	if l.rand.IntN(10) < 3 {
		r.Op = block.Write
	}
	l.volume.Submit(r)
}

// skewed runs the load for some time, and returns its requests per second.
func (s *rigSite) skewed(cold float64, depth int, d time.Duration) float64 {
	v, err := s.path.Find(s.config().Volumes[0].Id)
	if err != nil {
		s.t.Fatal(err)
	}
	l := &skewedLoad{volume: v, rand: s.c.rand, hot: rand.New(rand.NewPCG(1, 1)).Perm(skewedMiBs), cold: cold}
	for l.running = 0; l.running < depth; l.running++ {
		l.Completed(&block.Request{Length: block.Align, Data: make([]byte, block.Align), Owner: l})
	}
	s.c.runFor(d, nil)
	done := l.done
	l.stop = true
	s.c.runFor(time.Minute, func() bool { return l.running == 0 })
	return float64(done) / d.Seconds()
}

// BenchmarkTiers compares a mirror on two tiers with one that is all fast. The real manager moves it, on simulated
// disks and in virtual time.
func BenchmarkTiers(b *testing.B) {
	site := func(disks ...string) *rigSite {
		c := newCountry(b)
		c.diskSize = (skewedMiBs + 12) * mib
		s := c.site("east", false, 4)
		for path, latency := range map[string]time.Duration{
			"/d0": slowLatency, "/d1": slowLatency, "/d2": fastLatency, "/d3": fastLatency,
		} {
			s.disks[path].Latency, s.disks[path].Channels = latency, 8
		}
		s.markFast("data03", "data04")
		rules := &v1.VolumeRules{Mirrors: 2, Disks: disks}
		s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: skewedMiBs * mib, Rules: rules})
		s.put("db", 0, skewedMiBs, 1)
		return s
	}
	fast, tiered := site("data03", "data04"), site("data01", "data02")
	measure := func(s *rigSite, cold float64, depth int) float64 {
		s.skewed(cold, depth, time.Second)
		return s.skewed(cold, depth, 20*time.Second/time.Duration(min(depth, 10)))
	}
	allFast := map[int]float64{1: measure(fast, 0.005, 1), 32: measure(fast, 0.005, 32)}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(table, "× all fast (%.0f/s, %.0f/s)\tdepth 1\tbound\tdepth 32\t\n", allFast[1], allFast[32])
	row := func(name string, cold, slow float64) {
		bound := float64(fastLatency) / ((1-slow)*float64(fastLatency) + slow*float64(slowLatency))
		fmt.Fprintf(table, "%s\t%.2f\t%.2f\t%.2f\t\n", name,
			measure(tiered, cold, 1)/allFast[1], bound, measure(tiered, cold, 32)/allFast[32])
	}
	row("no policy", 0.005, 1)
	tiered.do(&v1.SetTierPolicyRequest{
		Volume: "data/db", FastLimit: new(int64(skewedMiBs / 10 * mib)), HalfLife: durationpb.New(time.Minute),
	})
	tiered.skewed(0.005, 1, firstMoves+20*time.Second)
	for _, cold := range []float64{0, 0.002, 0.005, 0.01, 0.05} {
		row(fmt.Sprintf("%.1f %% hot", 100*(1-cold)), cold, cold)
	}
	if err := table.Flush(); err != nil {
		b.Fatal(err)
	}
}
