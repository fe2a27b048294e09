package sitelink

import (
	"math/bits"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// bandwidthAt a time of day. The first window that is open counts. 0: no limit.
func bandwidthAt(s *replicapb.Settings, t time.Time) int64 {
	minute := uint32(t.Hour()*60 + t.Minute())
	for _, w := range s.GetWindows() {
		begun, over := minute >= w.From, minute >= w.To
		if begun && !over || w.To <= w.From && (begun || !over) {
			return w.Bandwidth
		}
	}
	return s.GetBandwidth()
}

// slack is how far a link may catch up after it was late or idle.
const slack = 50 * time.Millisecond

// pace holds a link to its bandwidth.
type pace struct {
	// rate in bytes a second. 0: no limit.
	rate int64
	// due is when what has been sent is paid for.
	due time.Duration
}

func (p *pace) set(rate int64, now time.Duration) {
	if rate = max(rate, 0); rate != p.rate {
		p.rate, p.due = rate, min(p.due, now)
	}
}

func (p *pace) spend(bytes int, now time.Duration) {
	if p.rate > 0 {
		p.due = max(p.due, now-slack) + time.Duration(int64(bytes)*int64(time.Second)/p.rate)
	}
}

// pieceSize keeps the bursts of a slow link short. With its header a piece fills a block of the loop's memory.
func (p *pace) pieceSize() int {
	share := p.rate / int64(time.Second/slack)
	if p.rate == 0 || share >= maxPiece {
		return maxPiece
	}
	return max(1<<bits.Len(uint(share))/2, 8<<10) - headerSize
}
