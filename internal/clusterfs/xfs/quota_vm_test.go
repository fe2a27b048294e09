//go:build linux && vm

package xfs

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// testDisk is an XFS on a kernel that has quotas, which not every machine's has.
type testDisk struct {
	*Disk
	t *testing.T
}

func newTestDisk(t *testing.T) *testDisk {
	const device = "/dev/loop0"
	script := "busybox truncate -s 320M /xfs; busybox losetup " + device + " /xfs; " +
		"mkfs.xfs -q -l " + LogOptions + " " + device
	cmd := exec.Command("/bin/sh", "-ec", script)
	cmd.Env = append(os.Environ(), "PATH=/bin")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	unix.Umask(0)
	d := &testDisk{Disk: &Disk{device: device}, t: t}
	d.mount()
	t.Cleanup(func() { d.Close() })
	return d
}

func (d *testDisk) mount() {
	var err error
	if d.Disk, err = Mount(d.device); err != nil {
		d.t.Fatal(err)
	}
}

func (d *testDisk) expect(what string, got fs.Errno, want unix.Errno) {
	d.t.Helper()
	if unix.Errno(got) != want {
		d.t.Fatalf("%s: %v, not %v", what, unix.Errno(got), want)
	}
}

func (d *testDisk) create(dir fs.Handle, name string, mode, uid, gid uint32) (fs.Handle, fs.Errno) {
	create := &fspb.Create{Name: []byte(name), Mode: mode, Uid: uid, Gid: gid}
	if _, errno := d.Apply(&fspb.Change{File: dir, Kind: &fspb.Change_Create{Create: create}}, nil); errno != fs.OK {
		return 0, errno
	}
	return d.Lookup(dir, []byte(name))
}

// fill writes 4 MiB to a file, and returns the first error.
func (d *testDisk) fill(h fs.Handle) (errno fs.Errno) {
	for i := uint64(0); i < 4 && errno == fs.OK; i++ {
		_, errno = d.Apply(&fspb.Change{File: h, Kind: &fspb.Change_Write{Write: i << 20}}, make([]byte, 1<<20))
	}
	return errno
}

func (d *testDisk) quotas(q *fspb.Quota) []*fspb.Quota {
	r := d.Query(&fspb.Request{Op: &fspb.Request_Quota{Quota: q}})
	d.expect("quota", r.GetErrno(), 0)
	return r.GetQuotas()
}

func TestVMQuotas(t *testing.T) {
	const user, group = 1000, 2000
	d := newTestDisk(t)
	shop, errno := d.create(fs.Root, "shop", unix.S_IFDIR|0o755, 0, 0)
	d.expect("mkdir", errno, 0)
	project := d.Query(&fspb.Request{File: shop, Op: &fspb.Request_Project{Project: &fspb.Project{}}})
	d.expect("project", project.GetErrno(), 0)
	_, errno = d.Apply(&fspb.Change{File: shop, Kind: &fspb.Change_JoinProject{JoinProject: fs.Root}}, nil)
	d.expect("join", errno, 0)
	cases := []struct {
		kind         fspb.Quota_Kind
		id, uid, gid uint32
		dir          fs.Handle
		files        uint64
		refusal      unix.Errno
		path         string
	}{
		{fspb.Quota_KIND_USER, user, user, 0, fs.Root, 1, unix.EDQUOT, ""},
		{fspb.Quota_KIND_GROUP, group, 7, group, fs.Root, 1, unix.EDQUOT, ""},
		{fspb.Quota_KIND_PROJECT, uint32(project.GetCount()), 0, 0, shop, 2, unix.ENOSPC, "/shop"},
	}
	for _, c := range cases {
		d.quotas(&fspb.Quota{Kind: c.kind, Id: c.id, MaxBytes: new(uint64(2 << 20)), MaxFiles: &c.files})
	}
	d.Close()
	d.mount() // as the next server
	for _, c := range cases {
		name := c.kind.String()
		h, errno := d.create(c.dir, name, unix.S_IFREG|0o644, c.uid, c.gid)
		d.expect(name+": the last file", errno, 0)
		d.expect(name+": too much data", d.fill(h), c.refusal)
		_, errno = d.create(c.dir, name+"2", unix.S_IFREG|0o644, c.uid, c.gid)
		d.expect(name+": a file too many", errno, c.refusal)
		counted := func(q *fspb.Quota) bool {
			return q.GetId() == c.id && q.GetBytes() >= 1<<20 && q.GetBytes() <= q.GetMaxBytes() &&
				q.GetFiles() == c.files && string(q.GetPath()) == c.path
		}
		if all := d.quotas(&fspb.Quota{Kind: c.kind}); !slices.ContainsFunc(all, counted) {
			t.Errorf("%s: %v", name, all)
		}
	}
	spares, _ := d.MakeSpares(&fspb.Spares{Count: 4, Uid: user})
	if len(spares) > 0 {
		t.Errorf("a user at the limit gets %d spares", len(spares))
	}

	// Under SELinux each directory has a label.
	if err := unix.Fsetxattr(d.hiddenDir, "security.selinux", []byte("system_u:object_r:var_t:s0"), 0); err != nil {
		t.Fatal(err)
	}
	if spares, _ := d.MakeSpares(&fspb.Spares{Count: 4}); len(spares) != 4 {
		t.Errorf("root gets %d spares of 4 in a directory with a label", len(spares))
	}
}
