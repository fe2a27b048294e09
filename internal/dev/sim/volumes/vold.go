package volumes

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A vold is the process around a node's manager, from its start to its end.
type vold struct {
	*host
	*fiber.Scheduler
	manager *manager.Manager
	over    bool
	cancel  func() // the next turn
	// stalledUntil is the time before which it gets no turn.
	stalledUntil time.Duration
	// view that it has got last; nil: it has no connection to clusterd. admitted are the nodes that it lets in.
	view, admitted *v1.ClusterView
	// device that it has seen last.
	device int
	// requests that it has made since a time: V9.
	requests int
	counted  time.Duration
	// shown is the volume as an administrator has seen it here last, and when; nil: it is not served here.
	shown   *v1.VolumeInfo
	shownAt time.Duration
}

func (h *host) manage() {
	w := h.w
	v := &vold{host: h, Scheduler: &fiber.Scheduler{Now: w.time}, cancel: func() {}}
	h.vold = v
	date := func() time.Time { return time.Unix(0, 0).Add(w.time()) }
	v.manager = manager.New(context.Background(), manager.Config{
		Env:       session.Env{Scheduler: v.Scheduler, Date: date, NewID: w.newID, Log: story{h}},
		Host:      diskgroup.Host{ID: ondisk.ID{byte(1 + h.i)}, Name: h.name, Boot: ondisk.ID{1, byte(h.boots)}},
		InCluster: true, Shared: machine{v}.Paths(), RunDir: "/run", DeviceDir: "/dev/holdfast",
		Machine: machine{v}, Iod: iodSocket{v}, Monitor: monitor{v}, Peers: peers{v},
		Event: func(code, _ string) { w.m.Count(code) },
	})
	v.Go(v.manager.Start)
	v.Go(v.agent)
	v.Go(v.administrator)
	if w.pictures != nil {
		v.Go(v.operator)
	}
	if h.iod != nil {
		v.later(0, v.manager.IodUp)
	}
	v.later(w.latency(), v.hear)
}

// later something happens to vold, unless it has ended.
func (v *vold) later(after time.Duration, do func()) {
	v.w.m.On(v.i, after, func() {
		if !v.over {
			do()
			v.turn()
		}
	})
}

func (v *vold) turn() {
	v.cancel()
	next := v.stalledUntil
	if next <= v.w.time() {
		next = v.Run() // a manager always has a timer
	}
	v.cancel = v.w.m.On(v.i, next-v.w.time(), v.turn)
}

// killVold ends the process, if it runs.
func (h *host) killVold() {
	if v := h.vold; v != nil {
		h.countInterruption()
		v.over, h.vold = true, nil
		v.cancel()
		v.Kill()
	}
}

// mostRequests in a second. A manager that never pauses makes twice as many.
const mostRequests = 2000

var errNoAnswer = manager.Unavailable.Errorf("nobody answers")

// await the first answer to a request, or the end of ctx.
func await[T any](ctx context.Context, v *vold, request func(answer func(T, error))) (result T, err error) {
	if !v.Sleep(ctx, v.w.latency()) {
		return result, errNoAnswer
	}
	if v.requests++; v.Now()-v.counted > time.Second {
		v.requests, v.counted = 0, v.Now()
	} else if v.requests > mostRequests {
		v.w.m.Fail("V9", "the manager of %s has made %d requests in a second", v.name, v.requests)
	}
	answered := false
	err = errNoAnswer
	request(func(r T, failure error) {
		v.later(0, func() {
			if !answered {
				answered, result, err = true, r, failure
			}
		})
	})
	v.Until(ctx, func() bool { return answered })
	return result, err
}

// story implements [session.Log].
type story struct{ *host }

func (s story) Info(text string, args ...any) { s.tell("vold: %s %v", text, args) }
func (s story) Warn(text string, args ...any) { s.Info(text, args...) }

func (s story) Error(text string, args ...any) {
	s.w.m.Count("logged error")
	s.Info(text, args...)
}

// state as clusterd shows it to vold; nil: it does not run.
func (h *host) state() *pb.State {
	if s := h.w.m.State(h.i); s == nil || h.behind == nil {
		return s
	}
	return h.behind
}

// hear the view, if it is another one.
func (v *vold) hear() {
	s := v.state()
	if s == nil {
		v.view = nil
		return
	}
	view := &v1.ClusterView{
		Protocol: manager.LevelProtocol,
		Epoch:    s.GetView().GetEpoch(), Cluster: clusterID.String(), Node: v.name, Lease: v.w.m.Lease(v.i),
		Records: s.GetDiskGroups()[v.w.group.String()].GetVersion(),
	}
	if view.Lease {
		v.unleased = 0 // a pause can hide a short lease from watchLease
	}
	view.Stopping = !view.Lease && v.iod != nil && v.iod.follow != nil
	for _, m := range s.GetView().GetMembers() {
		view.Members = append(view.Members, &v1.ClusterMember{Node: m.GetNode()})
	}
	if !proto.Equal(view, v.view) {
		v.manager.View(view, v.view == nil)
		v.view = view
	}
}

// monitor is clusterd's MonitorService.
type monitor struct{ *vold }

func (m monitor) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	return await(ctx, m.vold, func(answer func(proto.Message, error)) {
		s := m.state()
		if s == nil {
			answer(nil, errNoAnswer)
			return
		}
		switch q := q.(type) {
		case *v1.ListRecordsRequest:
			list := &v1.ListRecordsResponse{}
			for id, r := range s.GetDiskGroups() {
				list.Records = append(list.Records, &v1.DiskGroupRecord{Group: id, Version: r.Version, Pages: r.Pages})
			}
			answer(list, nil)
		case *v1.WriteRecordRequest:
			write := &pb.WriteDiskGroup{Group: q.Group, Version: q.Version, Pages: q.Pages}
			command := &pb.Command{Format: state.Format, Change: &pb.Command_WriteDiskGroup{WriteDiskGroup: write}}
			m.w.m.Ask(m.i, command, func(err error) {
				switch refusal, ok := errors.AsType[*state.Refused](err); {
				case ok && refusal.Code == errcode.Stale:
					err = manager.Stale.Errorf("%v", err)
				case err != nil:
					err = manager.Unavailable.Errorf("%v", err)
				}
				answer(nil, err)
			})
		default:
			answer(nil, nil)
		}
	})
}

// machine implements [manager.Machine]. It has one disk at most, no cables to others, and no groups of its own.
type machine struct{ *vold }

func (m machine) Paths() []string {
	if m.disk == nil {
		return nil
	}
	return []string{diskPath}
}

func (m machine) Changed() (changed bool) {
	if m.disk != nil {
		changed, m.device = m.device != m.disk.device, m.disk.device
	}
	return changed
}

func (m machine) Look(path string) *session.Device {
	return session.Read(path, ownMedium{m.vold, m.disk.device})
}

func (m machine) Open(string) (session.Medium, error) { return ownMedium{m.vold, m.disk.device}, nil }

func (machine) Record(ondisk.ID) (*session.Device, error)  { return nil, errors.ErrUnsupported }
func (machine) DropRecord(ondisk.ID)                       {}
func (machine) Save(*recordpb.Group) error                 { return nil }
func (machine) Resolve(path string) string                 { return path }
func (machine) KeepExpected(map[string]string) error       { return nil }
func (machine) KeepShared([]string) error                  { return nil }
func (machine) CountUsers([]*v1.VolumeInfo)                {}
func (machine) Shield(string, ondisk.ID, bool) error       { return nil }
func (machine) Reserve(ondisk.ID, string, ondisk.ID) error { return nil }
func (machine) Unreserve(ondisk.ID, string, ondisk.ID)     {}

// ownMedium is the machine's disk as vold has opened it, beside iod.
type ownMedium struct {
	v      *vold
	device int
}

func (o ownMedium) Size() int64  { return o.v.w.diskSize }
func (ownMedium) BlockSize() int { return blockSize }
func (ownMedium) Close()         {}

func (o ownMedium) ReadAt(b []byte, at int64) (int, error) {
	if err := o.wait(block.Read); err != nil {
		return 0, err
	}
	return o.v.disk.ReadAt(b, at)
}

func (o ownMedium) WriteAt(b []byte, at int64) (int, error) {
	if err := o.wait(block.Write); err != nil {
		return 0, err
	}
	return o.v.disk.WriteAt(b, at)
}

func (o ownMedium) wait(op block.Op) error {
	d := o.v.disk
	for o.v.Sleep(context.Background(), d.Latency); d.hanging > 0 && d.device == o.device; {
		o.v.Sleep(context.Background(), again)
	}
	if d.device != o.device {
		return block.ErrGone
	}
	return d.fault(op)
}
