package vold

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Names in the run directory.
const (
	SocketName = "vold.sock"
	iodSocket  = "iod.sock"
)

const (
	// lookEvery is how often missing disks are looked for, and groups whose disks have come.
	lookEvery = 5 * time.Second
	// guardEvery is how often the locks of groups are read. A host that takes a group by force waits three times as long before it uses it.
	guardEvery = time.Second
)

// Options of the daemon.
type Options struct {
	// StateDir survives a reboot. Below it, volumes/ has the host's identity, its records of groups, saved configurations, and
	// which files are disks.
	StateDir string
	// RunDir does not: sockets and locks.
	RunDir string
	// OnlyFiles: do not look at the machine's block devices. For tests and labs.
	OnlyFiles bool
	// Devices is the directory in which block devices of volumes have their links. Empty: /dev/holdfast.
	Devices string
	Log     *slog.Logger
}

// Vold is the running daemon.
type Vold struct {
	options Options
	log     *slog.Logger
	iod     dataPath
	host    diskgroup.Host
	work    sync.WaitGroup
	late    chan struct{} // iod lacks something
	fresh   chan struct{} // a group is here that was not: iod may have told of it before

	// admin is held by who imports, deports or prepares disks.
	admin sync.Mutex

	set     *disks.Set
	cluster *cluster

	mu     sync.Mutex
	files  []string // disks that are files, or have been named by hand
	groups []*group // sorted by name
	// awaited groups are the cluster's, and this machine's since it has started: a vold before this one had them, and this one imports them once
	// clusterd can write their records. Nobody is told meanwhile that they are not here.
	awaited []*diskgroup.Finding
	// givenUp are shared groups that this vold had when the node's lease ended, or that were taken from it: they are its cluster's to place.
	givenUp map[ondisk.ID]bool
	// left alone: why groups of this host were not imported by themselves. Of admin.
	left map[string]string
}

// Run the daemon until ctx ends. Volumes are served on without it.
func Run(ctx context.Context, o Options) error {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	o.Devices = cmp.Or(o.Devices, "/dev/holdfast")
	nodeDir := o.StateDir
	o.StateDir = filepath.Join(o.StateDir, "volumes")
	for _, dir := range []string{o.StateDir, o.RunDir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	lock, err := supervise.Lock(filepath.Join(o.RunDir, keeper.VoldLockName)) // it tells who waits for vold that it runs
	if err != nil {
		return err
	}
	defer lock.Close()
	v := &Vold{options: o, log: o.Log, givenUp: map[ondisk.ID]bool{}, iod: dialIod(filepath.Join(o.RunDir, iodSocket)), late: make(chan struct{}, 1), fresh: make(chan struct{}, 1), left: map[string]string{}}
	if v.host, err = hostIdentity(o.StateDir); err != nil {
		return err
	}
	if v.files, err = v.readFiles(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if v.cluster, err = v.joinCluster(ctx, nodeDir); err != nil {
		return err
	}
	defer v.cluster.close()
	v.set, err = disks.Open(disks.Options{Cluster: v.cluster, Host: v.host, Directory: filepath.Join(o.StateDir, "groups"), Paths: v.files, OnlyPaths: o.OnlyFiles, Skip: v.presents, Seize: v.seize, GiveWay: 3 * guardEvery, Log: o.Log})
	if err != nil {
		return err
	}
	defer func() {
		cancel()
		v.work.Wait()
		for _, g := range v.imported() {
			g.Close() // it stays this host's
		}
	}()
	v.autoimport(ctx)
	stop, err := v.serve(ctx)
	if err != nil {
		return err
	}
	defer stop()
	v.work.Go(func() { v.watch(ctx) })
	v.work.Go(func() { v.tend(ctx) })
	v.work.Go(func() { v.relocate(ctx) })
	v.work.Go(func() { v.cluster.watch(ctx) })
	v.work.Go(func() { v.cluster.keepPaths(ctx) })
	v.work.Go(func() { v.cluster.follow(ctx) })
	v.work.Go(func() { v.guard(ctx) })
	<-ctx.Done()
	return nil
}

// hostIdentity is random, made once, and goes with the state directory: two hosts never share one, whatever they are called.
func hostIdentity(dir string) (h diskgroup.Host, err error) {
	h.Name, _ = os.Hostname()
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return h, err
	}
	if h.Boot, err = ondisk.ParseID(strings.TrimSpace(string(boot))); err != nil {
		return h, err
	}
	path := filepath.Join(dir, "host-id")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		_, _ = rand.Read(h.ID[:]) // never fails
		return h, writeFile(path, []byte(h.ID.String()+"\n"))
	}
	if err != nil {
		return h, err
	}
	if h.ID, err = ondisk.ParseID(strings.TrimSpace(string(text))); err != nil {
		return h, fmt.Errorf("%s: %w: restore it from a backup; with another identity this machine's disk groups are those of another one (holdfast dg import --clear-lock)", path, err)
	}
	return h, nil
}

// writeFile so that it is there whole or not at all.
func writeFile(path string, data []byte) error {
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func (v *Vold) serve(ctx context.Context) (stop func(), err error) {
	path := filepath.Join(v.options.RunDir, SocketName)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	old := unix.Umask(0o177)
	l, err := net.Listen("unix", path)
	unix.Umask(old)
	if err != nil {
		return nil, fmt.Errorf("socket of vold: %w", err)
	}
	srv := &http.Server{Handler: v.services(), ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withCaller, Protocols: new(http.Protocols)}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // gRPC
	v.work.Go(func() { _ = srv.Serve(l) })
	return func() { _ = srv.Close() }, nil
}

// services for people and programs of this machine, and for the other nodes of its cluster.
func (v *Vold) services() http.Handler {
	recorded := audited(v.cluster.life, v.log, v.cluster.stateDir, v.cluster.monitor)
	mux, shipped := http.NewServeMux(), connect.WithInterceptors(recorded, connect.UnaryInterceptorFunc(v.cluster.ship))
	mux.Handle(v1.NewDiskServiceHandler(diskService{v}, shipped))
	mux.Handle(v1.NewDiskGroupServiceHandler(groupService{v}, shipped))
	mux.Handle(v1.NewVolumeServiceHandler(volumeService{v}, shipped))
	mux.Handle(v1.NewTaskServiceHandler(taskService{v}, shipped))
	return mux
}

// autoimport the groups that this host had: at its start, and when their disks come later.
func (v *Vold) autoimport(ctx context.Context) {
	v.admin.Lock()
	defer v.admin.Unlock()
	scan := v.scan(ctx)
	left := map[string]string{}
	var awaited []*diskgroup.Finding
	view := v.cluster.now()
	alone := func(f *diskgroup.Finding, level slog.Level, why string) {
		id := f.Group.String()
		if left[id] = why; v.left[id] != why {
			v.log.Log(ctx, level, "a disk group is left alone; holdfast dg list says more", "group", f.Name, "reason", why)
		}
	}
	for _, f := range scan.Groups {
		if _, err := v.group(f.Group.String()); err == nil {
			continue
		}
		shared := len(f.Lock.GetCluster()) > 0
		v.mu.Lock()
		givenUp := v.givenUp[f.Group]
		v.mu.Unlock()
		if shared && (givenUp || ondisk.IDOf(f.Lock.GetBoot()) != v.host.Boot || view != nil && ondisk.IDOf(f.Lock.GetCluster()) != v.cluster.ID()) {
			alone(f, slog.LevelInfo, "its cluster decides which node imports it")
			continue
		}
		if ok, why := f.Autoimport(v.host); !ok {
			alone(f, slog.LevelInfo, why)
			continue
		}
		if shared && view.GetStopping() {
			alone(f, slog.LevelInfo, errStopping.Error())
			continue
		}
		if shared && !view.GetLease() {
			awaited = append(awaited, f)
			continue
		}
		o := diskgroup.ImportOptions{Shared: shared, Cause: record(cause{"vold", "import at start"}), Temporary: f.Lock.GetTemporary(), Rename: f.Lock.GetAs()}
		if _, err := v.group(cmp.Or(o.Rename, f.Name)); err == nil {
			alone(f, slog.LevelError, "another group of this name is imported: holdfast dg import "+f.Group.String()+" --as NAME")
			continue
		}
		g, err := v.set.Import(ctx, scan, f.Group.String(), o)
		if err != nil {
			alone(f, slog.LevelError, err.Error())
			continue
		}
		v.begin(ctx, g, scan)
	}
	if v.left = left; len(left) > 0 {
		v.disown(ctx, scan)
	}
	v.mu.Lock()
	fewer := len(awaited) < len(v.awaited)
	v.awaited = awaited
	v.mu.Unlock()
	if fewer {
		v.cluster.again() // commands wait for them
	}
}

// disown groups that another host has had since: whoever uses their volumes here must neither wait for ever, nor write there once the group is back.
func (v *Vold) disown(ctx context.Context, scan *disks.Scan) {
	state, err := v.iod.state(ctx)
	if err != nil {
		return // it has nothing, or tells when it answers again
	}
	for _, f := range scan.Groups {
		if _, err := v.group(f.Group.String()); err == nil {
			continue
		}
		if err := v.seizeFrom(ctx, state, f); err != nil {
			v.log.Error("users of volumes that another host has wait for them", "group", f.Name, "error", err)
		}
	}
}

// seize a group before it is imported.
func (v *Vold) seize(ctx context.Context, f *diskgroup.Finding) error {
	state, err := v.iod.state(ctx)
	if connect.CodeOf(err) == connect.CodeUnavailable {
		return nil // it does not run, and the next one has no volumes before it gets them
	}
	if err != nil {
		return err
	}
	return v.seizeFrom(ctx, state, f)
}

// seizeFrom the data path what it has of a group that another host has had since, and block devices that a former one has left: a mirror would go on
// with what it knew then, and bring old data back.
func (v *Vold) seizeFrom(ctx context.Context, state *iodpb.StateResponse, f *diskgroup.Finding) (err error) {
	if f.Config == nil || f.Lock.GetState() == recordpb.LockState_LOCK_STATE_HELD && ondisk.IDOf(f.Lock.GetHost()) == v.host.ID {
		return nil
	}
	var cut, gone [][]byte
	for _, d := range f.Config.Disks {
		if slices.ContainsFunc(state.Disks, func(x *iodpb.DiskState) bool { return bytes.Equal(x.Id, d.Id) }) {
			cut = append(cut, d.Id)
		}
	}
	for _, x := range f.Config.Volumes {
		if holds(state.Left, x.Id) {
			gone = append(gone, x.Id)
		}
	}
	if len(cut) > 0 {
		err = v.iod.revoke(ctx, cut)
	}
	return errors.Join(err, v.iod.remove(ctx, gone, true))
}

func holds(ids [][]byte, id []byte) bool {
	return slices.ContainsFunc(ids, func(x []byte) bool { return bytes.Equal(x, id) })
}

// awaits a group, by name or identity; "": any.
func (v *Vold) awaits(name string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.awaited, func(f *diskgroup.Finding) bool {
		return name == "" || cmp.Or(f.Lock.GetAs(), f.Name) == name || f.Group.String() == name
	})
}

// begin to serve a group that was imported, scan is from before that.
func (v *Vold) begin(ctx context.Context, g *disks.Group, scan *disks.Scan) {
	v.alignOne(ctx, v.add(g, scan))
}

func (v *Vold) add(g *disks.Group, scan *disks.Scan) *group {
	n := &group{Group: g, vold: v, over: make(chan struct{})}
	n.see(scan)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.groups = append(v.groups, n)
	nudge(v.fresh)
	slices.SortFunc(v.groups, func(a, b *group) int { return strings.Compare(a.Config().Name, b.Config().Name) })
	v.cluster.again() // this node reaches its volumes here from now on
	return n
}

func (v *Vold) drop(g *group) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.groups = slices.DeleteFunc(v.groups, func(x *group) bool { return x == g })
}

// imported groups, sorted by name.
func (v *Vold) imported() []*group {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.groups)
}

func (v *Vold) group(name string) (*group, error) {
	for _, g := range v.imported() {
		if c := g.Config(); c.Name == name || hex.EncodeToString(c.Id) == name {
			return g, nil
		}
	}
	return nil, v.noGroup(name)
}

func (v *Vold) noGroup(name string) error {
	if v.awaits(name) {
		return errAwaited
	}
	return notFound("disk group %s is not imported here; holdfast dg list has those that could be", name)
}

// groupOf a volume.
func (v *Vold) groupOf(volume []byte) *group {
	for _, g := range v.imported() {
		if slices.ContainsFunc(g.Config().Volumes, func(x *recordpb.Volume) bool { return bytes.Equal(x.Id, volume) }) {
			return g
		}
	}
	return nil
}

func (v *Vold) nameOf(volume []byte) string {
	if g := v.groupOf(volume); g != nil {
		c := g.Config()
		for _, x := range c.Volumes {
			if bytes.Equal(x.Id, volume) {
				return c.Name + "/" + x.Name
			}
		}
	}
	return hex.EncodeToString(volume)
}

// alignAll gives iod what it lacks.
func (v *Vold) alignAll(ctx context.Context) {
	for _, g := range v.imported() {
		v.alignOne(ctx, g)
	}
}

func (v *Vold) alignOne(ctx context.Context, g *group) {
	g.change.Lock()
	defer g.change.Unlock()
	if err := g.align(ctx); err != nil {
		v.log.Error("volumes can't be served yet", "group", g.Config().Name, "error", err)
		v.again()
	}
}

// again: iod lacks something that it is to be given soon.
func (v *Vold) again() { nudge(v.late) }

// nudge whoever listens, now or later.
func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// tend looks for missing disks that are back, and tries again what iod could not take.
func (v *Vold) tend(ctx context.Context) {
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.late:
			select {
			case <-ctx.Done():
				return
			case <-time.After(retryMost):
			}
			v.alignAll(ctx)
		case <-look.C:
			v.lookForDisks(ctx)
		}
	}
}

func (v *Vold) lookForDisks(ctx context.Context) {
	changed := v.set.Changed()
	if changed { // one of them may be a disk that other nodes use
		if err := v.cluster.serve(ctx); err != nil {
			v.log.Warn("this node's disks are not served to the others yet", "error", err)
		}
	}
	if changed || v.cluster.now().GetLease() && v.awaits("") {
		v.autoimport(ctx)
	}
	for _, g := range v.imported() {
		if err := g.tendScrubs(ctx); err != nil {
			v.log.Warn("a scrub waits", "group", g.Config().Name, "error", err)
		}
		if !g.incomplete() {
			continue
		}
		g.find(ctx)
		if err := g.comeBack(ctx); err != nil {
			v.log.Warn("copies whose disks are back wait", "group", g.Config().Name, "error", err)
		}
	}
}

// incomplete: a disk is missing, a copy waits for one, or a volume can't be served.
func (g *group) incomplete() bool {
	g.mu.Lock()
	idle := len(g.idle) > 0
	g.mu.Unlock()
	c := g.Config()
	return idle || len(g.Failed()) > 0 || slices.ContainsFunc(c.Disks, func(d *recordpb.Disk) bool { return !d.Removed && g.missing(d.Id) }) ||
		slices.ContainsFunc(c.Volumes, func(x *recordpb.Volume) bool {
			return slices.ContainsFunc(layout.Parts(x), func(part *recordpb.Volume) bool {
				return slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.State == recordpb.PlexState_PLEX_STATE_STALE })
			})
		})
}

// guard the groups: whoever has lost one to another host stops writing there at once.
func (v *Vold) guard(ctx context.Context) {
	tick := time.NewTicker(guardEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, g := range v.imported() {
			if g.looking.Swap(true) {
				continue // its disks hang
			}
			v.work.Go(func() {
				defer g.looking.Store(false)
				if err := g.Look(ctx); errors.Is(err, diskgroup.ErrTaken) {
					g.giveWay(ctx, err)
				} else if g.lost() {
					g.see(v.scan(ctx))
				}
			})
		}
	}
}

// giveWay to the host that has taken the group, or may have: nothing is flushed, nothing is noted, all of that would go over its data.
func (g *group) giveWay(ctx context.Context, why error) {
	v, config := g.vold, g.Config()
	if g.taken.Swap(true) {
		return
	}
	v.log.Error("a disk group is given up: its volumes end here, and what was not flushed is lost", "group", config.Name, "error", why)
	var ids [][]byte
	for _, d := range config.Disks {
		ids = append(ids, d.Id)
	}
	cut := func() {
		for ctx.Err() == nil {
			err := v.iod.revoke(ctx, ids)
			if err == nil || connect.CodeOf(err) == connect.CodeUnavailable { // it does not run, and will get no table of this group
				return
			}
			v.log.Error("the data path has not let go of the disks of a group that was taken", "group", config.Name, "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(retryFirst):
			}
		}
	}
	cut()
	g.Close()       // a change that was under way ends now,
	g.change.Lock() // and may have opened disks again
	defer g.change.Unlock()
	cut()
	v.mu.Lock()
	v.givenUp[g.ID()] = true
	v.mu.Unlock()
	v.drop(g)
	close(g.over)
}

// awaitTaken groups: what was just given up here may be this node's to import again, once the data path has let go of its disks.
func (v *Vold) awaitTaken(ctx context.Context) {
	for _, g := range v.imported() {
		if g.taken.Load() {
			select {
			case <-g.over:
			case <-ctx.Done():
			}
		}
	}
}
