package layout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A step of a relayout is what a crash repeats, and each holds I/O for one transaction.
const (
	usualSteps = 16
	leastStep  = 256 << 20
	mostStep   = 4 << 30
)

// Relayout returns the volume with a plan for another layout, in free space. What wish leaves unset stays as it is. The
// new layout is always layered, because its mirrors need identities of their own beside the old ones.
func Relayout(
	g *recordpb.Group, v *recordpb.Volume, wish *recordpb.Rules, step int64, newID func() []byte,
) (*recordpb.Volume, error) {
	return sparing(g, func(s *space) (*recordpb.Volume, error) { return s.relayout(g, v, wish, step, newID) })
}

func (s *space) relayout(
	g *recordpb.Group, v *recordpb.Volume, wish *recordpb.Rules, step int64, newID func() []byte,
) (*recordpb.Volume, error) {
	if err := cmp.Or(Steady(g, v), ownsPlexes(g, v)); err != nil {
		return nil, err
	}
	if step < 0 || step%4096 != 0 {
		return nil, fmt.Errorf("%w: a step of %d bytes; use a multiple of 4 KiB", ErrInvalid, step)
	}
	rules, err := Complete(inherit(withLiveDisks(g, v.Rules), wish))
	if err != nil {
		return nil, err
	}
	if Describe(rules) == Describe(v.Rules) && len(wish.Disks)+len(wish.Apart) == 0 {
		return nil, fmt.Errorf("%w: volume %s is a %s already", ErrInvalid, v.Name, Describe(rules))
	}
	p, err := newPlan(rules, below(v)[0].Checksums, v.Length)
	if err != nil {
		return nil, err
	}
	if rules.Columns == 1 {
		p.column = v.Length // only a stripe can have slack
	}
	disks, err := s.eligible(g, rules.Disks)
	if err != nil {
		return nil, err
	}
	v = proto.CloneOf(v)
	v.BlockSize = blockSize(g, v)
	if disks = fitting(disks, v.BlockSize); len(rules.Apart) == 0 {
		rules.Apart = known(disks, int(rules.Mirrors))
	}
	to := layers(p, v.Length, newID)
	nameParts(to, v.Name+".new")
	if err := s.place(disks, p, below(to), int(rules.Mirrors), active); err != nil {
		return nil, fmt.Errorf("the new layout of %s, beside the old one: %w; holdfast dg add-disk adds space",
			v.Name, err)
	}
	if !p.layered() {
		below(to)[0].Length = v.Length
	}
	usual := min(max(roundUp(v.Length/usualSteps, Unit), leastStep), mostStep)
	v.Relayout = &recordpb.Relayout{To: to, Step: min(cmp.Or(step, usual), v.Length)}
	return v, nil
}

// ThinStep is the step for a volume that uses so many bytes: on average it copies no more than a usual one. It is 0 if
// that is no longer than usual.
func ThinStep(length, used int64) int64 {
	step := roundUp(length/max(usualSteps, (used+mostStep-1)/mostStep), Unit)
	if step <= mostStep {
		return 0
	}
	return step
}

// inherit the rules that a wish does not mention. Of the rules for disks, exclusions and domains stay.
func inherit(old, wish *recordpb.Rules) *recordpb.Rules {
	r := proto.CloneOf(wish)
	keeps := func(word string) bool { return r.Layout == "" || strings.Contains(r.Layout, word) }
	if r.Mirrors == 0 && old.GetMirrors() > 1 && keeps(Mirror) {
		r.Mirrors = old.Mirrors
	}
	if r.Columns == 0 && old.GetColumns() > 1 && keeps(Stripe) {
		r.Columns = old.Columns
	}
	if r.StripeUnit == 0 && r.Columns > 1 {
		r.StripeUnit = old.GetStripeUnit()
	}
	if r.Layout == "" && old.GetLayout() == MirrorStripe && r.Mirrors > 1 && r.Columns > 1 {
		r.Layout = MirrorStripe
	}
	if len(r.Apart) == 0 {
		r.Apart = old.GetApart()
	}
	for _, rule := range old.GetDisks() {
		if len(wish.Disks) == 0 && !namesDisk(rule) {
			r.Disks = append(r.Disks, rule)
		}
	}
	return r
}

// namesDisk: a rule asks for one disk. It is no exclusion and no domain.
func namesDisk(rule string) bool { return !strings.ContainsAny(rule, "!=") }

// layers of a layout: a volume with one plex, whose columns are parts that have no plexes yet.
func layers(p plan, length int64, newID func() []byte) *recordpb.Volume {
	top, parts := &recordpb.Plex{State: active}, uint32(1)
	if p.layered() {
		top.StripeUnit, parts = p.rules.StripeUnit, p.rules.Columns
	}
	for range parts {
		piece := &recordpb.Piece{Kind: &recordpb.Piece_Volume{Volume: &recordpb.Volume{Id: newID()}}}
		top.Columns = append(top.Columns, &recordpb.Column{Pieces: []*recordpb.Piece{piece}})
	}
	return &recordpb.Volume{Id: newID(), Length: length, Rules: p.rules, Plexes: []*recordpb.Plex{top}}
}

func nameParts(v *recordpb.Volume, name string) {
	v.Name = name
	parts := below(v)
	for i, part := range parts {
		if part.Name = name; len(parts) > 1 {
			part.Name = fmt.Sprintf("%s-%d", name, i+1)
		}
	}
}

// Describe a layout for people.
func Describe(r *recordpb.Rules) string {
	var details []string
	if r.GetColumns() > 1 {
		details = append(details, fmt.Sprintf("%d columns, unit %s", r.Columns, Bytes(int64(r.StripeUnit))))
	}
	if r.GetMirrors() > 1 {
		details = append(details, fmt.Sprintf("%d copies", r.Mirrors))
	}
	if details == nil {
		return r.GetLayout()
	}
	return r.Layout + " (" + strings.Join(details, ", ") + ")"
}

// Steady refuses a volume that has two layouts now.
func Steady(g *recordpb.Group, v *recordpb.Volume) error {
	if v.GetRelayout() == nil {
		return nil
	}
	return fmt.Errorf("%w: a relayout of volume %s is under way: wait for its end (holdfast task watch %s/%[2]s)",
		ErrInvalid, v.Name, g.Name)
}

// Goal is where the border of a volume's relayout goes next. At the end it is the border itself.
func Goal(v *recordpb.Volume) int64 {
	r := v.Relayout
	if r.Reverse {
		return max(r.Border-r.Step, 0)
	}
	return min(r.Border+r.Step, v.Length)
}

// Weakens says whether the next step would take data to fewer complete copies than it has, and than were asked for.
func Weakens(v *recordpb.Volume) bool {
	r := v.Relayout
	from, to := leastCopies(&recordpb.Volume{Plexes: v.Plexes}), leastCopies(r.To)
	return !r.Reverse && r.Border < v.Length && to < min(from, int(r.To.Rules.GetMirrors()))
}

func leastCopies(v *recordpb.Volume) int {
	least := MaxMirrors
	for _, part := range below(v) {
		lacks := func(p *recordpb.Plex) bool { return p.State != active }
		least = min(least, len(slices.DeleteFunc(slices.Clone(part.Plexes), lacks)))
	}
	return least
}

// Advance a volume's relayout by one step. The step after the last copy frees the layout that is no longer used.
func Advance(v *recordpb.Volume) {
	r := v.Relayout
	if goal := Goal(v); goal != r.Border {
		r.Border = goal
		return
	}
	if v.Relayout = nil; r.Reverse {
		return
	}
	nameParts(r.To, v.Name)
	v.Plexes, v.Rules, v.Region, v.Checksums = r.To.Plexes, r.To.Rules, 0, false
	if strings.HasPrefix(v.ReadPolicy, "prefer:") {
		v.ReadPolicy = "" // that plex is gone
	}
}

// treeTarget is what holds a volume's data: its layout, or both of them.
func treeTarget(v *recordpb.Volume) (*tablepb.Target, error) {
	from, err := volumeTarget(v, v)
	if err != nil || v.Relayout == nil {
		return from, err
	}
	to, err := volumeTarget(v, v.Relayout.To)
	return &tablepb.Target{Length: v.Length, Kind: &tablepb.Target_Relayout{Relayout: &tablepb.Relayout{
		From: from, To: to, Border: v.Relayout.Border, Goal: Goal(v), CopyRate: v.CopyRate, CopyPaused: v.CopyPaused,
	}}}, err
}

// rulesFor a part of a volume are those of the layout that it belongs to.
func rulesFor(v, part *recordpb.Volume) *recordpb.Rules {
	if r := v.Relayout; r != nil {
		for _, x := range below(r.To) {
			if x == part {
				return r.To.Rules
			}
		}
	}
	return v.Rules
}

func (c *checker) relayout(v *recordpb.Volume) {
	r := v.Relayout
	switch {
	case r == nil:
	case r.To.GetLength() != v.Length || r.Border < 0 || r.Border > v.Length || r.Step <= 0:
		c.errorf("volume %s has %d bytes, and its relayout is at %d of %d, in steps of %d",
			v.Name, v.Length, r.Border, r.To.GetLength(), r.Step)
	default:
		c.volume(v, r.To, 0)
	}
}
