//go:build actions

package lab

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
)

// TestConsoleService lets a browser go through console/tests/service.test.ts.
func TestConsoleService(t *testing.T) {
	needBrowser(t)
	patient := Tuning{PeerInact: 5 * time.Second} // a browser is a heavy neighbour
	r := newReader(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes",
		Tune: patient})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	r.ctx = ctx
	r.must(r.AddPoints(ctx))
	programs, major := r.newestPostgres()
	for _, node := range r.Nodes() {
		own := disks.OwnFilesOf(r.Dir(), node)
		r.must(os.MkdirAll(own, 0o755))
		r.loopDisk(filepath.Join(own, "empty.disk"), "3G")
		if programs != "" {
			r.addPostgres(node, programs, major)
		}
	}
	present := r.shell("n1", "ls /usr/lib/postgresql | sort -n | head -n 1")
	browse(ctx, t, r.Lab, "test:service", "DIR="+r.home, "VERSION="+strings.TrimSpace(present), "MAJOR="+major)
}
