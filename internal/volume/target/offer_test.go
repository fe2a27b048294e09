package target

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

type offering struct {
	block.Request
	done bool
}

func (o *offering) Completed(*block.Request) { o.done = true }

func TestOfferIsTakenOnlyWithItsChecksum(t *testing.T) {
	b := newBench(t, 3, 2, 8<<20, 512)
	b.load(summedOf(region, lackSize, 0, 1))
	b.fill(t, 1<<40)
	right, other, got := make([]byte, page), make([]byte, page), make([]byte, page)
	if err := errors.Join(b.do(block.Read, 5*page, page, right), b.do(block.Read, 6*page, page, other)); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		b.disks[diskID(i)].Rot(5 * page)
	}
	offer := func(data []byte) error {
		o := &offering{Request: block.Request{Op: block.Read, Offset: 5 * page, Length: page, Data: bytes.Clone(data)}}
		o.Owner = o
		b.volume.Offer(&o.Request)
		if !b.loop.RunUntil(func() bool { return o.done }, time.Minute) {
			t.Fatal("the offer has no answer")
		}
		return o.Err
	}
	if err := offer(other); !errors.Is(err, errChecksum) || b.do(block.Read, 5*page, page, got) == nil {
		t.Fatalf("UNSAFE: another block is taken: %v", err)
	}
	if err := errors.Join(offer(right), b.do(block.Read, 5*page, page, got)); err != nil || !bytes.Equal(got, right) {
		t.Fatalf("the right block: %v", err)
	}
	for i := range 2 {
		if !bytes.Equal(b.disks[diskID(i)].Save()[5*page:6*page], right) {
			t.Errorf("plex %d does not have it durably", i)
		}
	}
	if lost := b.volume.State().Mirrors[0].Lost; lost != 0 {
		t.Errorf("%d blocks count as lost", lost)
	}
}
