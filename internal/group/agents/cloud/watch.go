package cloud

import (
	"fmt"
	"time"
)

const (
	// The pause before the next look doubles from firstPause to lastPause, after a start and after each claim.
	firstPause = 250 * time.Millisecond
	lastPause  = 15 * time.Second
	// claimAgain is how long an accepted claim may take before it is repeated.
	claimAgain = 10 * time.Second
	// patience is the number of failed looks in a row that change nothing: APIs throttle all the time.
	patience = 2
)

// A Standing says whether an address leads to this machine.
type Standing int

const (
	// Unsure: the API does not say, or the address is on its way.
	Unsure Standing = iota
	// Here: the last answer has said so.
	Here
	// Refused: it leads elsewhere, or may, and this machine can't change that.
	Refused
)

// A watch is what an owner knows of its address. It has no clock and calls nobody.
type watch struct {
	standing Standing
	why      string
	// seenHere: the last answer has named this machine.
	seenHere bool
	// failures are the looks since that answer.
	failures int
	pause    time.Duration
	// accepted is when the last claim was, unless its effect has been seen.
	accepted time.Time
}

// looked takes the result of [Router.Look], and says whether a claim is to follow.
func (w *watch) looked(now time.Time, elsewhere string, err error) (claim bool) {
	switch {
	case err != nil:
		w.failures++
		if !w.seenHere || w.failures > patience {
			w.fail("it is not known where the address leads", err)
		}
		return false
	case elsewhere == "":
		*w = watch{standing: Here, seenHere: true, pause: w.pause}
		return false
	}
	if w.seenHere {
		w.pause = 0
	}
	w.seenHere, w.failures = false, 0
	if w.standing != Refused { // until the next claim says otherwise
		w.standing, w.why = Unsure, "the address leads to "+elsewhere+", and has not moved yet"
	}
	return w.accepted.IsZero() || now.Sub(w.accepted) >= claimAgain
}

// claimed takes the result of [Router.Claim].
func (w *watch) claimed(now time.Time, err error) {
	if err != nil {
		w.fail("the address leads elsewhere, and can't be moved", err)
		return
	}
	w.standing, w.why = Unsure, "the cloud has accepted to move the address, and has not done it yet"
	w.accepted, w.pause = now, 0
}

func (w *watch) fail(what string, err error) {
	w.standing, w.why = Unsure, fmt.Sprintf("%s: %v", what, err)
	if isRefusal(err) && !w.seenHere { // C3
		w.standing = Refused
	}
}

// nextPause precedes the next look.
func (w *watch) nextPause() time.Duration {
	w.pause = min(max(2*w.pause, firstPause), lastPause)
	return w.pause
}
