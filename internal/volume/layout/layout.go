package layout

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// The classes of refusals.
var (
	// ErrNoSpace: the disks that the rules allow have too little room.
	ErrNoSpace = errors.New("not enough space")
	// errFewDisks is an ErrNoSpace that no amount of free room would end.
	errFewDisks error = fewDisks{}
	// ErrInvalid: the wish contradicts itself or the records.
	ErrInvalid = errors.New("not possible")
)

// Layouts that [recordpb.Rules] may name.
const (
	Concat       = "concat"
	Stripe       = "stripe"
	Mirror       = "mirror"
	MirrorStripe = "mirror-stripe"
	StripeMirror = "stripe-mirror"
)

// Layouts in the order in which help lists them.
var Layouts = []string{Concat, Stripe, Mirror, MirrorStripe, StripeMirror}

// The bounds are generous, but every loop over them ends soon.
const (
	MaxMirrors = 8
	MaxColumns = 64
	// MaxLength of a volume, bytes: 4 PiB, as many regions of 1 GiB as maps can have.
	MaxLength         = 1 << 52
	defaultStripeUnit = 256 << 10
	maxStripeUnit     = 16 << 20
)

// A Spec is a wish for a new volume. Zero values are defaults.
type Spec struct {
	Name   string
	Length int64 // bytes, rounded up to what the layout can hold
	Rules  *recordpb.Rules
	// Without checksums a silently damaged block is not found.
	NoChecksums bool
	ReadPolicy  string
	Comment     string
	Tags        map[string]string
}

// Complete returns the rules with all defaults filled in, or what is wrong with them.
func Complete(r *recordpb.Rules) (*recordpb.Rules, error) {
	r = proto.CloneOf(r)
	if r == nil {
		r = &recordpb.Rules{}
	}
	if r.Layout == "" {
		switch {
		case r.Mirrors > 1 && r.Columns > 1:
			r.Layout = StripeMirror
		case r.Mirrors > 1:
			r.Layout = Mirror
		case r.Columns > 1:
			r.Layout = Stripe
		default:
			r.Layout = Concat
		}
	}
	if !slices.Contains(Layouts, r.Layout) {
		return nil, fmt.Errorf("%w: layout %q; there are %s", ErrInvalid, r.Layout, strings.Join(Layouts, ", "))
	}
	striped, mirrored := strings.Contains(r.Layout, Stripe), strings.Contains(r.Layout, Mirror)
	if striped && r.Columns == 0 {
		r.Columns = 2
	}
	if mirrored && r.Mirrors == 0 {
		r.Mirrors = 2
	}
	if striped && r.StripeUnit == 0 {
		r.StripeUnit = defaultStripeUnit
	}
	switch {
	case !striped && r.Columns > 1, !striped && r.StripeUnit != 0:
		return nil, fmt.Errorf("%w: layout %s has no columns; stripe, mirror-stripe and stripe-mirror have", ErrInvalid, r.Layout)
	case !mirrored && r.Mirrors > 1:
		return nil, fmt.Errorf("%w: layout %s has one copy; mirror, mirror-stripe and stripe-mirror have more", ErrInvalid, r.Layout)
	case striped && (r.Columns < 2 || r.Columns > MaxColumns):
		return nil, fmt.Errorf("%w: %d columns; a stripe has 2 to %d", ErrInvalid, r.Columns, MaxColumns)
	case mirrored && (r.Mirrors < 2 || r.Mirrors > MaxMirrors):
		return nil, fmt.Errorf("%w: %d mirrors; a mirrored volume has 2 to %d copies", ErrInvalid, r.Mirrors, MaxMirrors)
	case striped && (r.StripeUnit&(r.StripeUnit-1) != 0 || r.StripeUnit < 4096 || r.StripeUnit > maxStripeUnit):
		return nil, fmt.Errorf("%w: stripe unit of %d bytes; use a power of two from 4 KiB to 16 MiB", ErrInvalid,
			r.StripeUnit)
	}
	r.Columns, r.Mirrors = max(r.Columns, 1), max(r.Mirrors, 1)
	return r, nil
}

// allowed disks: those that the rules name or do not exclude. Reserved, spare and
// failing ones only if named.
func (s *space) allowed(g *recordpb.Group, rules []string) ([]*disk, error) {
	var only, not []string
	for _, r := range rules {
		name, excluded := strings.CutPrefix(r, "!")
		if !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return d.Name == name || slices.Contains(d.Domains, name) }) {
			return nil, fmt.Errorf("%w: %q is neither a disk of group %s nor a domain of its disks", ErrInvalid, name,
				g.Name)
		}
		if excluded {
			not = append(not, name)
		} else {
			only = append(only, name)
		}
	}
	var out []*disk
	for _, d := range s.disks {
		in := func(names []string) bool {
			return slices.ContainsFunc(names, func(n string) bool { return n == d.record.Name || slices.Contains(d.record.Domains, n) })
		}
		r := d.record
		switch {
		case r.Removed || r.Leaving || in(not):
		case in(only), len(only) == 0 && !r.Reserve && !r.Spare && !r.Failing:
			out = append(out, d)
		}
	}
	return out, nil
}

// known are the kinds of domains that no two copies share, unless the rules name others: whoever has as many hosts or sites as copies
// wants to survive the loss of one.
func known(disks []*disk, copies int) (apart []string) {
	for _, kind := range []string{"host", "site"} {
		domains := map[string]bool{}
		for _, d := range disks {
			for _, domain := range d.record.Domains {
				if k, _, _ := strings.Cut(domain, "="); k == kind {
					domains[domain] = true
				}
			}
		}
		if copies > 1 && len(domains) >= copies {
			apart = append(apart, kind)
		}
	}
	return apart
}

// plan is a volume's geometry.
type plan struct {
	rules  *recordpb.Rules
	sums   bool
	column int64 // bytes of one column
}

func newPlan(rules *recordpb.Rules, sums bool, length int64) (plan, error) {
	if length <= 0 || length > MaxLength {
		return plan{}, fmt.Errorf("%w: a length of %d bytes", ErrInvalid, length)
	}
	columns := int64(rules.Columns)
	unit := max(Unit, int64(rules.StripeUnit))
	return plan{rules: rules, sums: sums, column: roundUp((length+columns-1)/columns, unit)}, nil
}

func (p plan) length() int64 { return p.column * int64(p.rules.Columns) }

// layered: each column is a mirrored volume of its own.
func (p plan) layered() bool { return p.rules.Layout == StripeMirror }

// logged: something has to know after a crash what was being written.
func (p plan) logged() bool { return p.sums || p.rules.Mirrors > 1 }

// need of one plex of one part: of the whole volume, or of one column of a layered one.
func (p plan) need() need {
	n, length := need{columns: int(p.rules.Columns), length: p.column}, p.length()
	if p.layered() {
		n.columns, length = 1, p.column
	}
	if p.logged() {
		n.maps = mapLength(length, region(length))
	}
	if p.sums {
		n.sums = sumsLength(length)
	}
	return n
}

func mapLength(length int64, region uint32) int64 {
	return roundUp(target.MapLength(length, region), Unit)
}

func sumsLength(length int64) int64 { return roundUp(target.SumsLength(length), Unit) }

// region that one bit of the maps stands for: 1 MiB, more where a volume would have more than 1 Mi of them.
func region(length int64) uint32 {
	r := int64(1 << 20)
	for length/r > 1<<20 && r < 1<<30 {
		r *= 2
	}
	return uint32(r)
}

// Create returns the records of a new volume. newID makes identities.
func Create(g *recordpb.Group, spec Spec, newID func() []byte) (*recordpb.Volume, error) {
	return sparing(g, func(s *space) (*recordpb.Volume, error) { return s.create(g, spec, newID) })
}

func (s *space) create(g *recordpb.Group, spec Spec, newID func() []byte) (*recordpb.Volume, error) {
	if err := CheckName("volume", spec.Name); err != nil {
		return nil, err
	}
	if Find(g, spec.Name) != nil {
		return nil, fmt.Errorf("%w: group %s has a volume %s already", ErrInvalid, g.Name, spec.Name)
	}
	rules, err := Complete(spec.Rules)
	if err != nil {
		return nil, err
	}
	p, err := newPlan(rules, !spec.NoChecksums, spec.Length)
	if err != nil {
		return nil, err
	}
	disks, err := s.eligible(g, rules.Disks)
	if err != nil {
		return nil, err
	}
	if len(rules.Apart) == 0 {
		rules.Apart = known(disks, int(rules.Mirrors))
	}
	v := &recordpb.Volume{Name: spec.Name, Id: newID(), ReadPolicy: spec.ReadPolicy, Comment: spec.Comment, Tags: spec.Tags, Rules: rules}
	parts := []*recordpb.Volume{v}
	if p.layered() {
		top := &recordpb.Plex{State: recordpb.PlexState_PLEX_STATE_ACTIVE, StripeUnit: rules.StripeUnit}
		v.Length, v.Plexes, parts = p.length(), []*recordpb.Plex{top}, nil
		for c := range rules.Columns {
			part := &recordpb.Volume{Name: fmt.Sprintf("%s-%d", v.Name, c+1), Id: newID(), ReadPolicy: spec.ReadPolicy}
			top.Columns = append(top.Columns, &recordpb.Column{Pieces: []*recordpb.Piece{{Kind: &recordpb.Piece_Volume{Volume: part}}}})
			parts = append(parts, part)
		}
	}
	if err := s.place(disks, p, parts, int(rules.Mirrors), recordpb.PlexState_PLEX_STATE_ACTIVE); err != nil {
		return nil, err
	}
	v.BlockSize = blockSize(g, v)
	return v, nil
}

// place count more plexes of each part. Mirrors of a part are apart from each other and from those that it has; the parts
// themselves share disks only where there are too few for all.
func (s *space) place(disks []*disk, p plan, parts []*recordpb.Volume, count int, state recordpb.PlexState) error {
	taken := map[*disk]bool{}
	for _, part := range parts {
		var fresh, all []*bucket
		for _, b := range buckets(s.disks, p.rules.Apart) {
			if slices.ContainsFunc(part.Plexes, b.holds) {
				continue
			}
			if b.disks = slices.DeleteFunc(b.disks, func(d *disk) bool { return !slices.Contains(disks, d) }); len(b.disks) == 0 {
				continue
			}
			all = append(all, b)
			if !slices.ContainsFunc(b.disks, func(d *disk) bool { return taken[d] }) {
				fresh = append(fresh, b)
			}
		}
		plexes, ok := s.placeBeside(part.Plexes, p.need(), count, fresh, all)
		if !ok {
			return s.explain(refusal(all, p.need(), count, p.rules.Apart))
		}
		if len(part.Plexes) == 0 {
			part.Checksums = p.sums
			part.Length = p.length()
			if p.layered() {
				part.Length = p.column
			}
			if p.logged() {
				part.Region = region(part.Length)
			}
		}
		for _, from := range plexes {
			q := from.plex(freeNumber(part), state, p.rules.StripeUnit)
			part.Plexes = append(part.Plexes, q)
			for _, d := range disks {
				taken[d] = taken[d] || plexUses(q, d)
			}
		}
	}
	return nil
}

// placeBeside other plexes, in the first choice of buckets that has room. Zones count for more than that order.
func (s *space) placeBeside(others []*recordpb.Plex, n need, count int, choices ...[]*bucket) ([]placed, bool) {
	for _, zones := range s.spreads(count, others) {
		for _, choice := range choices {
			if plexes, ok := s.placePlexes(choice, n, count, zones); ok {
				return plexes, true
			}
		}
	}
	return nil, false
}

func (p placed) plex(number uint32, state recordpb.PlexState, unit uint32) *recordpb.Plex {
	out := &recordpb.Plex{Number: number, State: state, Sums: p.sums, Map: p.maps}
	if len(p.columns) > 1 {
		out.StripeUnit = unit
	}
	for _, c := range p.columns {
		column := &recordpb.Column{}
		for _, sd := range c {
			column.Pieces = append(column.Pieces, &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: sd}})
		}
		out.Columns = append(out.Columns, column)
	}
	return out
}

// Find a volume of a group by name; nil: there is none.
func Find(g *recordpb.Group, name string) *recordpb.Volume {
	for _, v := range g.Volumes {
		if v.Name == name {
			return v
		}
	}
	return nil
}

// Largest length that a volume could have now with these rules; 0: none.
func Largest(g *recordpb.Group, rules *recordpb.Rules, checksums bool) (int64, error) {
	rules, err := Complete(rules)
	if err != nil {
		return 0, err
	}
	probe := func(units int64) bool {
		s := newSpace(g)
		disks, failed := s.eligible(g, rules.Disks)
		if err = failed; err != nil {
			return false
		}
		if len(rules.Apart) == 0 {
			rules.Apart = known(disks, int(rules.Mirrors))
		}
		p, failed := newPlan(rules, checksums, units*Unit)
		if failed != nil {
			return false
		}
		parts := make([]*recordpb.Volume, 1)
		if p.layered() {
			parts = make([]*recordpb.Volume, rules.Columns)
		}
		for i := range parts {
			parts[i] = &recordpb.Volume{}
		}
		return s.place(disks, p, parts, int(rules.Mirrors), recordpb.PlexState_PLEX_STATE_ACTIVE) == nil
	}
	var most int64
	for _, d := range g.Disks {
		most += d.PublicLength / Unit
	}
	low, high := int64(0), most+1 // low fits, high does not
	for low+1 < high {
		if middle := (low + high) / 2; probe(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	return low * Unit, err
}

type fewDisks struct{}

func (fewDisks) Error() string { return "too few disks" }
func (fewDisks) Unwrap() error { return ErrNoSpace }
