package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// What package mending sees of a replica.

// bareVolume implements [mending.Volume].
type bareVolume struct{ v *Volume }

func (v *Volume) bare() bareVolume { return bareVolume{v} }

func (b bareVolume) Name() string            { return b.v.table.Name }
func (b bareVolume) Number() uint32          { return b.v.number() }
func (b bareVolume) Length() int64           { return b.v.length() }
func (b bareVolume) Submit(q *block.Request) { b.v.below(q) }

func (b bareVolume) Prover() func(*block.Request) {
	if prover, ok := b.v.body.(Prover); ok && b.v.closed == nil {
		return prover.Offer
	}
	return nil
}

// lender implements [mending.Lender].
type lender struct{ *link }

func (l lender) Name() string { return l.name }
func (l lender) Lends() bool  { return l.hello.GetMends() }
func (l lender) Differs() bool {
	return logformat.MemberIn(l.replica.Head().Config, l.name).GetDiffers()
}
func (l lender) Timeout() time.Duration { return l.timeout() }

func (l lender) Borrow(id uint64, q *replicapb.Borrow) (isCut func() bool) {
	connection := l.end
	l.send(&replicapb.Frame{Session: id, Kind: &replicapb.Frame_Borrow{Borrow: q}}, nil)
	return func() bool { return l.end != connection }
}

// mendedApplier implements [mending.Applier].
type mendedApplier struct{ r *replica }

func (a mendedApplier) Idle() bool { return !a.r.applying }

func (a mendedApplier) Pause() (end func()) {
	a.r.applyPauses++
	return func() { a.r.applyPauses-- }
}

func (a mendedApplier) Occupy() (end func()) {
	a.r.applying = true
	return func() { a.r.applying = false }
}

func (a mendedApplier) Hurry() (end func()) {
	a.r.applyWaiters++
	return func() { a.r.applyWaiters-- }
}

// mendedMember implements [mending.Member].
type mendedMember struct{ r *replica }

func (m mendedMember) Visible() int64 { return m.r.reader.Visible() }
func (m mendedMember) Usable() bool   { return m.r.usable() }
func (m mendedMember) Follows() bool  { return m.r.session != nil }
func (m mendedMember) Leaving() bool  { return m.r.table.Leaving }
func (m mendedMember) Closing() bool  { return m.r.closing() }
func (m mendedMember) Random() uint64 { return m.r.random() }

func (m mendedMember) Wait(holds func() bool) bool                     { return m.r.wait(holds) }
func (m mendedMember) WaitFor(d time.Duration, holds func() bool) bool { return m.r.waitFor(d, holds) }
func (m mendedMember) Announce(code, format string, args ...any)       { m.r.announce(code, format, args...) }

func (m mendedMember) ReadOnce(v mending.Volume, q *block.Request, visible int64) error {
	return m.r.reader.ReadOnce(v, q, visible)
}

func (m mendedMember) Volume(number uint32) mending.Volume {
	if v := m.r.volume(number); v != nil {
		return v.bare()
	}
	return nil
}

func (m mendedMember) Lenders() (all []mending.Lender) {
	for _, l := range m.r.links {
		switch {
		case !l.hello.GetMends():
		case l.hello.Role == primary:
			all = slices.Insert(all, 0, mending.Lender(lender{l}))
		default:
			all = append(all, lender{l})
		}
	}
	return all
}
