package guest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

const libvirtType = "Libvirt"

var libvirtKind = host.Kind{
	Type: &v1.ResourceType{
		Name: libvirtType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A QEMU domain that is defined in libvirt on each node. Its end or panic is noticed at once.",
		SharedData:  true, Migrate: true, IntentionalOffline: true,
		Attributes: append([]*v1.Attribute{
			{Name: "Domain", Kind: attr.Text, Required: true, Unique: true, Description: "Its name in libvirt."},
			{Name: "MigrateURI", Kind: attr.Text, Default: "qemu+ssh://%n/system", Looks: true,
				Description: "How libvirt reaches libvirt on another node; `%n` stands for that node's name."},
			{Name: "RunDir", Kind: attr.Path, Default: virt.RunDir, Description: "Where libvirt has its sockets."},
		}, guestAttributes()...),
		Limits: guestLimits(),
	},
	Notes: "See [Run virtual machines](../tasks/virtual-machines.md#domains-of-libvirt).",
	Check: func(a map[string]string) []error {
		errs := checkGuest(a)
		if strings.ContainsAny(a["Domain"], "/\n\x00") {
			errs = append(errs, attr.FaultOf("Domain", "%q is not the name of a domain", a["Domain"]))
		}
		if u, err := url.Parse(migrateURI(a, "node")); err != nil || !strings.HasPrefix(u.Scheme, "qemu+") {
			errs = append(errs,
				attr.FaultOf("MigrateURI", "%q is not an address such as qemu+tls://%%n/system", a["MigrateURI"]))
		}
		return errs
	},
	Run:   runLibvirt,
	Drill: drillLibvirt,
}

func migrateURI(a map[string]string, node string) string {
	return strings.ReplaceAll(a["MigrateURI"], "%n", node)
}

// domain is a resource of type Libvirt. Its QEMU stays in libvirt's control group, so guard is told its process group,
// and has answered before the guest's processors run. The record names a QEMU that the cluster has taken as its own.
type domain struct {
	host.Place
	a map[string]string
}

func runLibvirt(ctx context.Context, h *host.Host, call agent.Call) agent.Result {
	d := domain{Place: h.Place(host.KeyOf(call)), a: call.Attributes}
	var err error
	switch call.Entry {
	case agent.Monitor:
		return d.monitor(ctx, call)
	case agent.Online:
		err = d.online(ctx)
	case agent.Offline:
		return d.offline(ctx)
	case agent.Clean:
		err = d.destroy(ctx)
	case agent.Migrate:
		err = d.migrate(ctx, call)
	case agent.Receive:
		err = d.letRun(ctx)
	case agent.Close:
		links.Of(h).forget(d.Key())
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (d domain) open(ctx context.Context) (*virt.Domain, error) {
	return virt.Open(ctx, d.a["RunDir"], d.a["Domain"])
}

// with runs f on a connection of its own.
func (d domain) with(ctx context.Context, f func(*virt.Domain) error) error {
	c, err := d.open(ctx)
	if err != nil {
		return fmt.Errorf("domain %s: %w", d.a["Domain"], err)
	}
	defer c.Close()
	return f(c)
}

// briefly is with for what libvirt answers at once.
func (d domain) briefly(ctx context.Context, f func(*virt.Domain) error) error {
	ctx, cancel := context.WithTimeout(ctx, min(3*answerTime, host.TimeLeft(ctx)/2))
	defer cancel()
	return d.with(ctx, f)
}

func (d domain) state(ctx context.Context) (state string, err error) {
	err = d.briefly(ctx, func(c *virt.Domain) (err error) { state, err = c.State(); return err })
	return state, err
}

// process is the domain's QEMU, or none.
func (d domain) process() host.Process {
	if main := d.Record().Main; main.Alive() {
		return main
	}
	st, _ := host.ReadStat(virt.Process(d.a["RunDir"], d.a["Domain"]))
	return st.Process
}

// adopt a QEMU, and return its process group.
func (d domain) adopt(p host.Process) (int, error) {
	r := d.Record()
	if r.Main == p {
		return r.Session, nil
	}
	group, err := unix.Getpgid(p.Pid)
	if err == nil {
		err = d.Save(host.Record{Main: p, Session: group, Stage: r.Stage})
	}
	d.Host.ProtectionChanged(d.Group)
	return group, err
}

func (d domain) guest() guest {
	return guest{Place: d.Place, a: d.a, dial: func(ctx context.Context) (guestAgent, error) {
		c, err := d.open(ctx)
		if err != nil {
			return nil, err
		}
		if err := c.Execute(ctx, "guest-ping", nil, nil); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	}}
}

func (d domain) online(ctx context.Context) error {
	if d.process().Alive() {
		if state, _ := d.state(ctx); state == qmp.Running || d.Record().Stage != host.Arriving {
			return nil
		}
		if err := d.destroy(ctx); err != nil {
			return err
		}
	}
	err := d.with(ctx, func(c *virt.Domain) error {
		if errs := c.Check(ctx); len(errs) > 0 {
			return errors.Join(errs...)
		}
		if err := d.Save(host.Record{Stage: host.HalfStarted}); err != nil {
			return err
		}
		return c.Create()
	})
	if err != nil {
		return err
	}
	if err = d.letRun(ctx); err == nil {
		err = d.guest().awaitBoot(ctx, func() error {
			if !d.Record().Main.Alive() {
				return errors.New("the domain has ended")
			}
			if state, _ := d.state(ctx); brokenStates[state] != "" {
				return errors.New(brokenStates[state])
			}
			return nil
		})
	}
	// An engine that stops leaves a guest that runs to the next one.
	if err != nil && d.Host.Context().Err() == nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), host.KillTime)
		defer cancel()
		return errors.Join(err, d.destroy(undo))
	}
	return err
}

// letRun a domain that was started or has arrived, once guard can end it.
func (d domain) letRun(ctx context.Context) error {
	p := d.process()
	if p.Pid == 0 {
		return fmt.Errorf("%s/qemu names no process of domain %s", d.a["RunDir"], d.a["Domain"])
	}
	group, err := d.adopt(p)
	if err == nil && d.Host.Guard != nil {
		err = d.Host.Guard(ctx, d.Group, group)
	}
	if err != nil {
		return fmt.Errorf("guard could not end the domain: %w", err)
	}
	err = d.with(ctx, func(c *virt.Domain) error {
		if state, err := c.State(); err != nil || state == qmp.Running {
			return err
		}
		if c.MarkedPaused() {
			return c.MarkPaused(false)
		}
		return c.Resume()
	})
	if err != nil {
		return err
	}
	return d.Save(host.Record{Main: p, Session: group})
}

func (d domain) migrate(ctx context.Context, call agent.Call) error {
	// An abort may come too late. So libvirt's answer is awaited: a monitor before it could find the domain here,
	// although the target has the only copy a moment later.
	answer, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	defer context.AfterFunc(ctx, func() {
		defer hangUp()
		patience, cancel := context.WithTimeout(answer, host.KillTime)
		defer cancel()
		for patience.Err() == nil {
			_ = d.with(patience, (*virt.Domain).Abort) // it fails while the job has not begun, or ends already
			host.Rest(patience, 100*time.Millisecond)
		}
	})()
	return d.with(answer, func(c *virt.Domain) error {
		written, err := c.WrittenNow()
		if err == nil {
			err = checkNoOwnDisk(d.a, written) // libvirt compares no block devices
		}
		if err != nil {
			return err
		}
		// Every domain arrives paused, so the target has to be told of one that a person has paused.
		state, err := c.State()
		if err != nil {
			return err
		}
		if paused := state == qmp.Paused; paused != c.MarkedPaused() {
			if err := c.MarkPaused(paused); err != nil {
				return err
			}
		}
		return c.Migrate(ctx, migrateURI(d.a, call.Peer), call.Bandwidth)
	})
}

func (d domain) monitor(ctx context.Context, call agent.Call) agent.Result {
	var state, leftBehind string
	var autostarts, transient bool
	var attached []string
	var p host.Process
	var err error
	// libvirt takes a moment to notice that QEMU has begun or ended.
	for end := time.Now().Add(answerTime); ; {
		err = d.briefly(ctx, func(c *virt.Domain) (err error) {
			state, err = c.State()
			autostarts, transient = c.Autostarts(), c.IsTransient()
			if state == qmp.Running { // the drill reports failures of these
				live, _ := c.AttachedLive()
				media, _ := c.Media()
				written, _ := c.WrittenNow()
				attached = slices.Concat(live, []string{c.Tie()}, media, written)
				leftBehind = c.LeftBehind()
			}
			return err
		})
		p = d.process()
		stopped := state == virt.Off || state == virt.Crashed || state == virt.Gone
		if err != nil || stopped || p.Pid != 0 || time.Now().After(end) || !host.Rest(ctx, 50*time.Millisecond) {
			break
		}
	}
	r := d.judge(ctx, call, p, state, err)
	rec := d.Record()
	if rec.Session != 0 && !rec.Main.Alive() && d.Save(host.Record{Main: rec.Main, Stage: rec.Stage}) == nil {
		d.Host.ProtectionChanged(d.Group) // guard must forget a number that another process may get
	}
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		p = host.Process{}
	}
	r.WatchedPartly = d.Watch(call.Watch && p.Pid != 0, []host.Process{p})
	if err == nil {
		links.Of(d.Host).of(d.Key()).follow(d.Host.Context(), d.open, func() { d.Host.Notice(d.Key(), "") })
	}
	r.Attached = strings.Join(attached, "\n")
	if leftBehind != "" && d.a["OwnDisks"] != "true" && r.Warning == "" {
		r.Warning = wouldLose(leftBehind)
	}
	if transient && state == qmp.Running {
		r.Warning = "the domain is not defined on this node, so it could not start here again: run virsh define"
	}
	if autostarts {
		r.Unguarded = autostartAdvice(d.a)
	}
	return r
}

// judge what libvirt has said of the domain, given its process.
func (d domain) judge(ctx context.Context, call agent.Call, p host.Process, state string, err error) agent.Result {
	if err := d.noteArrival(call, state); err != nil {
		return host.Failed(err)
	}
	ours := d.Record().Main
	switch {
	case state == virt.Gone, errors.Is(err, virt.ErrUndefined) && ours.Pid != 0 && p.Pid == 0:
		r := host.Found(false, false, "it was moved, saved or undefined with libvirt")
		r.Intentional = true
		return r
	case state == virt.Crashed:
		return host.Found(false, false, "the guest or its QEMU has crashed")
	case state == virt.Off:
		return host.Found(false, false, "the domain is shut off")
	case err != nil && p.Pid == 0:
		return host.Found(false, false, err.Error())
	case state == virt.Moving && (p != ours || p.Pid == 0):
		return host.Found(false, false, "it is arriving")
	case p.Pid == 0:
		return host.Failed(fmt.Errorf("libvirt runs the domain, but %s/qemu names no process of it", d.a["RunDir"]))
	case err != nil && p != ours:
		return host.Failed(err) // it may be half of an arriving guest
	}
	if _, err := d.adopt(p); err != nil {
		return host.Failed(err)
	}
	switch {
	case err != nil:
		// A guest needs no libvirt to go on.
		d.guest().paused("")
		return doubtful(20, err.Error())
	case brokenStates[state] != "":
		return faulty(brokenStates[state])
	case state == qmp.Paused && d.Record().Stage == host.HalfStarted:
		return faulty(brokenStates["prelaunch"])
	case state == qmp.Paused && d.Record().Stage == host.Arriving && !call.Awaited:
		// The source may have gone on, so this copy's memory may be older than the disks.
		return faulty("it has arrived paused, and its migration was interrupted")
	case state == qmp.Running:
		return d.guest().monitor(ctx, call)
	}
	return d.guest().paused(state)
}

// noteArrival remembers that a domain comes by a migration of the cluster, until it runs. libvirt itself tells such a
// domain from one that a person has paused in no way.
func (d domain) noteArrival(call agent.Call, state string) error {
	r := d.Record()
	switch {
	case state == qmp.Running && r.Stage == host.Arriving:
		r.Stage = ""
	case state != qmp.Running && call.Awaited && !r.Main.Alive() && r.Stage != host.Arriving:
		r.Stage = host.Arriving
	default:
		return nil
	}
	return d.Save(r)
}

func (d domain) offline(ctx context.Context) agent.Result {
	p, wait := d.process(), stopWait(ctx, d.a)
	patient, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for p.Alive() && patient.Err() == nil {
		if state, err := d.state(patient); err == nil && state != qmp.Running {
			wait = 0
			break
		}
		_ = d.briefly(patient, (*virt.Domain).PressButton) // the kill follows if that fails
		again, cancel := context.WithTimeout(patient, pressAgain)
		if p.WaitGone(again) != nil {
			d.guest().askToStop(patient)
		}
		cancel()
	}
	return host.StoppedWithin("StopWait", wait, p.Alive(), d.destroy(ctx))
}

// destroy switches the domain off, with libvirt or without.
func (d domain) destroy(ctx context.Context) error {
	p := d.process()
	_ = d.briefly(ctx, (*virt.Domain).Destroy) // it refuses a domain that is off
	defer d.Host.ProtectionChanged(d.Group)
	return d.End(ctx, []host.Process{p, d.process()})
}
