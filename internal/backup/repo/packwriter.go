package repo

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"

	"filippo.io/age"
)

// A packWriter fills one pack after the other. One goroutine uses it.
type packWriter struct {
	run      *run
	hasNodes bool
	// sent are its durable packs.
	sent table

	// The pack in the making. encrypted is nil if there is none.
	pack      pack
	encrypted io.WriteCloser
	object    bytes.Buffer
}

// add a compressed chunk or node that begins at an offset of the volume, and return its place.
func (w *packWriter) add(ctx context.Context, stored []byte, at int64) (ref, error) {
	leaf := uint32(at / leafSpan)
	if w.encrypted == nil {
		if err := w.begin(leaf); err != nil {
			return ref{}, err
		}
	}
	place := ref{pack: w.pack.id, offset: packIDSize + w.pack.used, length: uint32(len(stored))}
	if _, err := w.encrypted.Write(stored); err != nil {
		return ref{}, err
	}
	w.pack.used += place.length
	w.pack.first = min(w.pack.first, leaf)
	w.pack.last = max(w.pack.last, leaf)
	if int(w.pack.used) < w.full() {
		return place, nil
	}
	return place, w.flush(ctx)
}

// full is less for nodes, so that their buffers stay small.
func (w *packWriter) full() int {
	if w.hasNodes {
		return w.run.repo.options.PackSize / 4
	}
	return w.run.repo.options.PackSize
}

func (w *packWriter) begin(leaf uint32) (err error) {
	w.pack = pack{hasNodes: w.hasNodes, first: leaf, last: leaf}
	copy(w.pack.id[:], w.run.id[:])
	binary.BigEndian.PutUint32(w.pack.id[idSize:], w.run.packs.Add(1))
	w.object.Reset()
	w.object.Grow(w.full() + w.full()/1024 + 2*mostStored)
	if w.encrypted, err = age.Encrypt(&w.object, w.run.repo.key.identity.Recipient()); err != nil {
		return err
	}
	_, err = w.encrypted.Write(w.pack.id[:])
	return err
}

// flush sends the pack in the making.
func (w *packWriter) flush(ctx context.Context) error {
	if w.encrypted == nil {
		return nil
	}
	if err := w.encrypted.Close(); err != nil {
		return err
	}
	w.encrypted = nil
	w.pack.size = uint32(w.object.Len())
	r := w.run.repo
	err := r.tryPuts(ctx, func() error {
		w.pack.try++
		err := r.store.Put(ctx, w.pack.String(), w.object.Bytes(), w.run.lockEnd)
		if err != nil { // the request that has failed may still read the old buffer
			w.object = *bytes.NewBuffer(bytes.Clone(w.object.Bytes()))
		}
		return err
	})
	if err != nil {
		return err
	}
	w.sent = append(w.sent, w.pack)
	w.run.progress.Sent.Add(int64(w.pack.size))
	return nil
}
