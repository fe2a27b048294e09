// Package backoff says how long to pause between tries. It reads no clock, so cores use it too: the caller sleeps.
package backoff

import "time"

// Pauses grow with each try.
type Pauses struct{ first, most, next time.Duration }

// Doubling returns pauses that begin with first, and double up to most.
func Doubling(first, most time.Duration) Pauses { return Pauses{first: first, most: most, next: first} }

// Next returns the pause after one more failure.
func (p *Pauses) Next() time.Duration {
	pause := p.next
	p.next = Longer(pause, p.first, p.most)
	return pause
}

// Reset begins again with the first pause.
func (p *Pauses) Reset() { p.next = p.first }

// Longer returns the pause after this one, for a caller that keeps it itself. After none comes first.
func Longer(pause, first, most time.Duration) time.Duration { return min(max(2*pause, first), most) }
