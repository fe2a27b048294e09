//go:build actions

package lab

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
)

// TestConsoleBackups lets a browser go through console/tests/backups.test.ts.
func TestConsoleBackups(t *testing.T) {
	needBrowser(t)
	patient := Tuning{PeerInact: 5 * time.Second} // a browser is a heavy neighbour
	r := newReader(t, Options{Tune: patient})
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	r.ctx = ctx
	for _, node := range []string{"n1", "n2"} {
		own := disks.OwnFilesOf(r.Dir(), node)
		r.must(os.MkdirAll(own, 0o755))
		r.shell(node, "holdfast pool add -y "+node+":"+r.loopDisk(filepath.Join(own, "empty.disk"), "2G"))
	}
	r.shell("n1", "holdfast service create postgresql shop -y --size 128M --address 10.77.1.150/24 --dir /run/shop")
	browse(ctx, t, r.Lab, "test:backups", "DIR="+r.home)
}
