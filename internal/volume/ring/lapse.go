package ring

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// A lapse is a failed flush that nobody had asked for: the disk may have forgotten what it had acknowledged. See R3.
type lapse struct {
	err error
	// writerKnows: a write has got the error. A mirror then takes the plex out and asks for no flush. It could never
	// bring the plex back if reads and writes went on failing.
	writerKnows bool
}

// tell returns the error that a request gets because of the lapse, or nil.
func (l *lapse) tell(op block.Op) error {
	err := l.err
	switch {
	case err == nil:
	case op == block.Flush:
		*l = lapse{}
	case l.writerKnows:
		return nil
	case op == block.Write:
		l.writerKnows = true
	}
	return err
}
