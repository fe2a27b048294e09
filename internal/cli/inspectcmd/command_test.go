package inspectcmd

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/admin/offline"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func run(t *testing.T, args ...string) (out, err string, status int) {
	t.Helper()
	var o, e strings.Builder
	status = cli.Main(t.Context(), kit.Streams{In: strings.NewReader(""), Out: &o, Err: &e},
		append([]string{"inspect"}, args...), Command())
	return o.String(), e.String(), status
}

// used disk of a group.
func used(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk.img")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 8<<20); err != nil {
		t.Fatal(err)
	}
	h := diskgroup.Host{ID: ondisk.ID{1}, Name: "n1", Boot: ondisk.ID{2}}
	loop := live.New()
	defer loop.Close()
	devices, err := disks.Open(loop, disks.Options{Directory: t.TempDir(), Named: []string{path}, OnlyNamed: true})
	if err != nil {
		t.Fatal(err)
	}
	env := session.Env{Scheduler: loop.Scheduler, Date: time.Now, NewID: disks.NewID, Log: slog.Default()}
	s := session.New(session.Options{Env: env, Host: h, Devices: devices, Timeout: time.Minute})
	d, err := disks.Init(path, disks.InitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	cause := &recordpb.Cause{Actor: "uid 0", Time: timestamppb.New(time.Unix(1_800_000_000, 0))}
	config := &recordpb.Group{
		Name: "data", Disks: []*recordpb.Disk{d.Record("disk01", h)},
		Site: &recordpb.Site{Name: "east", Key: []byte{1}},
	}
	g, err := s.Create(t.Context(), config, false, cause)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause}); err != nil {
		t.Fatal(err)
	}
	return path
}

var varies = regexp.MustCompile(`[0-9a-f]{32}|/\S*disk.img|file=\d+ born=[\d.]+`)

func TestDisk(t *testing.T) {
	path := used(t)
	out, said, status := run(t, "disk", path)
	if status != 0 || said != "" {
		t.Fatal(status, said)
	}
	want := `Path:     *
Size:     8388608 bytes
Disk:     *
Made on:  *
Group:    data (*), which calls it disk01
Lock:     free since 2027-01-15 08:00:00
Volumes:  4194304 bytes from 4194304 on

RECORD                 AT       SAYS
header, copy 0         0        sequence 3
header, copy 1         524288   sequence 3
configuration, slot 0  1048576  generation 1.1, "create" by uid 0 at 2027-01-15 08:00:00
configuration, slot 1  1572864  ! is empty
mark 0                 262144   ! is empty
mark 1                 786432   generation 1.1 was decided

Configuration of group data, generation 1.1
DISK    IDENTITY                          SIZE     COPY  LAST SEEN
disk01  *  8388608  yes   n1:*
`
	if got := varies.ReplaceAllString(out, "*"); got != want {
		t.Errorf("got\n%s", got)
	}
	out, _, status = run(t, "disk", path, "-o", "json")
	var v struct {
		Schema, Group string
		Configuration struct {
			Name string
			Site struct{ Name, Key string }
		}
	}
	if err := json.Unmarshal([]byte(out), &v); err != nil || status != 0 || v.Schema != offline.DiskSchema ||
		v.Configuration.Name != "data" {
		t.Error(err, status, out)
	}
	if site := v.Configuration.Site; site.Name != "east" || site.Key != "" {
		t.Errorf("the site is shown as %v", site)
	}
}

// TestDamaged: it goes on behind damage, says where it stopped, and never writes.
func TestDamaged(t *testing.T) {
	path := used(t)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		spoil func(b []byte) []byte
		says  string
		shows string
	}{
		"no header":        {func(b []byte) []byte { clear(b[:1<<20]); return b }, "no copy of its header can be used", "Configuration of group data"},
		"a file system":    {func(b []byte) []byte { copy(b, "XFSB"); return b }, "its beginning was overwritten", "Configuration of group data"},
		"truncated":        {func(b []byte) []byte { return b[:6<<20] }, "is smaller than its header says", "Configuration of group data"},
		"no configuration": {func(b []byte) []byte { b[1<<20+5000]++; clear(b[1<<20 : 1<<20+100]); return b }, "its newest configuration, generation 1, is damaged", "! is not a page"},
		"nothing":          {func(b []byte) []byte { clear(b); return b }, "not a disk of Holdfast", "! is empty"},
		"too short":        {func(b []byte) []byte { return b[:4096] }, "bytes are too few", "can't be read"},
	} {
		t.Run(name, func(t *testing.T) {
			bad := tt.spoil(append([]byte(nil), good...))
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			out, said, status := run(t, "disk", path)
			if status != errcode.ExitError || !strings.Contains(said, tt.says) || !strings.Contains(out, tt.shows) {
				t.Errorf("%d %s\n%s", status, said, out)
			}
			if after, err := os.ReadFile(path); err != nil || string(after) != string(bad) {
				t.Error("it has written", err)
			}
		})
	}
}

func TestUsage(t *testing.T) {
	for _, tt := range []struct {
		args   []string
		status int
		says   string
	}{
		{[]string{"disk"}, errcode.ExitUsage, "name one device"},
		{[]string{"disk", "/dev/holdfast-none"}, errcode.ExitUsage, "no such file"},
		{[]string{"disk", "x", "-o", "xml"}, errcode.ExitUsage, "table or json"},
		{[]string{"volume"}, errcode.ExitUsage, "there is no command"},
		{[]string{"disk", t.TempDir()}, errcode.ExitError, "neither a block device nor a regular file"},
	} {
		if out, said, status := run(t, tt.args...); status != tt.status || !strings.Contains(said, tt.says) {
			t.Errorf("%v: %d %s%s", tt.args, status, out, said)
		}
	}
}
