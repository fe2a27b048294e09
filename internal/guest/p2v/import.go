// Package p2v copies the disks of a machine while it runs, and makes the copy boot as a guest. Its caller supplies the
// volumes, keeps others away from them, and never passes one on which a guest may have run.
//
//	I1  the disks of the source are only read
//	I2  a cut-over succeeds only after a whole pass over all disks has found no difference
//	I3  a frozen source thaws by itself when this process, or the way to it, is lost
//	I4  an import keeps no state: after any interruption it compares again, and copies what differs
//	I5  programs of the copy run only in a container without a network, and its links never lead to files of the node
package p2v

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// A Disk on its way to a volume.
type Disk struct {
	*Source
	Target *os.File
	// Passes are the bytes that each pass has copied.
	Passes []int64
}

// An Import of the disks of one machine; the first one boots.
type Import struct {
	Disks []*Disk
	// Progress says how many bytes of a disk the present pass has covered.
	Progress func(d *Disk, done int64)
}

// Copy makes one pass over all disks, and returns the bytes that differed.
func (m *Import) Copy(ctx context.Context) (total int64, err error) {
	for _, d := range m.Disks {
		pass := d.copyBlocks
		if d.format != raw {
			pass = d.convert
		}
		n, err := pass(ctx, func(done int64) { m.Progress(d, done) })
		if err == nil {
			err = flush(d.Target)
		}
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if err != nil {
			return 0, fmt.Errorf("copy %s: %w", d.Name, err)
		}
		d.Passes, total = append(d.Passes, n), total+n
	}
	return total, nil
}

// lastPasses is how often a source that should stand still is compared.
const lastPasses = 3

// Finish freezes the source's file systems, and copies until nothing differs (I2). The caller has stopped its services.
func (m *Import) Finish(ctx context.Context) (err error) {
	thaw, err := m.freeze(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, thaw()) }()
	for range lastPasses {
		if n, err := m.Copy(ctx); n == 0 {
			return err
		}
	}
	return fmt.Errorf("the source still changes after %d passes: stop whatever writes to its disks, swap included",
		lastPasses)
}
