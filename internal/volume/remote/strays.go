package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// Quarantine is how long a server must answer before the writes of a connection that nobody can see count as
	// ended. Linux gives a command to a SCSI disk up after six tries of 30 s.
	Quarantine = 3 * time.Minute
	// probePatience with such a server.
	probePatience = 5 * time.Second
	// closePatience is enough for a server that works to end a connection.
	closePatience = 200 * time.Millisecond
)

// A StrayError says that a disk is not used, because a write of an earlier connection may still land: F10.
type StrayError struct {
	Disk string
	// Open: the server is seen to have that connection still.
	Open bool
}

func (e *StrayError) Error() string {
	if e.Open {
		return "its NBD server still has an earlier connection, and may write what came over that. " +
			"The disk returns when the server has ended that connection; restart the server if it hangs"
	}
	return fmt.Sprintf("its NBD server may still write what came over a connection that was lost. "+
		"The disk returns when the server has answered for %d minutes; if you have restarted the server since, "+
		"run holdfast disk unblock '%s'", Quarantine/time.Minute, e.Disk)
}

// Check returns nil if no write of an earlier connection can reach a disk any more, and clears the notes of those.
// Otherwise it returns a [StrayError], or why the server does not answer.
func (n *Notes) Check(ctx context.Context, uri string) error {
	if n == nil {
		return nil
	}
	all, err := n.strays(uri)
	if err != nil {
		return err
	}
	var unseen []stray
	for _, s := range all {
		switch end := s.Local.look(); {
		case end == endClosed:
			_ = n.remove(s) // else the next check finds the same
		case end == endOpen, s.watched:
			return &StrayError{Disk: uri, Open: true}
		default:
			unseen = append(unseen, s)
		}
	}
	return n.outwait(ctx, uri, unseen)
}

// Await is Check, and gives a server a moment to end a connection.
func (n *Notes) Await(ctx context.Context, uri string) error {
	for end := time.Now().Add(closePatience); ; time.Sleep(closePatience / 10) {
		err := n.Check(ctx, uri)
		if stray, ok := errors.AsType[*StrayError](err); !ok || !stray.Open || time.Now().After(end) {
			return err
		}
	}
}

// outwait connections that nobody can see. Time counts only while the server answers: one that is paused or cut off
// may have their writes still.
func (n *Notes) outwait(ctx context.Context, uri string, unseen []stray) error {
	if len(unseen) == 0 {
		return nil
	}
	silent := probe(ctx, uri)
	err := silent
	for _, s := range unseen {
		answered := n.answeredFor(s, silent == nil)
		switch {
		case silent != nil:
		case answered >= n.quarantine:
			_ = n.remove(s) // else the quarantine begins again
		default:
			err = &StrayError{Disk: uri}
		}
	}
	return err
}

// answeredFor records whether the server of a stray answers now, and returns for how long it has.
func (n *Notes) answeredFor(s stray, answers bool) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !answers {
		delete(n.answering, s.noteID)
		return 0
	}
	if n.answering[s.noteID].IsZero() {
		n.answering[s.noteID] = time.Now()
	}
	return time.Since(n.answering[s.noteID])
}

// probe a server with a flush, which hangs if its storage does.
func probe(ctx context.Context, uri string) error {
	c, err := DialURI(ctx, uri, probePatience)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.exchange(block.Request{Op: block.Flush})
}
