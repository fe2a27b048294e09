package advisor

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"
)

const (
	// framing is what TCP, TLS and frames add on the wire.
	framing = 1.05
	// headroom above the average lets a backlog drain.
	headroom = 1.2
	// A log has a header and a change map of up to beside bytes, and a circle of at least leastCircle.
	beside      = 512<<10 + 4<<20
	leastCircle = 4 << 20
)

// Never is the time of what does not end.
const Never = time.Duration(math.MaxInt64)

// A Question about a load. Bandwidths are bytes a second on the wire.
type Question struct {
	// Outage of the link or the Secondary that the log must bridge.
	Outage time.Duration
	// Lag and Loss are how far a connected Secondary may be behind, in time and in bytes of the log. 0: any.
	Lag  time.Duration
	Loss int64
	// Bandwidth and LogSize are what there is. 0: what is needed.
	Bandwidth, LogSize int64
	// Growth multiplies the load, Compression divides what goes over the wire. 0: 1.
	Growth, Compression float64
	// Size of the data, for the time of the first copy.
	Size int64
}

// Advice answers a [Question].
type Advice struct {
	// Rates at which the log fills, in bytes a second.
	Average, P95, P99, Peak int64
	// Needed bandwidths: to keep up at all, to stay within Lag and Loss, and for flushes never to queue.
	Least, Asynchronous, Synchronous int64
	// Bandwidth that all below assumes, and the bytes of the log that it carries in a second.
	Bandwidth, Carries int64
	// The worst backlog of a connected Secondary, the time to send it, and when it occurs.
	Loss  int64
	Lag   time.Duration
	Worst time.Time
	// OutageBytes are written during the worst outage. Drain is how long the Secondary then needs to catch up.
	OutageBytes int64
	Drain       time.Duration
	// LogSize holds that outage and the worst backlog.
	LogSize int64
	// Bridges is the outage that the question's log holds, if it names one.
	Bridges   time.Duration
	FirstCopy time.Duration
	// Rate and Backlog are for plots.
	Rate, Backlog Curve
}

// load is a record without its gaps (D2). Bytes and seconds are added up to the beginning of each sample, and the end.
type load struct{ bytes, seconds []float64 }

func (l load) samples() int     { return len(l.bytes) - 1 }
func (l load) length() float64  { return l.seconds[l.samples()] }
func (l load) total() float64   { return l.bytes[l.samples()] }
func (l load) average() float64 { return l.total() / l.length() }

// until returns the bytes that are written before a time, which may lie in any repetition of the load: D3.
func (l load) until(t float64) float64 {
	laps := math.Floor(t / l.length())
	t -= laps * l.length()
	i := min(max(sort.SearchFloat64s(l.seconds, t), 1), l.samples())
	part := (t - l.seconds[i-1]) / (l.seconds[i] - l.seconds[i-1])
	return laps*l.total() + l.bytes[i-1] + part*(l.bytes[i]-l.bytes[i-1])
}

// busiest window of a length. It begins or ends where a sample does.
func (l load) busiest(length float64) (bytes, end float64) {
	for _, t := range l.seconds {
		for _, e := range []float64{t, t + length} {
			if n := l.until(e) - l.until(e-length); n > bytes {
				bytes, end = n, e
			}
		}
	}
	return bytes, end
}

// backlog at the beginning of each sample and at the end, if a link carries so many bytes a second. A link that keeps
// up begins with what the lap before has left.
func (l load) backlog(carries float64) []float64 {
	level := make([]float64, len(l.bytes))
	lap := func() {
		for i := 1; i < len(level); i++ {
			level[i] = max(0, level[i-1]+l.bytes[i]-l.bytes[i-1]-carries*(l.seconds[i]-l.seconds[i-1]))
		}
	}
	if lap(); carries >= l.average() {
		level[0] = level[l.samples()]
		lap()
	}
	return level
}

// drain returns the seconds until a backlog that stands at a time is gone.
func (l load) drain(backlog, from, carries float64) float64 {
	if backlog == 0 {
		return 0
	}
	gain := carries*l.length() - l.total()
	if gain <= 0 {
		return math.Inf(1)
	}
	// Each lap repeats the one before, lower by the gain. It ends in the first whose lowest point reaches zero.
	from = math.Mod(from, l.length())
	times := []float64{from}
	for _, t := range l.seconds[1:] {
		if t <= from {
			t += l.length()
		}
		times = append(times, t)
	}
	times = append(times, from+l.length())
	slices.Sort(times)
	left := make([]float64, len(times))
	for i, t := range times {
		left[i] = backlog + l.until(t) - l.until(from) - carries*(t-from)
	}
	laps := max(0, math.Ceil(slices.Min(left)/gain))
	for i := 1; i < len(times); i++ {
		if a, b := left[i-1]-laps*gain, left[i]-laps*gain; b <= 0 && a > b {
			return laps*l.length() + times[i-1] + (times[i]-times[i-1])*a/(a-b) - from
		}
	}
	return (laps + 1) * l.length() // it has missed zero by a rounding error
}

// least value between low and high that is enough, if all higher ones are.
func least(low, high float64, enough func(float64) bool) float64 {
	if enough(low) {
		return low
	}
	for range 50 {
		if middle := (low + high) / 2; enough(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return high
}

func duration(seconds float64) time.Duration {
	if !(seconds < Never.Seconds()/2) {
		return Never
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
}

// Advise on a record that has at least one sample.
func Advise(r Record, q Question) Advice {
	growth, wire := cmp.Or(q.Growth, 1), framing/cmp.Or(q.Compression, 1)
	l, peak := load{[]float64{0}, []float64{0}}, 0.0
	for _, s := range r {
		l = load{append(l.bytes, l.total()+growth*float64(s.Logged)), append(l.seconds, l.length()+s.Length.Seconds())}
		peak = max(peak, growth*s.peak())
	}
	needed := least(headroom*l.average(), max(peak, headroom*l.average()), func(carries float64) bool {
		worst := slices.Max(l.backlog(carries))
		return (q.Lag == 0 || worst <= carries*q.Lag.Seconds()) && (q.Loss == 0 || worst <= float64(q.Loss))
	})
	a := Advice{
		Average: whole(l.average()), Peak: whole(peak),
		P95: whole(growth * r.percentile(0.95)), P99: whole(growth * r.percentile(0.99)),
		Least: whole(l.average() * wire), Asynchronous: whole(needed * wire),
		Synchronous: whole(max(peak, needed) * wire),
	}
	carries := needed
	if a.Bandwidth = cmp.Or(q.Bandwidth, a.Asynchronous); q.Bandwidth > 0 {
		carries = float64(q.Bandwidth) / wire
	}
	level := l.backlog(carries)
	worst := slices.Max(level)
	a.Carries, a.Loss = whole(carries), whole(worst)
	if a.Loss > 0 {
		a.Lag, a.Worst = duration(worst/carries), r[(slices.Index(level, worst)+len(r)-1)%len(r)].End()
	}
	outage, end := l.busiest(q.Outage.Seconds())
	a.OutageBytes, a.Drain = whole(outage), duration(l.drain(outage, end, carries))
	a.LogSize = roundUp(max(whole(outage+worst), leastCircle)+beside, 1<<20)
	if room := float64(q.LogSize-beside) - worst; q.LogSize > 0 && l.total() == 0 {
		a.Bridges = Never
	} else if room > 0 {
		a.Bridges = duration(least(0, room/l.average()+l.length(), func(d float64) bool {
			n, _ := l.busiest(d)
			return n >= room
		}))
	}
	if q.Size > 0 {
		a.FirstCopy = duration(float64(q.Size) / max(0, carries-l.average()))
	}
	for i, s := range r {
		rate := growth * s.rate()
		a.Rate = append(a.Rate, Segment{s.Start, s.End(), rate, rate})
		a.Backlog = append(a.Backlog, Segment{s.Start, s.End(), level[i], level[i+1]})
	}
	return a
}

// percentile returns the rate that is not exceeded in this part of the time.
func (r Record) percentile(part float64) float64 {
	sorted := slices.SortedFunc(slices.Values(r), func(a, b Sample) int { return cmp.Compare(a.rate(), b.rate()) })
	left := part * r.Length().Seconds()
	for _, s := range sorted {
		if left -= s.Length.Seconds(); left <= 0 {
			return s.rate()
		}
	}
	return sorted[len(r)-1].rate()
}
