package main

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/node/iod"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// private MiB at the beginning of a site's disks.
	private = 64
	// largestLog in MiB has room for the GiB of a takeover.
	largestLog = 1280
	// settlePatience with a replica that catches up.
	settlePatience = 3 * time.Minute
)

// beIod is the data path of a site.
func beIod(ctx context.Context, o options, runDir, profile string) error {
	if profile != "" {
		f, err := os.Create(profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	return iod.Run(ctx, iod.Options{RunDir: runDir, Log: slog.New(slog.DiscardHandler),
		Loop: ring.Options{Spin: o.spin}})
}

// A site is an iod with a volume on one file, and its log on another. The benchmark plays its volume manager.
type site struct {
	ctx context.Context
	*exec.Cmd
	client      iodpb.IodServiceClient
	volume, log *tablepb.Table
	socket      string
	// idle is its memory in MiB before it had a table.
	idle float64
}

func newSite(ctx context.Context, o options, name string, logMiB int) (s *site, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(o.dir, "site-"+name)
	s = &site{ctx: ctx, socket: filepath.Join(dir, "nbd")}
	var opened []*iodpb.Disk
	table := func(what string, mib int) (*tablepb.Table, error) {
		path := dir + "-" + what + ".img"
		if err := fill(ctx, path, private+mib); err != nil {
			return nil, err
		}
		d, err := disks.Init(path, disks.InitOptions{Force: true, Time: timestamppb.Now()})
		if err != nil {
			return nil, err
		}
		opened = append(opened, &iodpb.Disk{Id: d.Disk[:], Path: path})
		extent := &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: d.Disk[:], Offset: private << 20}}
		root := &tablepb.Target{Length: int64(mib) << 20, Kind: extent}
		return &tablepb.Table{Volume: randomBytes(16), Name: name + "/" + what, BlockSize: 4096, Root: root}, nil
	}
	if s.volume, err = table("data", o.used()); err != nil {
		return nil, err
	}
	if logMiB > 0 {
		if s.log, err = table(fmt.Sprint("log-", logMiB), logMiB); err != nil {
			return nil, err
		}
		if err := blank(opened[1].Path); err != nil {
			return nil, err
		}
	}
	command := []string{self, "-serve", "iod", "-socket", dir, "-spin", o.spin.String()}
	if o.profile != "" {
		command = append(command, "-profile", o.profile+"."+name)
	}
	control := filepath.Join(dir, iod.Socket)
	if s.Cmd, err = start(ctx, command, control); err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		for tries := 0; ; tries++ { // the socket is there a moment before it listens
			c, err := (&net.Dialer{}).DialContext(ctx, "unix", control)
			if err == nil || tries == 100 {
				return c, err
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	s.client = iodpb.NewIodServiceClient(&http.Client{Transport: &http.Transport{DialContext: dial}}, "http://iod")
	if _, err = s.client.OpenDisks(ctx, connect.NewRequest(&iodpb.OpenDisksRequest{Disks: opened})); err != nil {
		halt(s.Cmd)
		return nil, err
	}
	s.idle = s.memory()
	return s, nil
}

// blank the headers and the change map that an earlier run has left in a log.
func blank(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, 8<<20), private<<20)
	return errors.Join(err, f.Sync(), f.Close())
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// serve its tables.
func (s *site) serve() error {
	prepare, resume := &iodpb.PrepareRequest{HoldLimit: 60000}, &iodpb.ResumeRequest{}
	for _, t := range []*tablepb.Table{s.volume, s.log} {
		if t != nil {
			t.Generation++
			prepare.Tables, resume.Volumes = append(prepare.Tables, t), append(resume.Volumes, t.Volume)
		}
	}
	if _, err := s.client.Prepare(s.ctx, connect.NewRequest(prepare)); err != nil {
		return err
	}
	if _, err := s.client.Resume(s.ctx, connect.NewRequest(resume)); err != nil {
		return err
	}
	how := &iodpb.ExportRequest_NbdSocket{NbdSocket: &iodpb.NBDSocket{Path: s.socket}}
	_, err := s.client.Export(s.ctx, connect.NewRequest(&iodpb.ExportRequest{Volume: s.volume.Volume, How: how}))
	return err
}

func (s *site) order(o *replicapb.Order) error {
	_, err := s.client.Replicate(s.ctx, connect.NewRequest(&iodpb.ReplicateRequest{Log: s.log.Volume, Order: o}))
	return err
}

// state of its replica. It lets a resynchronisation begin without the snapshots that a volume manager would take.
func (s *site) state() (*replicapb.State, error) {
	all, err := s.client.State(s.ctx, connect.NewRequest(&iodpb.StateRequest{}))
	if err != nil {
		return nil, err
	}
	var state *replicapb.State
	for _, v := range all.Msg.Volumes {
		state = cmp.Or(state, v.Replica)
	}
	if need := state.GetNeed(); need.GetSnapshot() != "" {
		err = s.order(&replicapb.Order{Kind: &replicapb.Order_Proceed{Proceed: need.Id}})
	}
	return state, err
}

// memory that it has had at most, in MiB.
func (s *site) memory() (mib float64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Process.Pid))
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(line, &mib)
	return mib / 1024
}

// A pair is a Primary and a Secondary.
type pair struct {
	a, b *site
	wire *wire
}

// newPair returns when the Secondary is usable. w may be nil.
func newPair(ctx context.Context, o options, logMiB int, settings *replicapb.Settings, w *wire) (_ *pair, err error) {
	p := &pair{wire: w}
	defer func() {
		if err != nil {
			p.stop()
		}
	}()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	listen, address := l.Addr().String(), l.Addr().String()
	if w != nil {
		address, err = w.open(listen)
	}
	if err = errors.Join(err, l.Close()); err != nil {
		return nil, err
	}
	length := int64(o.used()) << 20
	c := &replicapb.Config{
		Id: randomBytes(16), Name: "bench", Term: 1, Version: 1,
		MapPages: layout.MapPages(length), LogSize: int64(logMiB) << 20,
		Members: []*replicapb.Member{{Name: "a"}, {Name: "b", Addresses: []string{address}, Settings: settings}},
	}
	layout.Configure(c, &replicapb.Volume{Number: 1, Name: "data", Length: length, BlockSize: 4096})
	for i, s := range []**site{&p.a, &p.b} {
		m, seed := c.Members[i], randomBytes(ed25519.SeedSize)
		if *s, err = newSite(ctx, o, m.Name, logMiB); err != nil {
			return nil, err
		}
		m.Key = ed25519.NewKeyFromSeed(seed).Public().(ed25519.PublicKey)
		(*s).log.Replica = &replicapb.Table{Config: c, Member: m.Name, Key: seed}
		(*s).volume.Binding = &replicapb.Binding{Log: (*s).log.Volume, Number: 1}
	}
	p.a.log.Replica.Founding, p.b.log.Replica.Listen = true, listen
	if err := errors.Join(p.b.serve(), p.a.serve()); err != nil {
		return nil, err
	}
	return p, p.settle()
}

func (p *pair) stop() {
	for _, s := range []*site{p.a, p.b} {
		if s != nil {
			halt(s.Cmd)
		}
	}
	if p.wire != nil && p.wire.Listener != nil {
		_ = p.wire.Close()
	}
}

// until the states of both sites are as wanted.
func (p *pair) until(what string, holds func(a, b *replicapb.State) bool) error {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		a, err := p.a.state()
		b, errB := p.b.state()
		if err = errors.Join(err, errB); err != nil || len(a.GetLinks()) > 0 && b != nil && holds(a, b) {
			return err
		}
		if time.Since(began) > settlePatience {
			return fmt.Errorf("waiting in vain until %s:\n%v\n%v", what, a, b)
		}
	}
}

// settle waits until the volumes of both sites have all.
func (p *pair) settle() error {
	return p.until("both volumes have all", func(a, b *replicapb.State) bool {
		end := a.End.GetOffset()
		return a.Links[0].Phase == replicapb.Phase_PHASE_REPLICATING && b.Usable && a.Applied == end && b.Applied == end
	})
}
