package datapath

import (
	"crypto/sha256"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

const (
	digestUnit = 1 << 20
	digestMost = 64 * digestUnit
	// digestStep is hashed in one turn of the loop, so that users of other volumes hardly notice.
	digestStep = 128 << 10
)

// A digesting reads a range piece by piece.
type digesting struct {
	block.Request
	loop   block.Loop
	volume *Volume
	buffer []byte
	end    int64
	answer iodpb.DigestResponse
	done   func(*iodpb.DigestResponse, error)
}

// Digest hashes a range of a volume, as its users read it.
func (p *Path) Digest(q *iodpb.DigestRequest, done func(*iodpb.DigestResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err == nil && (q.Offset < 0 || q.Offset%digestUnit != 0 || q.Length <= 0 || q.Length > digestMost) {
		err = refuse(Invalid, "a digest begins at a whole MiB, and covers at most %d", digestMost/digestUnit)
	}
	if err != nil {
		done(nil, err)
		return
	}
	d := &digesting{loop: p.Loop, volume: v, buffer: p.Loop.Alloc(digestUnit), done: done}
	d.end = min(q.Offset, v.Info().Size) + q.Length
	d.read(q.Offset)
}

func (d *digesting) read(at int64) {
	n := min(digestUnit, d.end-at, d.volume.Info().Size-at)
	if n <= 0 {
		d.loop.Free(d.buffer)
		d.done(&d.answer, nil)
		return
	}
	d.Request = block.Request{Op: block.Read, Offset: at, Length: n, Data: d.buffer[:n], Owner: d}
	d.volume.SubmitCold(&d.Request)
}

// Completed implements [block.Owner].
func (d *digesting) Completed(r *block.Request) {
	if r.Err != nil {
		d.loop.Free(d.buffer)
		d.done(nil, refuse(Impossible, "volume %s can't be read at %d: %w", d.volume.Name(), r.Offset, r.Err))
		return
	}
	hash, left, step := sha256.New(), r.Data, &block.Timer{}
	step.Fire = func() {
		n := min(len(left), digestStep)
		hash.Write(left[:n])
		if left = left[n:]; len(left) > 0 {
			d.loop.Set(step, d.loop.Now()+time.Microsecond)
			return
		}
		d.answer.Sums = append(d.answer.Sums, hash.Sum(nil))
		d.read(r.End())
	}
	step.Fire()
}
