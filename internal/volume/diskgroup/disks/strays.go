package disks

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// A disk of an NBD server has no lock that would wait for a write of a killed process. Notes do that: F10 of package
// remote.

// openNoted opens a device for writing.
func openNoted(path string, flags int, notes *remote.Notes) (*device, error) {
	d, err := open(path, flags)
	if err != nil {
		return nil, err
	}
	if c, ok := d.other.(*remote.Conn); ok {
		c.Notes = notes
	}
	return d, nil
}

// lookAtServer reads the records only if no earlier write can change them any more.
func lookAtServer(uri string, notes *remote.Notes) *session.Device {
	err := notes.Await(context.Background(), uri)
	if err == nil {
		d := lookAt(uri)
		if d.Err == nil {
			notes.Reserve(uri) // the first write may come much later, when another disk fails
		}
		return d
	}
	if _, waits := errors.AsType[*remote.StrayError](err); waits {
		err = &session.WithheldError{Header: glance(uri), Cause: err}
	}
	return &session.Device{Found: diskgroup.Found{Path: uri}, Err: err}
}

// glancePatience is short: the server probably hangs, and the header is only for messages.
const glancePatience = 200 * time.Millisecond

// glance at the header of a disk; nil: it can't be read.
func glance(uri string) *ondisk.Header {
	c, err := remote.DialURI(context.Background(), uri, glancePatience)
	if err != nil {
		return nil
	}
	defer c.Close()
	h, err := ondisk.ReadIdentity(c, c.Size())
	if err != nil {
		return nil
	}
	return h
}
