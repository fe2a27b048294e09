package layout

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// fastRegions of a volume fill its policy's limit. That bounds its subdisks, whatever its size.
const fastRegions = 256

// Heat of a volume, as iod counts it. The zero value: the volume is not served.
type Heat struct {
	// Accesses has a weighted count for each Region bytes.
	Region   int64
	Accesses []float32
	// Watched is the time since the counting began. Span is that time, weighted like the accesses.
	Watched, Span time.Duration
}

// A Region is what changes its tier as one: the same range of all columns of all copies.
type Region struct {
	Offset, Length int64
	// Fast bytes have a copy on the fast tier. AllFast: nothing of it lies on the slow one.
	Fast    int64
	AllFast bool
	// Rate is its accesses per second lately.
	Rate float64

	of *VolumeHeat
}

func (r *Region) accesses() float64 { return r.Rate * r.of.Span.Seconds() }
func (r *Region) density() float64  { return r.Rate / float64(r.Length) }

// A VolumeHeat is a volume in regions.
type VolumeHeat struct {
	Volume *recordpb.Volume
	Heat
	Regions []Region
	// Fast is the sum over its regions.
	Fast int64

	// plexes that move. A broken-off mirror stays where it is.
	plexes []*plexLanes
	// rows is the length of a region in each of the columns.
	rows, columns int64
	// movable: nothing else is going on. rises and sinks: all copies have disks on the other tier.
	movable, rises, sinks bool
}

// RegionLength in bytes. The last region may be shorter.
func (v *VolumeHeat) RegionLength() int64 { return v.rows * v.columns }

func (s *space) volumeHeat(g *recordpb.Group, record *recordpb.Volume, h Heat, limit int64) *VolumeHeat {
	v := &VolumeHeat{Volume: record, Heat: h, plexes: s.lanesOf(record)}
	var parts [][]*plexLanes
	for _, x := range v.plexes {
		if x == x.mirrors[0] {
			lent := func(x *plexLanes) bool { return Lent(g, record, x.record) }
			parts = append(parts, slices.DeleteFunc(slices.Clone(x.mirrors), lent))
			v.columns += int64(len(x.columns))
		}
	}
	v.plexes = slices.Concat(parts...)
	v.rows = max(Unit, int64(record.Plexes[0].StripeUnit), int64(below(record)[0].Plexes[0].StripeUnit))
	least := max(h.Region, record.Length>>14, min(limit, record.Length)/max(fastRegions/v.columns, 16))
	for v.RegionLength() < least {
		v.rows *= 2
	}
	v.Regions = make([]Region, 0, record.Length/v.RegionLength()+1)
	for at := int64(0); at < record.Length; at += v.RegionLength() {
		length := min(v.RegionLength(), record.Length-at)
		v.Regions = append(v.Regions, Region{Offset: at, Length: length, AllFast: true, of: v})
	}
	for _, mirrors := range parts {
		v.addTiers(mirrors)
	}
	for i := range v.Regions {
		r := &v.Regions[i]
		r.Fast = min(r.Fast, r.Length) // a stripe may have slack
		v.Fast += r.Fast
	}
	v.addRates()
	return v
}

// addTiers of one part to the regions. The copy counts that has most on the fast tier.
func (v *VolumeHeat) addTiers(mirrors []*plexLanes) {
	most := make([]int64, len(v.Regions))
	for _, x := range mirrors {
		fast := make([]int64, len(v.Regions))
		for _, l := range x.columns {
			for _, y := range l.segments {
				overlaps(y.at, y.end(), v.rows, len(v.Regions), func(i int, n int64) {
					if isFast(y.disk.record) {
						fast[i] += n
						most[i] = max(most[i], fast[i])
					} else {
						v.Regions[i].AllFast = false
					}
				})
			}
		}
	}
	for i, n := range most {
		v.Regions[i].Fast += n
	}
}

// addRates shares iod's counts out. Its regions are no longer than these, but three columns cut through them.
func (v *VolumeHeat) addRates() {
	for i, accesses := range v.Accesses {
		if accesses == 0 || v.Span <= 0 {
			continue
		}
		from, to := int64(i)*v.Region, min(int64(i+1)*v.Region, v.Volume.Length)
		overlaps(from, to, v.RegionLength(), len(v.Regions), func(i int, n int64) {
			v.Regions[i].Rate += float64(accesses) / v.Span.Seconds() * float64(n) / float64(to-from)
		})
	}
}

// overlaps visits those of count units that a range touches, with the bytes that it has there.
func overlaps(from, to, unit int64, count int, visit func(i int, bytes int64)) {
	for i := from / unit; i*unit < to && i < int64(count) && from < to; i++ {
		visit(int(i), min(to, (i+1)*unit)-max(from, i*unit))
	}
}

// rowsOf a range of the volume that begins and ends with regions.
func (v *VolumeHeat) rowsOf(offset, length int64) (from, to int64) {
	return offset / v.columns, roundUp(offset+length, v.RegionLength()) / v.columns
}
