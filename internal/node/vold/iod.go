package vold

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// iodPatience with each write by which a volume is cleared.
const iodPatience = 15 * time.Second

// dataPath is iod, at the other end of its socket. It implements [manager.Iod].
type dataPath struct {
	service
	iodpb.IodServiceClient
}

func dialIod(loop *live.Loop, path string) dataPath {
	s := localService(loop, path)
	return dataPath{s, iodpb.NewIodServiceClient(s.client, s.url, apiclient.Uncompressed)}
}

func (d dataPath) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	if export, _ := q.(*iodpb.ExportRequest); export.GetNbdSocket() != nil {
		if err := os.MkdirAll(filepath.Dir(export.GetNbdSocket().Path), 0o700); err != nil {
			return nil, err
		}
	}
	return d.service.Call(ctx, q)
}

func (d dataPath) Waiting(ctx context.Context) (events []*iodpb.Event, err error) {
	d.loop.Outside(func() { events, err = d.waiting(ctx) })
	return events, forManager(err)
}

// waiting events are those that iod sends first to whoever watches it.
func (d dataPath) waiting(ctx context.Context) (events []*iodpb.Event, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := d.Watch(ctx, connect.NewRequest(&iodpb.WatchRequest{}))
	if err != nil {
		return nil, err
	}
	for stream.Receive() && stream.Msg().GetCurrent() == nil {
		events = append(events, stream.Msg())
	}
	err = stream.Err()
	cancel() // it would go on
	_ = stream.Close()
	return events, err
}

func (d dataPath) Zero(ctx context.Context, socket string) (err error) {
	d.loop.Outside(func() { err = atSocket(ctx, socket, zero) })
	return err
}

func (d dataPath) Discard(ctx context.Context, socket string) (err error) {
	d.loop.Outside(func() { err = atSocket(ctx, socket, func(c *remote.Conn) error { return c.Discard(0, c.Size()) }) })
	return err
}

func atSocket(ctx context.Context, socket string, work func(*remote.Conn) error) error {
	c, err := remote.DialURI(ctx, "nbd+unix:///?socket="+url.QueryEscape(socket), iodPatience)
	if err != nil {
		return err
	}
	defer c.Close()
	return work(c)
}

// zeroPatience limits fast zeroing: other changes of the group wait meanwhile.
const zeroPatience = 10 * time.Second

// zero all of a device, or fail with [block.ErrNotFast]. Some disks that offer fast zeroing write all the same, so
// requests grow only while they are quick.
func zero(c *remote.Conn) error {
	fast, step, began := c.Size() > manager.AlwaysZeroed, int64(16<<20), time.Now()
	for at := int64(0); at < c.Size(); {
		if fast && time.Since(began) > zeroPatience {
			return block.ErrNotFast
		}
		length, sent := min(step, c.Size()-at), time.Now()
		if err := c.Zero(at, length, fast); err != nil {
			return err
		}
		at += length
		if time.Since(sent) < 50*time.Millisecond {
			step = min(2*step, 4<<30)
		}
	}
	return nil
}
