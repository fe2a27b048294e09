package disksig

import (
	"compress/gzip"
	"io"
	"os"
	"testing"
)

// TestFindEnd has the last MiB of disks of 64 MiB as the tools themselves left them; those of MD by the layout that
// mdadm checks.
func TestFindEnd(t *testing.T) {
	const size = 64 << 20
	if what := FindEnd(make([]byte, TailBytes), size); what != "" {
		t.Error(what)
	}
	for name, want := range map[string]string{"drbd-8": drbd, "drbd-9": drbd, "gpt": gpt, "lvm": lvmMetadata,
		"md-0.90": md, "md-1.0": md, "zfs": zfsPool} {
		f, err := os.Open("testdata/" + name + ".gz")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		z, err := gzip.NewReader(f)
		if err != nil {
			t.Fatal(err)
		}
		tail, err := io.ReadAll(z)
		if err != nil {
			t.Fatal(err)
		}
		if what := FindEnd(tail, size); what != want {
			t.Errorf("%s was taken for %q", name, what)
		}
		if what := FindEnd(tail[:len(tail)-1], size-1); what != "" && name != "zfs" && name != "lvm" {
			t.Errorf("%s at another place was taken for %q", name, what)
		}
	}
}

// TestEndings: each of them is found on disks whose size is a multiple of nothing large.
func TestEndings(t *testing.T) {
	for _, size := range []int64{64 << 20, 1000204886016, 64<<20 + 512, 3 << 20} {
		tail := make([]byte, TailBytes)
		for _, e := range endings {
			clear(tail)
			at := e.at(size) - (size - TailBytes)
			if at < 0 || at+int64(len(e.magic)) > TailBytes {
				t.Fatalf("%s is not at the end of %d bytes", e.what, size)
			}
			copy(tail[at:], e.magic)
			if what := FindEnd(tail, size); what != e.what {
				t.Errorf("%s was taken for %q", e.what, what)
			}
		}
	}
}
