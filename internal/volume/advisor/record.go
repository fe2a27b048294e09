package advisor

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"time"
)

const (
	// page is the unit of the log: each batch has a header of one, and each write is padded to whole ones.
	page = 4096
	// A record has at most maxSamples, which cover about keep. None is merged beyond longest.
	maxSamples = 2048
	keep       = 35 * 24 * time.Hour
	longest    = 24 * time.Hour
	// jitter is how far the wall clock may stray from the measured lengths before samples are no neighbours.
	jitter = 2 * time.Second
)

// A Sample is what was written in an interval.
type Sample struct {
	Start  time.Time
	Length time.Duration
	// Writes is 0 where only bytes are known.
	Writes, Bytes int64
	// Logged is what the log takes for them.
	Logged int64
	// Peak is the highest rate of Logged, in bytes a second, among the samples that were merged into this one.
	Peak int64
}

// End of its interval.
func (s Sample) End() time.Time { return s.Start.Add(s.Length) }

func (s Sample) rate() float64 { return float64(s.Logged) / s.Length.Seconds() }

func (s Sample) peak() float64 { return max(s.rate(), float64(s.Peak)) }

// LogCost estimates what the log takes for writes, if each is a batch of its own.
func LogCost(writes, bytes int64) int64 {
	if writes <= 0 {
		return bytes
	}
	if bytes%page != 0 || bytes < writes*page { // else all are taken for whole pages
		bytes = writes * roundUp((bytes+writes-1)/writes, page)
	}
	return bytes + writes*page
}

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }

// whole converts a result that may be too large for an integer.
func whole(f float64) int64 { return int64(min(math.Round(f), 1<<62)) }

// A Record is samples in the order of time, which do not overlap.
type Record []Sample

// Length is the time that was measured.
func (r Record) Length() (d time.Duration) {
	for _, s := range r {
		d += s.Length
	}
	return d
}

// Add the newest sample: D1.
func (r Record) Add(s Sample) Record {
	s.Start, s.Length = time.UnixMilli(s.Start.UnixMilli()), s.Length.Truncate(time.Millisecond)
	if s.Length <= 0 {
		return r
	}
	if len(r) > 0 {
		switch gap := s.Start.Sub(r[len(r)-1].End()); {
		case gap.Abs() <= jitter:
			s.Start = r[len(r)-1].End()
		case gap < 0: // the clock was set back, so it was wrong before
			for i := range r {
				r[i].Start = r[i].Start.Add(gap)
			}
		}
	}
	r = append(r, s)
	for length := r.Length(); length-r[0].Length >= keep; r = slices.Delete(r, 0, 1) {
		length -= r[0].Length
	}
	if len(r) > maxSamples {
		r = r.shorten()
	}
	return r
}

// shorten merges the two neighbours whose difference moves a backlog least. Without neighbours the oldest sample goes.
func (r Record) shorten() Record {
	best, least := 0, math.Inf(1)
	for i := 1; i < len(r); i++ {
		a, b := r[i-1], r[i]
		x, y := a.Length.Seconds(), b.Length.Seconds()
		cost := math.Abs(a.rate()-b.rate()) * x * y / (x + y)
		if cost < least && a.Length+b.Length <= longest && a.End().Equal(b.Start) {
			best, least = i, cost
		}
	}
	if best > 0 {
		a, b := r[best-1], r[best]
		r[best-1] = Sample{Start: a.Start, Length: a.Length + b.Length, Writes: a.Writes + b.Writes,
			Bytes: a.Bytes + b.Bytes, Logged: a.Logged + b.Logged, Peak: whole(max(a.peak(), b.peak()))}
	}
	return slices.Delete(r, best, best+1)
}

// Sum is the load of volumes that share a log or a link. Peaks that may have coincided count as if they had.
func Sum(records ...Record) Record {
	if len(records) == 1 {
		return records[0]
	}
	var edges []time.Time
	for _, s := range slices.Concat(records...) {
		edges = append(edges, s.Start, s.End())
	}
	slices.SortFunc(edges, time.Time.Compare)
	edges = slices.CompactFunc(edges, time.Time.Equal)
	sum := make(Record, len(edges))
	for _, s := range slices.Concat(records...) {
		i, _ := slices.BinarySearchFunc(edges, s.Start, time.Time.Compare)
		for ; edges[i].Before(s.End()); i++ {
			// Differences of rounded totals add up to the whole.
			part := func(n int64) int64 {
				until := func(t time.Time) int64 {
					return whole(float64(n) * float64(t.Sub(s.Start)) / float64(s.Length))
				}
				return until(edges[i+1]) - until(edges[i])
			}
			to := &sum[i]
			*to = Sample{Start: edges[i], Length: edges[i+1].Sub(edges[i]), Writes: to.Writes + part(s.Writes),
				Bytes: to.Bytes + part(s.Bytes), Logged: to.Logged + part(s.Logged), Peak: to.Peak + whole(s.peak())}
		}
	}
	return slices.DeleteFunc(sum, func(s Sample) bool { return s.Length == 0 })
}

const magic = "HFLOAD1\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode a record as docs/formats/statedir.md describes.
func (r Record) Encode() []byte {
	b, at := []byte(magic), int64(0)
	for _, s := range r {
		for _, n := range []int64{s.Start.UnixMilli() - at, s.Length.Milliseconds(), s.Writes, s.Bytes, s.Logged,
			s.Peak} {
			b = binary.AppendVarint(b, n)
		}
		at = s.End().UnixMilli()
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

var errDamaged = errors.New("the record of the write load is damaged, or of a newer version")

// Decode what Encode has made.
func Decode(b []byte) (r Record, _ error) {
	end := len(b) - crc32.Size
	if end < len(magic) || string(b[:len(magic)]) != magic ||
		binary.LittleEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil, errDamaged
	}
	var at int64
	for b = b[len(magic):end]; len(b) > 0; {
		var f [6]int64
		for i := range f {
			n, size := binary.Varint(b)
			if size <= 0 || n < 0 && (i > 0 || len(r) > 0) {
				return nil, errDamaged
			}
			f[i], b = n, b[size:]
		}
		if f[1] == 0 || f[1] > keep.Milliseconds() {
			return nil, errDamaged
		}
		r = append(r, Sample{time.UnixMilli(at + f[0]), time.Duration(f[1]) * time.Millisecond, f[2], f[3], f[4], f[5]})
		at += f[0] + f[1]
	}
	return r, nil
}
