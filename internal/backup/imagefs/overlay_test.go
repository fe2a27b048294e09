package imagefs

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestOverlayEqualsACopy(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, below := rand.New(source), make([]byte, 40*pageSize+512)
	_, _ = source.Read(below)
	original, model := bytes.Clone(below), bytes.Clone(below)
	o := &overlay{below: bytes.NewReader(below), size: int64(len(below)), pages: map[int64]*[pageSize]byte{}}
	for i := range 400 {
		at := random.IntN(len(below)/512) * 512
		b := make([]byte, min(1+random.IntN(3*pageSize), len(below)-at))
		if err := o.read(b, int64(at)); err != nil || !bytes.Equal(b, model[at:][:len(b)]) {
			t.Fatalf("%d bytes at %d differ (%v)", len(b), at, err)
		}
		if _, _ = source.Read(b); i%4 == 0 && o.write(b, int64(at)) == nil {
			copy(model[at:], b)
		}
	}
	if !bytes.Equal(below, original) || bytes.Equal(model, original) {
		t.Error("writes have gone below, or nowhere")
	}
}
