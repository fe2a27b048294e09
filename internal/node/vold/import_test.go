package vold

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// BenchmarkImport of a group with many mirrored volumes, until all are served, and those that are attached are block
// devices.
func BenchmarkImport(b *testing.B) {
	for _, c := range []struct{ volumes, attached int }{{200, 0}, {50, 50}} {
		b.Run(fmt.Sprintf("%d volumes, %d attached", c.volumes, c.attached), func(b *testing.B) {
			h := newHostIn(b, b.TempDir())
			paths := []string{filepath.Join(h.dir, "a"), filepath.Join(h.dir, "b")}
			do(h, h.disks.Init, &v1.InitDiskRequest{Paths: paths, CreateSize: 4 << 30})
			do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
			for i := range c.volumes {
				name := fmt.Sprintf("v%d", i)
				do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: name, Size: 1 << 20,
					Rules: &v1.VolumeRules{Mirrors: 2}})
				if i < c.attached {
					do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/" + name})
				}
			}
			// Deporting detaches volumes; after a restart they are attached again.
			for b.Loop() {
				b.StopTimer()
				if c.attached == 0 {
					do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
					b.StartTimer()
					do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
					continue
				}
				h.stopVold()
				_ = h.iod.Process.Signal(unix.SIGTERM)
				_ = h.iod.Wait()
				if err := os.RemoveAll(filepath.Join(h.dir, "dev")); err != nil {
					b.Fatal(err)
				}
				h.startIod()
				b.StartTimer()
				h.startVold()
				h.until("all are devices", func() bool {
					links, _ := filepath.Glob(filepath.Join(h.dir, "dev", "data", "*"))
					return len(links) == c.attached
				})
			}
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.iod.Process.Pid))
			if err != nil {
				b.Fatal(err)
			}
			if m := regexp.MustCompile(`VmRSS:\s+(\d+)`).FindSubmatch(status); m != nil {
				kib, _ := strconv.Atoi(string(m[1]))
				b.ReportMetric(float64(kib>>10), "iod-MiB")
			}
		})
	}
}
