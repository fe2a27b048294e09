package backup

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// A slowDisk takes the same time for each request.
type slowDisk struct {
	io.ReaderAt
	each time.Duration
}

func (d slowDisk) ReadAt(b []byte, at int64) (int, error) {
	time.Sleep(d.each)
	return d.ReaderAt.ReadAt(b, at)
}

func TestBackupGivesWayToWriters(t *testing.T) {
	data := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	for _, c := range []struct {
		isBusy     bool
		each, want time.Duration
	}{
		{false, 100 * time.Microsecond, 100 * time.Microsecond},
		{true, 100 * time.Microsecond, 4 * (1 + restFactor) * 100 * time.Microsecond},
		{true, time.Second, 4 * (time.Second + longestRest)},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := pacedReader{&pace{}, slowDisk{bytes.NewReader(data), c.each}}
			r.isBusy.Store(c.isBusy)
			got, began := make([]byte, 1<<20), time.Now()
			if n, err := r.ReadAt(got, 4096); err != nil || !bytes.Equal(got[:n], data[4096:][:1<<20]) {
				t.Errorf("%+v: %d other bytes, %v", c, n, err)
			}
			if took := time.Since(began); took != c.want {
				t.Errorf("%+v: it has taken %v", c, took)
			}
			if n, err := r.ReadAt(got, 3<<19); n != 1<<19 || err == nil {
				t.Errorf("%+v: at the end: %d, %v", c, n, err)
			}
		})
	}
}
