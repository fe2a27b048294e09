//go:build linux

package iod

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// An iod whose requests wait for a disk is not replaced.
func TestDrainWaitsForAnswers(t *testing.T) {
	b := newBench(t, 1)
	b.run()
	b.open()
	table := b.table(1, 0, 32<<20)
	b.load(table)
	socket := b.export()
	volumes := [][]byte{table.Volume}
	if err := awaitAnswered(b.ctx, b.dir, volumes); err != nil {
		t.Fatal(err)
	}
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(2, 0, 32<<20)}, HoldLimit: 30_000})
	written := make(chan struct{})
	go func() { defer close(written); b.io(socket, "write 0 4k") }()
	b.until(func() bool {
		ctx, cancel := context.WithTimeout(b.ctx, 100*time.Millisecond)
		defer cancel()
		err := awaitAnswered(ctx, b.dir, volumes)
		return err != nil && strings.Contains(err.Error(), "do not end")
	})
	do(b, b.Resume, &iodpb.ResumeRequest{Volumes: volumes})
	<-written
}
