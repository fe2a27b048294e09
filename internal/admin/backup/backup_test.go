package backup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func TestDiffStream(t *testing.T) {
	const high = "\x00\x00\x00\x00\x00\x00\x00"
	const want = "rbd diff v1\n" + "s\x08" + high +
		"w\x01" + high + "\x02" + high + "bc" + "z\x04" + high + "\x03" + high + "e"
	var out strings.Builder
	a := admin.Session{Out: &out}
	m := &v1.DiffSnapshotsResponse{Size: 8, Ranges: []*v1.ChangedRange{{Offset: 1, Length: 2}, {Offset: 4, Length: 3}}}
	if err := streamDiff(t.Context(), a, m, strings.NewReader("abcd\x00\x00\x00h")); err != nil ||
		out.String() != want {
		t.Errorf("%q, %v", out.String(), err)
	}
	out.Reset()
	if streamDiff(t.Context(), a, m, strings.NewReader("abcd")) == nil || strings.HasSuffix(out.String(), "e") {
		t.Errorf("the stream of a snapshot that can't be read looks complete: %q", out.String())
	}
}

func TestDiffIntoKeepsAnImageFromATornSnapshot(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, []byte("good"), 0o600); err != nil {
		t.Fatal(err)
	}
	first, second := imaged{size: 4}, imaged{size: 4, flaw: "snapshot tue is torn"}
	m := &v1.DiffSnapshotsResponse{Size: 4}
	err := patchImage(t.Context(), admin.Session{}, first, second, path, m, strings.NewReader("torn"))
	if left, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), "is torn") || string(left) != "good" {
		t.Errorf("%v, and the image has %q", err, left)
	}
}

func TestDiffIntoTakesOnlyFiles(t *testing.T) {
	err := patchImage(t.Context(), admin.Session{}, imaged{}, imaged{}, t.TempDir(), &v1.DiffSnapshotsResponse{}, nil)
	if err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Error(err)
	}
}

func TestDiffIntoRefusesAnotherImage(t *testing.T) {
	a, path := admin.Session{}, filepath.Join(t.TempDir(), "image")
	night := func(name string, size int64) imaged { return imaged{name: name, identity: name, size: size} }
	patch := func(from, to imaged, content string, at, length int64) error {
		m := &v1.DiffSnapshotsResponse{Size: to.size, Ranges: []*v1.ChangedRange{{Offset: at, Length: length}}}
		return patchImage(t.Context(), a, from, to, path, m, strings.NewReader(content))
	}
	expect := func(err error, refused bool, want string) {
		t.Helper()
		if got, _ := os.ReadFile(path); (err != nil) != refused || string(got) != want {
			t.Fatalf("the image has %q, want %q; %v", got, want, err)
		}
	}
	mon, tue, wed, thu := night("mon", 4), night("tue", 4), night("wed", 6), night("thu", 6)
	expect(os.WriteFile(path, []byte("aaaa"), 0o600), false, "aaaa")
	expect(patch(tue, wed, "baacdd", 3, 3), true, "aaaa")
	expect(patch(mon, tue, "baaa", 0, 1), false, "baaa")
	expect(patch(tue, wed, "baacdd", 3, 3), false, "baacdd")
	expect(patch(tue, wed, "baacdd", 3, 3), false, "baacdd") // as after an interruption
	expect(os.WriteFile(path, []byte("other!"), 0o600), false, "other!")
	expect(os.Chtimes(path, time.Time{}, time.Unix(1, 0)), false, "other!") // clocks of file systems are coarse
	expect(patch(wed, thu, "bEacdd", 1, 1), true, "other!")
}

// TestDiffIntoAcrossAGrowth: the ranges leave out new space that has zeroes. The image has no stamp, so it is compared.
func TestDiffIntoAcrossAGrowth(t *testing.T) {
	const want = "aa\x00\x00b\x00"
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, []byte("aa"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := &v1.DiffSnapshotsResponse{Size: 6, Ranges: []*v1.ChangedRange{{Offset: 4, Length: 1}}}
	err := patchImage(t.Context(), admin.Session{}, imaged{size: 2}, imaged{size: 6}, path, m, strings.NewReader(want))
	if got, _ := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the image has %q: %v", got, err)
	}
}

// emptySnapshot is one hole, and counts the bytes that are read.
type emptySnapshot struct{ size, read int64 }

func (s *emptySnapshot) Holes() (block.Spans, error) { return block.Spans{{To: s.size}}, nil }

func (s *emptySnapshot) ReadAt(b []byte, _ int64) (int, error) {
	clear(b)
	s.read += int64(len(b))
	return len(b), nil
}

func TestDiffIntoComparesNoCommonHoles(t *testing.T) {
	const size = 1 << 30
	for _, stray := range []string{"", "data where the snapshot has a hole"} {
		f, err := os.CreateTemp(t.TempDir(), "image")
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte(stray), size/2)
		if err := errors.Join(err, f.Truncate(size), f.Close()); err != nil {
			t.Fatal(err)
		}
		snapshot, m := &emptySnapshot{size: size}, &v1.DiffSnapshotsResponse{Size: size}
		err = patchImage(t.Context(), admin.Session{}, imaged{size: size}, imaged{size: size}, f.Name(), m, snapshot)
		if (err == nil) != (stray == "") || snapshot.read > 2<<20 {
			t.Errorf("with %q, %d bytes were read: %v", stray, snapshot.read, err)
		}
	}
}

func TestDiffIntoRefusesAnImageInWork(t *testing.T) {
	f, err := os.CreateTemp(t.TempDir(), "image")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	err = patchImage(t.Context(), admin.Session{}, imaged{}, imaged{}, f.Name(), &v1.DiffSnapshotsResponse{}, nil)
	if err == nil || !strings.Contains(err.Error(), "another program is updating") {
		t.Errorf("UNSAFE: a second run ends with %v", err)
	}
}
