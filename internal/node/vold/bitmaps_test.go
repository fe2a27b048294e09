//go:build linux

package vold

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestIncrementalBackup with the tools of libnbd and QEMU, as docs/tasks/snapshots.md describes it.
func TestIncrementalBackup(t *testing.T) {
	h, s := newSnapshotHost(t, 2)
	take := func(name string) (uri string) {
		q := snapshotOf("", "", "v")
		q.Names, q.ReadOnly = map[string]string{"v": name}, true
		do(h, s.Create, q)
		s.reaches(name, "ready")
		return "nbd+unix:///?socket=" + h.socket("g/"+name)
	}
	backup := filepath.Join(h.dir, "backup")
	h.tool("nbdcopy", take("monday"), backup)
	s.expect("v", "write -P 2 1M 1M", "write -z 6M 1M")
	tuesday := take("tuesday")

	const context = "qemu:dirty-bitmap:monday"
	if out := h.tool("nbdinfo", tuesday); !strings.Contains(out, context) {
		t.Errorf("the bitmap is not offered:\n%s", out)
	}
	totals := strings.Join(strings.Fields(h.tool("nbdinfo", "--totals", "--map="+context, tuesday)), " ")
	if !strings.Contains(totals, "2097152 25.0% 1 dirty") {
		t.Errorf("nbdinfo finds %s", totals)
	}
	// QEMU shows what is dirty as if it had no data.
	options := "driver=nbd,server.type=unix,server.path=" + h.socket("g/v") + ",x-dirty-bitmap=" + context
	out := h.tool("qemu-img", "map", "--output=json", "--image-opts", options)
	if strings.Count(out, `"data": false`) != 2 || !strings.Contains(out, `"start": 6291456, "length": 1048576`) {
		t.Errorf("qemu-img finds\n%s", out)
	}

	h.tool("/usr/bin/python3", "-c", copyDirty, tuesday, context, backup)
	h.tool("qemu-img", "compare", "-f", "raw", "-F", "raw", backup, tuesday)
}

// copyDirty asks for two contexts at once, as backup programs do.
const copyDirty = `
import nbd, sys
uri, bitmap, path = sys.argv[1:]
h = nbd.NBD()
h.add_meta_context("base:allocation")
h.add_meta_context(bitmap)
h.connect_uri(uri)
at = 0
with open(path, "r+b") as backup:
    while at < h.get_size():
        got = {}
        h.block_status(h.get_size() - at, at, lambda context, _, runs, err: got.update({context: runs}))
        assert len(got) == 2, got
        for length, dirty in zip(got[bitmap][::2], got[bitmap][1::2]):
            if dirty:
                backup.seek(at)
                backup.write(h.pread(length, at))
            at += length
`
