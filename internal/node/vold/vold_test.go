//go:build linux

package vold

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/iod"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

const iodVariable = "HOLDFAST_TEST_IOD" // run directory

// TestMain is iod where it is asked to be: a data path that can be killed is a process of its own.
func TestMain(m *testing.M) {
	dir := os.Getenv(iodVariable)
	if len(os.Args) > 1 && os.Args[1] == attach.HelperCommand {
		os.Exit(attach.Helper(os.Args[2:], os.Stdout, os.Stderr))
	}
	if dir == "" {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	if err := iod.Run(ctx, iod.Options{RunDir: dir, StateDir: filepath.Join(dir, "..", "state")}); err != nil {
		panic(err)
	}
}

// host is a machine with vold in this process, iod in another one, and disks that are files.
type host struct {
	t       testing.TB
	dir     string // state and run directory
	disks   v1.DiskServiceClient
	groups  v1.DiskGroupServiceClient
	volumes v1.VolumeServiceClient
	tasks   v1.TaskServiceClient
	moves   v1.MoveServiceClient
	tiers   v1.TierServiceClient
	health  manager.Health
	iod     *exec.Cmd
	cancel  context.CancelFunc
	ended   chan error
}

func newHost(t *testing.T) *host { return newHostIn(t, t.TempDir()) }

func newHostIn(t testing.TB, dir string) *host {
	h := &host{t: t, dir: dir}
	path := filepath.Join(h.dir, "run", SocketName)
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
	h.disks, h.groups = v1.NewDiskServiceClient(client, "http://vold"), v1.NewDiskGroupServiceClient(client, "http://vold")
	h.volumes, h.tasks = v1.NewVolumeServiceClient(client, "http://vold"), v1.NewTaskServiceClient(client, "http://vold")
	h.moves = v1.NewMoveServiceClient(client, "http://vold")
	h.tiers = v1.NewTierServiceClient(client, "http://vold")
	h.startIod()
	h.startVold()
	t.Cleanup(func() {
		h.stopVold()
		_ = h.iod.Process.Signal(unix.SIGTERM)
		_ = h.iod.Wait()
	})
	return h
}

func (h *host) startIod() {
	h.t.Helper()
	run := filepath.Join(h.dir, "run")
	h.iod = exec.Command(cmp.Or(os.Getenv(testkit.PlainIodVariable), os.Args[0]))
	h.iod.Env = append(os.Environ(), iodVariable+"="+run)
	h.iod.Stderr = h.t.Output()
	if err := h.iod.Start(); err != nil {
		h.t.Fatal(err)
	}
	h.answers(filepath.Join(run, iodSocket))
}

func (h *host) startVold() {
	h.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	h.cancel, h.ended = cancel, make(chan error, 1)
	log := slog.New(slog.NewTextHandler(h.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	go func() {
		h.ended <- Run(ctx, Options{
			StateDir: filepath.Join(h.dir, "state"), RunDir: filepath.Join(h.dir, "run"), OnlyFiles: true,
			Devices: filepath.Join(h.dir, "dev"), Hooks: filepath.Join(h.dir, "hooks"), Log: log, Health: h.health,
		})
	}()
	h.answers(filepath.Join(h.dir, "run", SocketName))
}

func (h *host) stopVold() {
	if h.cancel == nil {
		return
	}
	h.cancel()
	if err := <-h.ended; err != nil {
		h.t.Errorf("vold: %v", err)
	}
	h.cancel = nil
}

func (h *host) answers(socket string) {
	h.t.Helper()
	h.until(socket+" answers", func() bool {
		c, err := net.Dial("unix", socket)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

// until something is so: the daemons tell nobody, so it is looked for.
func (h *host) until(what string, ok func() bool) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			testkit.TimedOut(h.t, "waited in vain until %s", what)
		}
	}
}

func do[Q, R any](h *host, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q) *R {
	h.t.Helper()
	r, err := f(h.t.Context(), connect.NewRequest(q))
	if err != nil {
		h.t.Fatal(err)
	}
	return r.Msg
}

// refuses a request with words that contain want.
func refuses[Q, R any](h *host, want string, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q) {
	h.t.Helper()
	if _, err := f(h.t.Context(), connect.NewRequest(q)); err == nil || !strings.Contains(err.Error(), want) {
		h.t.Errorf("%T: %v, want %q", q, err, want)
	}
}

func (h *host) files(names ...string) (paths []string) {
	for _, n := range names {
		paths = append(paths, filepath.Join(h.dir, n))
	}
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: paths, CreateSize: 128 << 20})
	return paths
}

func (h *host) volume(name string) *v1.VolumeInfo {
	h.t.Helper()
	return do(h, h.volumes.Show, &v1.ShowVolumeRequest{Volume: name}).Volume
}

func (h *host) becomes(name string, state v1.VolumeState) {
	h.t.Helper()
	h.until(fmt.Sprintf("volume %s is %v", name, state), func() bool { return h.volume(name).State == state })
}

// TestLife of a group: everything that people do with it, with a restart of each daemon and a move to another machine.
func TestLife(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"left=" + paths[0], "right=" + paths[1]}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 20 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.becomes("data/web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "web", Plex: 1})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED)
	refuses(h, "the last complete copy", h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "web"})
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "web", Plex: 1, Online: true})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	iops := int64(-1)
	refuses(h, "or more", h.volumes.Set, &v1.SetVolumeRequest{Volume: "web", Iops: &iops})
	refuses(h, "or more", h.volumes.Set, &v1.SetVolumeRequest{Volume: "web", DirtyLimit: &iops})
	limited := &v1.SetVolumeRequest{Volume: "web", DirtyLimit: new(int64(5))}
	if v := do(h, h.volumes.Set, limited).Volume; v.DirtyLimit != 5 {
		t.Errorf("the dirty limit is %d", v.DirtyLimit)
	}
	iops = 10000
	if v := do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "web", Iops: &iops}).Volume; v.Limits.GetIops() != iops {
		t.Errorf("limits: %v", v.Limits)
	}

	refuses(h, "would shrink", h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "web", Size: 1 << 20})
	if v := do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "web", Size: 30 << 20}).Volume; v.Size != 30<<20 {
		t.Errorf("grown to %d bytes", v.Size)
	}
	do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "right", Path: paths[2]})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if v := h.volume("web"); len(v.Plexes) != 2 || v.Plexes[1].Disks[0] != "right" {
		t.Errorf("after the replacement: %v", v.Plexes)
	}

	// Whoever comes back goes on from what the disks and the other one know (V3).
	h.stopVold()
	h.startVold()
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if err := h.iod.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = h.iod.Wait()
	h.startIod()
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	refuses(h, "there is no volume web", h.volumes.Show, &v1.ShowVolumeRequest{Volume: "web"})
	other := newHost(t)
	refuses(other, "no disk that is here", other.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	refuses(other, "is not a Holdfast disk", other.groups.Import,
		&v1.ImportDiskGroupRequest{Group: "data", Paths: []string{paths[0], "/proc/self/exe"}})
	do(other, other.groups.Import, &v1.ImportDiskGroupRequest{Group: "data", Paths: []string{paths[0], paths[2]}})
	other.stopVold()
	other.startVold() // it knows them from now on
	other.becomes("data/web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	refuses(other, "has 1 volumes", other.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "data"})
	do(other, other.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "web"})
	do(other, other.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "data"})
}

// TestRefusals change nothing, and say what to do.
func TestRefusals(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b")
	refuses(h, "is there already", h.disks.Init, &v1.InitDiskRequest{Paths: paths[:1], CreateSize: 1 << 30})
	refuses(h, "a path must begin with /", h.disks.Init, &v1.InitDiskRequest{Paths: []string{"a"}})
	refuses(h, "is not prepared: holdfast disk init", h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{h.dir}})
	refuses(h, `group "../x"`, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "../x", Disks: paths})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths[:1]})
	refuses(h, "there is a disk group g already", h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: paths[1:]})
	refuses(h, "not enough space", h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 40})
	refuses(h, "is not imported here", h.volumes.Create, &v1.CreateVolumeRequest{Group: "x", Name: "v", Size: 1 << 20})
	refuses(h, "there is no task", h.tasks.Set, &v1.SetTaskRequest{Id: "copy:g/v:0"})
	refuses(h, "it belongs to a disk group", h.disks.Clear, &v1.ClearDiskRequest{Path: paths[0]})
	refuses(h, "not a copy of another disk", h.disks.Identify, &v1.IdentifyDiskRequest{Path: paths[0]})
	refuses(h, "has no plex 1", h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "w", Size: 1 << 20, ReadPolicy: "prefer:1"})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v"})
	refuses(h, "has no plex 7", h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", ReadPolicy: proto.String("prefer:7")})
	refuses(h, "one line of printable", h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", Comment: proto.String("\x1b[2J")})
	refuses(h, "at most 500 bytes", h.volumes.Set,
		&v1.SetVolumeRequest{Volume: "v", Tags: map[string]string{"a": strings.Repeat("x", 501)}})
	refuses(h, `tag "a b"`, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", Tags: map[string]string{"a b": "c"}})
	refuses(h, "is disk g01 of group g already", h.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: paths[:1]})
	refuses(h, "write KIND=NAME", h.groups.SetDisk, &v1.SetDiskRequest{Group: "g", Disk: "g01", Domains: []string{"rack"}})
	refuses(h, "volumes use disk", h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "g", Disk: "g01"})

	if n := len(do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes); n != 1 {
		t.Errorf("%d volumes", n)
	}
}

// lookEvery is how often the manager looks by itself. What takes that long has missed its news.
const lookEvery = 5 * time.Second

func (d dataPath) state(ctx context.Context) (*iodpb.StateResponse, error) {
	r, err := d.State(ctx, connect.NewRequest(&iodpb.StateRequest{}))
	if err != nil {
		return nil, err
	}
	return r.Msg, nil
}

// pauseIod returns when all threads of iod have stopped. For a moment after the signal, they still serve requests.
func (h *host) pauseIod() {
	h.t.Helper()
	if err := h.iod.Process.Signal(unix.SIGSTOP); err != nil {
		h.t.Fatal(err)
	}
	if err := unix.Waitid(unix.P_PID, h.iod.Process.Pid, nil, unix.WSTOPPED|unix.WNOWAIT, nil); err != nil {
		h.t.Fatal(err)
	}
}
