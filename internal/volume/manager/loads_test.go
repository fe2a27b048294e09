package manager

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/writeload"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// writer is an iod to each of whose volumes 4 KiB were written in each second since it began.
type writer struct {
	*rig
	began time.Duration
	files map[ondisk.ID][]byte
}

func (w *writer) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	answer, err := w.rig.Call(ctx, q)
	if state, ok := answer.(*iodpb.StateResponse); ok {
		for _, v := range state.Volumes {
			n := int64((w.now - w.began) / time.Second)
			v.Counters = &iodpb.Counters{Writes: n, WriteBytes: n * 4096}
		}
	}
	return answer, err
}

func (w *writer) Read(id ondisk.ID) ([]byte, error) { return w.files[id], nil }

func (w *writer) Write(id ondisk.ID, b []byte) error {
	if w.files[id] = b; b == nil {
		delete(w.files, id)
	}
	return nil
}

func TestLoadIsRecordedAcrossRestarts(t *testing.T) {
	r := newRig(t, false, "a")
	w := &writer{rig: r, files: map[ondisk.ID][]byte{}}
	watch := func() {
		r.m.Iod, r.m.LoadFiles = w, w
		r.m.Date = func() time.Time { return time.Unix(1e9, 0).Add(r.now) }
		r.Go(r.m.keepSampling)
	}
	pass := func(d time.Duration) { r.run(func() { r.Sleep(t.Context(), d) }) }
	advise := &v1.AdviseRequest{Group: "g", Volumes: []string{"x", "y", "x"}}
	expect := func(seconds int) {
		t.Helper()
		var length time.Duration
		var logged int64
		r.run(func() {
			answer, err := r.m.Do(t.Context(), Caller{}, advise)
			if err != nil {
				t.Error(err)
				return
			}
			for _, s := range answer.(*v1.AdviseResponse).Samples {
				length, logged = length+s.Length.AsDuration(), logged+s.Logged
			}
		})
		got := fmt.Sprint(length.Round(writeload.SampleEvery),
			(time.Duration(logged/2/8192) * time.Second).Round(writeload.SampleEvery))
		if want := time.Duration(seconds) * time.Second; got != fmt.Sprint(want, want) {
			t.Errorf("measured, and written: %s; want %v", got, want)
		}
	}
	r.must(&v1.CreateDiskGroupRequest{Name: "g", Disks: []string{"/a"}})
	for _, name := range []string{"x", "y"} {
		r.must(&v1.CreateVolumeRequest{Group: "g", Name: name, Size: 4 << 20, Rules: &v1.VolumeRules{}})
	}
	watch()
	if err := r.ask(advise); err == nil || !strings.Contains(err.Error(), "g/x --collect") {
		t.Errorf("without a record: %v", err)
	}
	r.must(&v1.CollectLoadRequest{Group: "g", Volumes: []string{"x", "y"}})
	pass(35 * time.Second)
	expect(30)
	w.began = r.now // iod restarts, and that interval is unknown
	r.m.IodUp()
	pass(60 * time.Second)
	expect(80)
	r.boot()
	watch()
	pass(25 * time.Second)
	expect(80)                                      // 70 s were saved, and the first reading gives no sample
	for _, volume := range []string{"g/x", "g/y"} { // a record that pauses is saved at once
		r.must(&v1.StopVolumeRequest{Volume: volume})
	}
	pass(writeload.SampleEvery)
	r.boot()
	watch()
	expect(80)
	r.must(&v1.CollectLoadRequest{Group: "g", Volumes: []string{"x"}, Stop: true})
	r.must(&v1.DeleteVolumeRequest{Volume: "g/y"})
	if pass(writeload.SampleEvery); len(w.files) != 0 {
		t.Errorf("%d records are left", len(w.files))
	}
}
