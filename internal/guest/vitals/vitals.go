// Package vitals decides what to do about a guest that is silent, or whose application is sick. It is a core: the
// caller looks into the guest, passes the time, keeps the [State], and restarts the application when told to.
//
//	G1  an application is restarted at most Restarts times, until it has been well for Forget
//	G2  it is restarted only if the caller allows it, and not while it or the guest is starting
//	G3  a guest that stays silent or sick is faulted in bounded time, even if it reboots again and again
//	G4  time in which nobody has looked, or in which the guest was paused, does not begin a silence
package vitals

import "time"

// Limits of one guest.
type Limits struct {
	// Boot is the time that a guest has after a reset, and Start the time of an application after its restart.
	Boot, Start time.Duration
	// Silence of the guest or its hypervisor after which it counts as hung.
	Silence time.Duration
	// Restarts of the application before the guest is faulted, and the time of health that forgets them.
	Restarts int
	Forget   time.Duration
}

// Finding is what one look has shown.
type Finding uint8

// The findings.
const (
	Well Finding = iota
	Sick
	Silent
)

// Verdict is what follows from it.
type Verdict uint8

// The verdicts.
const (
	Healthy Verdict = iota
	// Wait: it is not well, and may still become so.
	Wait
	// Restart the application.
	Restart
	// Fault the guest. The limits of its resource decide whether it restarts or moves.
	Fault
)

// State of one run of a guest. Times are on the clock of its node, and 0 means none.
type State struct {
	BootUntil   time.Duration `json:"bootUntil,omitempty"`
	StartUntil  time.Duration `json:"startUntil,omitempty"`
	SilentSince time.Duration `json:"silentSince,omitempty"`
	// WellSince is kept only while there are restarts to forget.
	WellSince time.Duration `json:"wellSince,omitempty"`
	Restarts  int           `json:"restarts,omitempty"`
}

// Reset tells that the guest boots again. It gets that time once, until it has been well.
func (s *State) Reset(now time.Duration, l Limits) {
	if s.BootUntil == 0 {
		s.BootUntil = now + l.Boot
	}
}

// Paused tells that the guest could not have answered.
func (s *State) Paused() { s.SilentSince = 0 }

// Judge a finding.
func (s *State) Judge(now time.Duration, l Limits, f Finding, mayRestart bool) Verdict {
	if f == Well {
		if s.WellSince == 0 {
			s.WellSince = now
		}
		*s = State{WellSince: s.WellSince, Restarts: s.Restarts}
		if s.Restarts == 0 || now-s.WellSince >= l.Forget {
			*s = State{}
		}
		return Healthy
	}
	s.WellSince = 0
	if f == Sick {
		s.SilentSince = 0
	} else if s.SilentSince == 0 {
		s.SilentSince = now
	}
	switch {
	case now < s.BootUntil, f == Silent && now-s.SilentSince < l.Silence, f == Sick && now < s.StartUntil:
		return Wait
	case f == Silent, s.Restarts >= l.Restarts:
		return Fault
	case !mayRestart:
		return Wait
	}
	s.Restarts++
	s.StartUntil = now + l.Start
	return Restart
}
