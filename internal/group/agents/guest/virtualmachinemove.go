package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/converge"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
)

// Live migration of a VirtualMachine (docs/design/migration.md). Only receive lets a paused copy run.

// Stages of a guest that moves. They are recorded before they are true, so the next engine can rely on them.
const (
	// leaving: QEMU sends the guest, or has sent it.
	leaving host.Stage = "leaving"
	// arrived: QEMU has all of a guest that has not run here.
	arrived host.Stage = "arrived"
	// resuming: the copy is told to run, and may have.
	resuming host.Stage = "resuming"
)

// progressEvery bounds what a migration writes to the cluster's log.
const progressEvery = time.Second

const defaultBandwidth, defaultPause = "128M", "300ms"

var moveAttributes = []*v1.Attribute{
	{Name: "MigrateBandwidth", Kind: attr.Text, Default: defaultBandwidth, Looks: true, Registered: true,
		Description: "Most bytes per second that a live migration sends. Leave room for heartbeats on the first link."},
	{Name: "MigratePause", Kind: attr.Duration, Default: defaultPause, Looks: true, Registered: true,
		Description: "Longest pause that a live migration may plan for. It tries shorter ones first."},
}

func moveLimits(a map[string]string) (qemu.Limits, []error) {
	var errs []error
	bandwidth := qemu.Size(cmp.Or(a["MigrateBandwidth"], defaultBandwidth))
	if bandwidth < 1<<20 || bandwidth > 1<<40 {
		errs = append(errs, attr.FaultOf("MigrateBandwidth", "%q is not between 1M and 1T", a["MigrateBandwidth"]))
	}
	pause := attr.ParseDuration(cmp.Or(a["MigratePause"], defaultPause))
	if pause < time.Millisecond || pause > time.Minute {
		errs = append(errs, attr.FaultOf("MigratePause", "%q is not between 1ms and 1m", a["MigratePause"]))
	}
	return qemu.Limits{Bandwidth: bandwidth, Pause: pause}, errs
}

func (m machine) setStage(s host.Stage) error {
	r := m.Record()
	r.Starting, r.Stage = false, s
	return m.Save(r)
}

// send is the entry point migrate.
func (m machine) send(ctx context.Context, call agent.Call) agent.Result {
	limits, errs := moveLimits(m.a)
	if !call.HandOver {
		errs = append(errs, errors.New("the leader's release can't migrate it: finish the upgrade first"))
	}
	if len(errs) > 0 {
		return host.Failed(errors.Join(errs...))
	}
	if call.Bandwidth != 0 {
		limits.Bandwidth = int64(call.Bandwidth)
	}
	c, s, err := m.offer(ctx, call.Peer)
	if err != nil {
		return host.Failed(err)
	}
	defer s.Close()
	if err := m.setStage(leaving); err != nil {
		return host.Failed(err)
	}
	next, last := time.Now().Add(progressEvery), converge.Sample{}
	err = qemu.Send(ctx, c, m.dir(), s, limits, func(now converge.Sample) {
		if last = now; time.Now().After(next) {
			next = time.Now().Add(progressEvery)
			m.Progress(now.String())
		}
	})
	if errors.Is(err, qemu.ErrBroken) {
		m.Note("migrate", err.Error())
		err = fmt.Errorf("the stream to %s has broken", call.Peer)
	}
	if err != nil && last.Total > 0 {
		err = fmt.Errorf("%w (%s)", err, last)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{Held: true}
}

// offer the guest to the target, which checks that it can run it.
func (m machine) offer(ctx context.Context, node string) (*qmp.Client, stream, error) {
	state, err := m.status(ctx)
	if err == nil && state != qmp.Running {
		err = fmt.Errorf("the guest is %s, and only one that runs can be moved", state)
	}
	if err != nil {
		return nil, stream{}, err
	}
	if err := cmp.Or(m.config.CheckStateMoves(), checkNoOwnDisk(m.a, m.config.Written())); err != nil {
		return nil, stream{}, err
	}
	c, err := m.qmp(ctx)
	if err != nil {
		return nil, stream{}, err
	}
	if err := qemu.CheckDisks(ctx, c); err != nil {
		return nil, stream{}, err
	}
	build, err := qemu.BuildOf(ctx, c)
	if err != nil {
		return nil, stream{}, err
	}
	disks, unmark, err := m.config.MarkDisks()
	defer unmark()
	if err != nil {
		return nil, stream{}, err
	}
	q := m.hardwareOffer()
	q.Machine, q.Kvm, q.Features, q.Disks = build.Machine, build.KVM, build.Features, disks
	s, err := offer(ctx, m.Host, node, q)
	return c, s, err
}

// hardwareOffer is the part of an offer that follows from the attributes.
func (m machine) hardwareOffer() *peerpb.GuestOffer {
	attributes := maps.Clone(m.a)
	attributes["ISO"] = m.config.ISO
	return &peerpb.GuestOffer{
		Group: m.Group, Resource: m.Resource, Hardware: m.config.Hardware(), Attributes: attributes,
	}
}

// await takes the guest in, and leaves it paused. It leaves nothing if it fails.
func (m machine) await(ctx context.Context, call agent.Call) agent.Result {
	if err := m.remove(ctx); err != nil {
		return host.Failed(err)
	}
	s, err := awaitStream(ctx, m.Host, m.Key(), call.Peer)
	if err != nil {
		return host.Failed(err)
	}
	begun := false
	err = m.take(ctx, s, func() error { begun = true; return s.answer(nil) })
	if err == nil {
		err = m.setStage(arrived)
	}
	if err == nil {
		return agent.Result{Held: true}
	}
	if errors.Is(err, qemu.ErrBroken) {
		err = fmt.Errorf("%s: %s", m.ending(ctx), host.LastLines(m.LogTail()))
	}
	if !begun {
		_ = s.answer(err) // the source notices the end anyway
	}
	s.Close()
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), host.KillTime)
	defer cancel()
	return host.Failed(errors.Join(err, m.remove(undo)))
}

// admit returns the machine that an arriving guest gets, or what this node lacks for it. The drill asks the same.
func (m machine) admit(ctx context.Context, offer *peerpb.GuestOffer) (machine, error) {
	m, err := m.asOffered(ctx, offer)
	if err != nil {
		return m, err
	}
	// The machine type and the accelerator must be those that the guest has got, whatever they would be here.
	m.a["Machine"], m.config.Machine, m.a["Accelerator"] = offer.GetMachine(), offer.GetMachine(), "tcg"
	if offer.GetKvm() {
		m.a["Accelerator"] = "kvm"
	}
	return m, errors.Join(m.check(ctx)...)
}

func (m machine) take(ctx context.Context, s stream, ready func() error) error {
	m, err := m.admit(ctx, s.offer)
	if err != nil {
		return err
	}
	if err := m.config.SameDisks(s.offer.GetDisks()); err != nil {
		return attr.FaultOf("Disks", "%w", err)
	}
	if err := m.attach(ctx, func(q *v1.AttachVolumeRequest) { q.Standby = true }); err != nil {
		return err
	}
	if err := m.launch(ctx, true); err != nil {
		return err
	}
	c, err := m.qmp(ctx)
	if err != nil {
		return err
	}
	build, err := qemu.BuildOf(ctx, c)
	if err != nil {
		return err
	}
	if err := build.Lacks(s.offer.GetFeatures()); err != nil {
		return attr.FaultOf("CPUModel", "%w", err)
	}
	return qemu.Take(ctx, c, m.dir(), s, ready)
}

// receive lets the paused copy run: the target's, or the source's if the target has declined. It can be repeated.
func (m machine) receive(ctx context.Context, call agent.Call) agent.Result {
	before := m.Record().Stage
	fail := func(err error) agent.Result { return agent.Result{Err: err.Error(), Declined: before == arrived} }
	if !m.Record().Main.Alive() {
		return fail(errors.New(m.ending(ctx)))
	}
	state, err := m.status(ctx)
	if err != nil {
		return fail(err)
	}
	if state != qmp.Running {
		if !m.holds(state) {
			return fail(fmt.Errorf("the guest is %s", state))
		}
		if keeper := m.keeper(); keeper.Pid != 0 && !keeper.Alive() {
			return fail(errors.New(keeperGone))
		}
		if err := m.setStage(resuming); err != nil {
			return fail(err)
		}
		if err := m.execute(ctx, "cont"); errors.As(err, new(*qmp.Error)) {
			return fail(err)
		} else if err != nil {
			return host.Failed(err) // it may have run
		}
	}
	m.announce(ctx)
	_ = m.setStage("") // or the next monitor does
	// The guest runs and reads already. Its writes wait for this.
	if err := m.attach(ctx, func(q *v1.AttachVolumeRequest) { q.TakeFrom = call.Peer }); err != nil {
		m.failWrites(ctx)
		return host.Failed(err)
	}
	m.tellKeeperReceived()
	return agent.Result{}
}

// failWrites that wait for a hand-over, as QEMU can't end before them.
func (m machine) failWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), host.KillTime)
	defer cancel()
	_ = m.Record().Main.Signal(unix.SIGKILL) // clean follows, and says what is left
	for _, name := range m.config.Attached() {
		_ = storage.Detach(ctx, m.Host, name, true)
	}
}

func (m machine) announce(ctx context.Context) {
	c, err := m.qmp(ctx)
	if err == nil {
		err = qemu.Announce(ctx, c)
	}
	if err != nil {
		m.Note("announce", err.Error())
	}
}

// holds: QEMU has a whole copy that a migration of ours has paused.
func (m machine) holds(state string) bool {
	s := m.Record().Stage
	return state == qmp.Paused && (s == arrived || s == resuming) ||
		state == qmp.PostMigrate && (s == leaving || s == resuming)
}

// isRemnant: QEMU has only what a migration has left.
func (m machine) isRemnant(ctx context.Context) bool {
	state, _ := m.status(ctx) // one that does not answer is a monitor's business
	return m.holds(state) || state == qmp.InMigrate || state == qmp.PostMigrate
}

// inTransit is what a monitor says of a guest that moves; false: it does not.
func (m machine) inTransit(ctx context.Context, state string) (agent.Result, bool) {
	r := host.Found(false, false, "")
	switch {
	case m.holds(state):
		r.Held = true
	case state == qmp.PostMigrate:
		r.Intentional, r.Message = true, "somebody has migrated the guest"
	case state == qmp.InMigrate:
	case state == qmp.FinishMigrate:
		return agent.Result{Message: "the guest is being migrated"}, true
	case m.Record().Stage == "":
		return r, false
	default:
		c, err := m.qmp(ctx)
		if err != nil {
			return host.Failed(err), true
		}
		if sending, err := qemu.Sending(ctx, c); sending || err != nil {
			return agent.Result{Message: "QEMU has yet to end its migration"}, true
		}
		// It may have ended since the state was asked for, in either way.
		if again, err := m.status(ctx); err != nil || again != state {
			return agent.Result{Message: "the guest is being migrated"}, true
		}
		m.announce(ctx) // a target that had all of it has announced it there
		if err := m.setStage(""); err != nil {
			return host.Failed(err), true
		}
		return r, false
	}
	return r, true
}

// adopt a QEMU that a person has started in the guest's directory, to move the guest here.
func (m machine) adopt(ctx context.Context) {
	if m.Record().Main.Alive() || host.Missing(m.socket(qemu.MonitorSocket)) {
		return
	}
	c, err := qmp.Connect(ctx, m.socket(qemu.MonitorSocket))
	if err != nil {
		return
	}
	defer c.Close()
	who, err := peercred.Of(c)
	if err != nil {
		return
	}
	st, err := host.ReadStat(int(who.Pid))
	if err != nil || st.Process == m.Record().Main {
		return
	}
	err = m.TakeIn(st.Pid)
	if err = errors.Join(err, m.Save(host.Record{Main: st.Process})); err != nil {
		m.Note("monitor", "a QEMU that somebody has started can't be adopted: "+err.Error())
	}
}
