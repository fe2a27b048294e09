package disks

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// files that are disks.
func files(t *testing.T, n int) (paths []string) {
	t.Helper()
	dir := t.TempDir()
	for i := range n {
		path := filepath.Join(dir, fmt.Sprintf("disk%d.img", i+1))
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, 32<<20); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

// host that sees some paths.
func host(t *testing.T, name byte, paths ...string) *machine {
	t.Helper()
	return hostIn(t, t.TempDir(), name, paths...)
}

// machine is a host's session on real devices.
type machine struct {
	*session.Set
	*Devices
	host diskgroup.Host
	log  bytes.Buffer
}

const timeout = 30 * time.Second

// loops by test: all hosts of a test share one, so that each goes on while another one waits.
var loops = map[*testing.T]*live.Loop{}

func loopOf(t *testing.T) *live.Loop {
	if loops[t] == nil {
		loops[t] = live.New()
		t.Cleanup(loops[t].Close)
	}
	return loops[t]
}

func hostIn(t *testing.T, dir string, name byte, paths ...string) *machine {
	t.Helper()
	return nodeIn(t, dir, name, nil, paths...)
}

func nodeIn(t *testing.T, dir string, name byte, cluster session.Cluster, paths ...string) *machine {
	t.Helper()
	devices, err := Open(loopOf(t), Options{HostName: string(name), Directory: dir, Named: paths, OnlyNamed: true})
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{Devices: devices}
	m.host = diskgroup.Host{ID: ondisk.ID{name}, Name: string(name), Boot: ondisk.ID{name, 1}}
	logger := slog.New(slog.NewTextHandler(&m.log, nil))
	m.Set = session.New(session.Options{
		Env:  session.Env{Scheduler: loopOf(t).Scheduler, Date: time.Now, NewID: NewID, Log: logger},
		Host: m.host, Devices: devices, Cluster: cluster, Timeout: timeout,
	})
	return m
}

func cause(action string) *recordpb.Cause {
	return &recordpb.Cause{Time: timestamppb.New(time.Unix(1_800_000_000, 0)), Actor: "uid 0", Action: action}
}

// create a group of all paths.
func create(t *testing.T, s *machine, paths ...string) *session.Group {
	t.Helper()
	g := &recordpb.Group{Name: "data"}
	for i, path := range paths {
		d, err := Init(path, InitOptions{})
		if err != nil {
			t.Fatal(err)
		}
		g.Disks = append(g.Disks, d.Record(fmt.Sprintf("disk%02d", i+1), s.host))
	}
	group, err := s.Create(t.Context(), g, false, cause("create"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(group.Close)
	return group
}

func comment(g *session.Group, text string) *recordpb.Group {
	next := proto.CloneOf(g.Config())
	id := ondisk.ID{9}
	next.Volumes = []*recordpb.Volume{{Name: "v", Id: id[:], Comment: text}}
	return next
}

// importing a group that s sees now.
func importing(t *testing.T, s *machine, name string, o diskgroup.ImportOptions) (*session.Group, error) {
	return s.Import(t.Context(), s.Scan(t.Context()), name, o)
}

func TestLife(t *testing.T) {
	for n := 1; n <= 4; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			paths := files(t, n)
			a, b := host(t, 'a', paths...), host(t, 'b', paths...)
			g := create(t, a, paths...)
			if err := g.Commit(t.Context(), comment(g, "one"), cause("change")); err != nil {
				t.Fatal(err)
			}
			if _, err := importing(t, b, "data", diskgroup.ImportOptions{}); !errors.Is(err, diskgroup.ErrInUse) {
				t.Fatal(err)
			}
			if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause("deport")}); err != nil {
				t.Fatal(err)
			}
			g, err := importing(t, b, "data", diskgroup.ImportOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if c := g.Config(); c.GetVolumes()[0].GetComment() != "one" || len(c.GetDisks()) != n {
				t.Error(c)
			}
			if err := g.Commit(t.Context(), comment(g, "two"), cause("change")); err != nil {
				t.Fatal(err)
			}
			g.Close()
			// As after a crash: the lock is this host's.
			g, err = importing(t, b, "data", diskgroup.ImportOptions{})
			if err != nil || g.Config().GetVolumes()[0].GetComment() != "two" {
				t.Fatal(err)
			}
			g.Close()
		})
	}
}
