package replica

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// ErrSilence is part of the reason for which a connection has ended by its time-out.
var ErrSilence = errors.New("has heard nothing")

// MaxData is the most that stands beside one frame.
const MaxData = logformat.MaxBatch

// A Conn is an authenticated connection to another member. It delivers frames in order, or ends. Its methods are called
// within the loop and never wait: the replica bounds what is on its way to about 8 MiB.
type Conn interface {
	// Send a frame and the bytes beside it. Both are the caller's again when it returns.
	Send(f *replicapb.Frame, data []byte)
	// Arrived is a count that grows with all that the other side has sent, also with a part of a frame.
	Arrived() int64
	// Close it. The [Receiver] hears nothing more.
	Close(why error)
}

// A Receiver is the replica's end of a [Conn]. Its methods are called within the loop.
type Receiver interface {
	// Receive a frame, which it keeps. data is the caller's again when it returns.
	Receive(f *replicapb.Frame, data []byte)
	// Closed by the other side, or by silence.
	Closed(why error)
}

// An Endpoint is a replica as the driver of its links knows it.
type Endpoint interface {
	// Connect a member of the table's configuration. An earlier connection to it ends.
	Connect(member string, c Conn) Receiver
}
