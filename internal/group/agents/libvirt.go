package agents

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

const libvirtType = "Libvirt"

var libvirtKind = kind{
	typ: &v1.ResourceType{
		Name: libvirtType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A QEMU domain that is defined in libvirt on each node. Its end or panic is noticed at once.",
		SharedData:  true, Migrate: true, IntentionalOffline: true,
		Attributes: append([]*v1.Attribute{
			{Name: "Domain", Kind: text, Required: required, Unique: true, Description: "Its name in libvirt."},
			{Name: "MigrateURI", Kind: text, Default: "qemu+ssh://%n/system", Looks: true,
				Description: "How libvirt reaches libvirt on another node; `%n` stands for that node's name."},
			{Name: "RunDir", Kind: path, Default: "/run/libvirt", Description: "Where libvirt has its sockets."},
		}, guestAttributes()...),
		Limits: guestLimits(),
	},
	notes: "See [Run virtual machines](../tasks/virtual-machines.md#domains-of-libvirt).",
	check: func(a map[string]string) []error {
		errs := checkGuest(a)
		if strings.ContainsAny(a["Domain"], "/\n\x00") {
			errs = append(errs, faultOf("Domain", "%q is not the name of a domain", a["Domain"]))
		}
		if u, err := url.Parse(migrateURI(a, "node")); err != nil || !strings.HasPrefix(u.Scheme, "qemu+") {
			errs = append(errs,
				faultOf("MigrateURI", "%q is no address such as qemu+tls://%%n/system", a["MigrateURI"]))
		}
		return errs
	},
	run: runLibvirt,
}

func migrateURI(a map[string]string, node string) string {
	return strings.ReplaceAll(a["MigrateURI"], "%n", node)
}

// domain is a resource of type Libvirt. Its QEMU stays in libvirt's control group, so guard is told its process group,
// and has answered before the guest's processors run. The record names a QEMU that the cluster has taken as its own.
type domain struct {
	place
	a map[string]string
}

func runLibvirt(ctx context.Context, h *Host, call agent.Call) agent.Result {
	d := domain{place: place{h: h, group: call.Group, resource: call.Resource}, a: call.Attributes}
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
		h.guests.forget(d.key())
	}
	if err != nil {
		return failed(err)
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
	ctx, cancel := context.WithTimeout(ctx, min(3*answerTime, timeLeft(ctx)/2))
	defer cancel()
	return d.with(ctx, f)
}

func (d domain) state(ctx context.Context) (state string, err error) {
	err = d.briefly(ctx, func(c *virt.Domain) (err error) { state, err = c.State(); return err })
	return state, err
}

// process is the domain's QEMU, or none.
func (d domain) process() process {
	if main := d.record().Main; main.alive() {
		return main
	}
	st, _ := readStat(virt.Process(d.a["RunDir"], d.a["Domain"]))
	return st.process
}

// adopt a QEMU, and return its process group.
func (d domain) adopt(p process) (int, error) {
	r := d.record()
	if r.Main == p {
		return r.Session, nil
	}
	group, err := unix.Getpgid(p.Pid)
	if err == nil {
		err = d.save(record{Main: p, Session: group, Stage: r.Stage})
	}
	d.h.changed(d.group)
	return group, err
}

func (d domain) guest() guest {
	return guest{place: d.place, a: d.a, dial: func(ctx context.Context) (guestAgent, error) {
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
	if d.process().alive() {
		if state, _ := d.state(ctx); state == "running" || d.record().Stage != arriving {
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
		if err := d.save(record{Stage: halfStarted}); err != nil {
			return err
		}
		return c.Create()
	})
	if err != nil {
		return err
	}
	if err = d.letRun(ctx); err == nil {
		err = d.guest().awaitBoot(ctx, func() error {
			if !d.record().Main.alive() {
				return errors.New("the domain has ended")
			}
			if state, _ := d.state(ctx); brokenStates[state] != "" {
				return errors.New(brokenStates[state])
			}
			return nil
		})
	}
	// An engine that stops leaves a guest that runs to the next one.
	if err != nil && d.h.ctx.Err() == nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTime)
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
	if err == nil && d.h.guard != nil {
		err = d.h.guard(ctx, d.group, group)
	}
	if err != nil {
		return fmt.Errorf("guard could not end the domain: %w", err)
	}
	err = d.with(ctx, func(c *virt.Domain) error {
		if state, err := c.State(); err != nil || state == "running" {
			return err
		}
		return c.Resume()
	})
	if err != nil {
		return err
	}
	return d.save(record{Main: p, Session: group})
}

func (d domain) migrate(ctx context.Context, call agent.Call) error {
	// An abort may come too late. So libvirt's answer is awaited: a monitor before it could find the domain here,
	// although the target has the only copy a moment later.
	answer, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	defer context.AfterFunc(ctx, func() {
		defer hangUp()
		patience, cancel := context.WithTimeout(answer, killTime)
		defer cancel()
		for patience.Err() == nil {
			_ = d.with(patience, (*virt.Domain).Abort) // it fails while the job has not begun, or ends already
			rest(patience, 100*time.Millisecond)
		}
	})()
	return d.with(answer, func(c *virt.Domain) error { return c.Migrate(migrateURI(d.a, call.Peer), call.Bandwidth) })
}

func (d domain) monitor(ctx context.Context, call agent.Call) agent.Result {
	var state string
	var autostarts bool
	var p process
	var err error
	// libvirt takes a moment to notice that QEMU has begun or ended.
	for end := time.Now().Add(answerTime); ; {
		err = d.briefly(ctx, func(c *virt.Domain) (err error) {
			state, err = c.State()
			autostarts = c.Autostarts()
			return err
		})
		p = d.process()
		stopped := state == virt.Off || state == virt.Crashed || state == virt.Gone
		if err != nil || stopped || p.Pid != 0 || time.Now().After(end) || !rest(ctx, 50*time.Millisecond) {
			break
		}
	}
	r := d.judge(ctx, call, p, state, err)
	rec := d.record()
	if rec.Session != 0 && !rec.Main.alive() && d.save(record{Main: rec.Main, Stage: rec.Stage}) == nil {
		d.h.changed(d.group) // guard must forget a number that another process may get
	}
	if r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		p = process{}
	}
	r.WatchedPartly = d.watch(call.Watch && p.Pid != 0, []process{p})
	if err == nil {
		d.h.guests.of(d.key()).follow(d.h.ctx, d.open, func() { d.h.notice(d.key(), "") })
	}
	if autostarts {
		r.Unguarded = "libvirt starts it when this node boots; run: virsh autostart --disable " + d.a["Domain"]
	}
	return r
}

// judge what libvirt has said of the domain, given its process.
func (d domain) judge(ctx context.Context, call agent.Call, p process, state string, err error) agent.Result {
	if err := d.noteArrival(call, state); err != nil {
		return failed(err)
	}
	ours := d.record().Main
	switch {
	case state == virt.Gone, errors.Is(err, virt.ErrUndefined) && ours.Pid != 0 && p.Pid == 0:
		r := found(false, false, "it was moved, saved or undefined with libvirt")
		r.Intentional = true
		return r
	case state == virt.Crashed:
		return found(false, false, "the guest or its QEMU has crashed")
	case state == virt.Off:
		return found(false, false, "the domain is shut off")
	case err != nil && p.Pid == 0:
		return found(false, false, err.Error())
	case state == virt.Moving && (p != ours || p.Pid == 0):
		return found(false, false, "it is arriving")
	case p.Pid == 0:
		return failed(fmt.Errorf("libvirt runs the domain, but %s/qemu names no process of it", d.a["RunDir"]))
	case err != nil && p != ours:
		return failed(err) // it may be half of an arriving guest
	}
	if _, err := d.adopt(p); err != nil {
		return failed(err)
	}
	switch {
	case err != nil:
		// A guest needs no libvirt to go on.
		d.guest().paused("")
		return doubtful(20, err.Error())
	case brokenStates[state] != "":
		return faulty(brokenStates[state])
	case state == "paused" && d.record().Stage == halfStarted:
		return faulty(brokenStates["prelaunch"])
	case state == "paused" && d.record().Stage == arriving && !call.Awaited:
		// The source may have gone on, so this copy's memory may be older than the disks.
		return faulty("it has arrived paused, and its migration was broken off")
	case state == "running":
		return d.guest().monitor(ctx, call)
	}
	return d.guest().paused(state)
}

// noteArrival remembers that a domain comes by a migration of the cluster, until it runs. libvirt itself tells such a
// domain from one that a person has paused in no way.
func (d domain) noteArrival(call agent.Call, state string) error {
	r := d.record()
	switch {
	case state == "running" && r.Stage == arriving:
		r.Stage = ""
	case state != "running" && call.Awaited && !r.Main.alive() && r.Stage != arriving:
		r.Stage = arriving
	default:
		return nil
	}
	return d.save(r)
}

func (d domain) offline(ctx context.Context) agent.Result {
	p, wait := d.process(), stopWait(ctx, d.a)
	patient, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for p.alive() && patient.Err() == nil {
		if state, err := d.state(patient); err == nil && state != "running" {
			wait = 0
			break
		}
		_ = d.briefly(patient, (*virt.Domain).PressButton) // the kill follows if that fails
		again, cancel := context.WithTimeout(patient, pressAgain)
		if p.waitGone(again) != nil {
			d.guest().askToStop(patient)
		}
		cancel()
	}
	return stoppedWithin("StopWait", wait, p.alive(), d.destroy(ctx))
}

// destroy switches the domain off, with libvirt or without.
func (d domain) destroy(ctx context.Context) error {
	p := d.process()
	_ = d.briefly(ctx, (*virt.Domain).Destroy) // it refuses a domain that is off
	defer d.h.changed(d.group)
	return d.end(ctx, []process{p, d.process()})
}

func drillLibvirt(ctx context.Context, a map[string]string, f *findings) {
	err := domain{a: a}.with(ctx, func(c *virt.Domain) error {
		for _, err := range c.Check(ctx) {
			f.missing("%v", err)
		}
		return nil
	})
	if err != nil {
		f.missing("%v", err)
	} else if len(f.bad) == 0 {
		f.ok("domain %s is defined here, and its memory, disks and bridges are here", a["Domain"])
	}
	for _, node := range f.nodes {
		if node != f.h.node && f.unready == "" {
			f.unready = sshDistrust(ctx, place{h: f.h, group: f.key.group, resource: f.key.resource}, a, node)
		}
	}
	if f.unready != "" {
		f.ok("it could start, but %s", f.unready)
	}
}

var sshRefusal = regexp.MustCompile(`Permission denied.*|Host key verification failed|Could not resolve hostname.*`)

// sshDistrust says why libvirt's ssh would be refused at another node; empty: it would not, or that node is away.
func sshDistrust(ctx context.Context, p place, a map[string]string, node string) string {
	u, err := url.Parse(migrateURI(a, node))
	if err != nil || u.Scheme != "qemu+ssh" || u.RawQuery != "" { // parameters may name another key or program
		return ""
	}
	ssh, err := installed("ssh")
	if err != nil {
		return "it can't migrate: this node has no ssh"
	}
	target := url.URL{Scheme: "ssh", User: u.User, Host: u.Host}
	argv := []string{ssh, "-o", "BatchMode=yes", "-o", "ConnectTimeout=3", "--", target.String(), "true"}
	o, _ := p.run(ctx, launch{argv: argv, output: 4096})
	if refusal := sshRefusal.FindString(o.output); refusal != "" {
		return fmt.Sprintf("it can't migrate to %s: root's ssh to %s says %q", node, u.Host, strings.TrimSpace(refusal))
	}
	return ""
}
