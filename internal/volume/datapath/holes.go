package datapath

import (
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// mostQuestions are put to a volume for one answer.
const mostQuestions = 32

// A holeSearch asks a volume for its holes, piece by piece.
type holeSearch struct {
	block.Request
	volume    *Volume
	below     bool
	at, end   int64
	questions int
	holes     block.Spans
	done      func(*iodpb.HolesResponse, error)
}

// Holes finds the ranges of a volume that read as zeroes and take no space.
func (p *Path) Holes(q *iodpb.HolesRequest, done func(*iodpb.HolesResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err == nil && (q.Offset < 0 || q.Offset >= v.Info().Size || q.Offset%int64(v.Info().BlockSize) != 0) {
		err = refuse(Invalid, "byte %d is not the beginning of a block of volume %s", q.Offset, v.Name())
	}
	if err != nil {
		done(nil, err)
		return
	}
	s := &holeSearch{volume: v, below: q.Below, at: q.Offset, end: v.Info().Size, done: done}
	s.ask()
}

func (s *holeSearch) ask() {
	s.questions++
	s.Request = block.Request{Op: block.Status, Offset: s.at, Length: s.end - s.at, Owner: s}
	if s.below {
		s.volume.SubmitBelow(&s.Request)
	} else {
		s.volume.Submit(&s.Request)
	}
}

// Completed implements [block.Owner].
func (s *holeSearch) Completed(r *block.Request) {
	if r.Err != nil {
		s.done(nil, refuse(Impossible, "volume %s can't tell its holes at %d: %w", s.volume.Name(), s.at, r.Err))
		return
	}
	holes, end := block.Holes(s.at, r.Extents)
	for _, h := range holes {
		s.holes = s.holes.With(h.From, h.To)
	}
	s.at = end
	if s.at < s.end && s.questions < mostQuestions {
		s.ask()
		return
	}
	answer := &iodpb.HolesResponse{End: s.at, Sparse: s.volume.Info().Sparse}
	for _, h := range s.holes {
		answer.Bounds = append(answer.Bounds, h.From, h.To)
	}
	s.done(answer, nil)
}
