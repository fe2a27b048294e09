package datapath

import (
	"math"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Heat of a volume's regions.
func (p *Path) Heat(q *iodpb.HeatRequest, done func(*iodpb.HeatResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err == nil && (q.HalfLife <= 0 || q.HalfLife > math.MaxInt32) {
		err = refuse(Invalid, "a half-life of %d seconds", q.HalfLife)
	}
	if err != nil {
		done(nil, err)
		return
	}
	h := v.Heat(time.Duration(q.HalfLife) * time.Second)
	done(&iodpb.HeatResponse{
		Region: h.Region, Accesses: h.Accesses, Watched: h.Watched.Seconds(), Span: h.Span.Seconds(),
	}, nil)
}

func shiftingState(s *target.ShiftingState) *iodpb.ShiftingState {
	if s == nil {
		return nil
	}
	state := &iodpb.ShiftingState{Copied: s.Copied, Rate: s.Rate, Ready: s.Ready}
	if s.Err != nil {
		state.Error = s.Err.Error()
		state.ErrorTags = errtag.Of(s.Err).Wire()
	}
	return state
}
