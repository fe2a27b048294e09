package mountdir

import (
	"bufio"
	"context"
	"net"

	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// maxReply has room for the longest list of locks or quotas.
const maxReply = 16 << 20

// Ask has a mount's client pass a request on to the server: about space, locks, quotas or a project, or to flush.
func Ask(ctx context.Context, d Dir, q *fspb.Request) (*fspb.Reply, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", d.Socket(Client))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	r := &fspb.Reply{}
	if err = wire.WriteFrame(conn, q); err == nil {
		err = wire.ReadFrame(bufio.NewReader(conn), r, maxReply)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return r, err
}
