package guest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// machine is a resource of type VirtualMachine. QEMU is the service's main process, so guard ends it with the lease.
type machine struct {
	host.Place
	a      map[string]string
	config qemu.Config
	// kept are those of the attributes that the guest has brought from another node.
	kept map[string]string
}

func machineOf(h *host.Host, k host.Key, a map[string]string) machine {
	// a start has checked them, and a stop needs only the volumes
	config, _ := qemu.Parse(k.Resource, a, shellwords.Split)
	return machine{Place: host.Place{Host: h, Group: k.Group, Resource: k.Resource}, a: a, config: config}
}

// dir has QEMU's sockets. It exists while anything of the guest may be left, attached volumes included.
func (m machine) dir() string {
	return filepath.Join(m.Host.RunDir, "guests", host.FileName(m.Resource))
}

func (m machine) socket(name string) string { return filepath.Join(m.dir(), name) }

func (m machine) guest() guest {
	return guest{Place: m.Place, a: m.a, dial: func(ctx context.Context) (guestAgent, error) {
		return qmp.DialAgent(ctx, m.socket(qemu.AgentSocket))
	}}
}

func runMachine(ctx context.Context, h *host.Host, call agent.Call) agent.Result {
	m := machineOf(h, host.KeyOf(call), call.Attributes)
	var err error
	switch call.Entry {
	case agent.Monitor:
		return m.monitor(ctx, call)
	case agent.Online:
		err = m.online(ctx)
	case agent.Offline:
		return m.offline(ctx)
	case agent.Clean:
		err = m.remove(ctx)
	case agent.Await:
		return m.await(ctx, call)
	case agent.Migrate:
		return m.asItRuns().send(ctx, call)
	case agent.Receive:
		return m.asItRuns().receive(ctx, call)
	case agent.Action:
		return agent.Result{Output: m.LogTail()}
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (m machine) online(ctx context.Context) error {
	if m.Record().Main.Alive() && !m.isRemnant(ctx) {
		return nil
	}
	if err := m.remove(ctx); err != nil {
		return err
	}
	if errs := m.check(ctx); len(errs) > 0 {
		return errors.Join(errs...)
	}
	if err := m.boot(ctx); err != nil {
		if r := m.Record(); m.Host.Context().Err() != nil && r.Main.Alive() && !r.Starting {
			return err // the next engine adopts the guest, which is still booting
		}
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), host.KillTime)
		defer cancel()
		return errors.Join(err, m.remove(undo))
	}
	return nil
}

func (m machine) boot(ctx context.Context) error {
	if err := m.attach(ctx, nil); err != nil {
		return err
	}
	if err := m.launch(ctx, false); err != nil {
		return err
	}
	// From here on the guest outlives the engine. The next one faults a guest that was never let run.
	if err := errors.Join(m.settle(), m.execute(ctx, "cont")); err != nil {
		return err
	}
	return m.guest().awaitBoot(ctx, func() error {
		state, err := m.status(ctx)
		if !m.Record().Main.Running() {
			return errors.New(m.ending(ctx))
		}
		if why := brokenStates[state]; why != "" && err == nil {
			return errors.New(why)
		}
		return nil
	})
}

// attach the volumes for this node alone. change may be nil.
func (m machine) attach(ctx context.Context, change func(*v1.AttachVolumeRequest)) error {
	if err := os.MkdirAll(m.dir(), 0o700); err != nil {
		return err
	}
	// From here on, whoever removes the guest must know its volumes.
	has := hardware{Kept: m.kept, ISO: m.config.ISO, CDDrive: m.config.CDDrive, KVM: m.usesKVM()}
	if host.Missing(m.hardwareFile()) && !m.Record().Main.Alive() {
		if err := m.saveHardware(has); err != nil {
			return err
		}
	}
	for _, name := range m.config.Attached() {
		q := &v1.AttachVolumeRequest{Volume: name, Here: true}
		if change != nil {
			change(q)
		}
		if err := storage.Attach(ctx, m.Host, q); err != nil {
			return attr.FaultOf(m.attributeOf(name), "%s: %w", name, err)
		}
	}
	return nil
}

// launch QEMU on attached volumes, with its processors stopped. The next engine kills it, until settle.
func (m machine) launch(ctx context.Context, arriving bool) error {
	emulator, err := m.emulator()
	if err != nil {
		return err
	}
	if m.config.VariablesSize, err = m.unpackState(ctx, arriving); err != nil {
		return attr.FaultOf("StateVolume", "%s: %w", m.config.StateVolume, err)
	}
	site := qemu.Site{KVM: m.usesKVM(), VhostNet: qemu.HasVhostNet()}
	if site.UEFI, err = m.config.FindFirmware(); err != nil {
		return attr.FaultOf("Firmware", "%w", err)
	}
	if log, err := m.OpenLog(); err == nil {
		site.Log, _ = m.LogFile(), log.Close()
	}
	for _, name := range m.config.Volumes {
		v, err := m.volume(ctx, name)
		if err != nil {
			return err
		}
		site.Devices = append(site.Devices, v.Device)
	}
	r := host.Record{Starting: true}
	if err := errors.Join(os.MkdirAll(m.dir(), 0o700), m.Save(r)); err != nil {
		return err
	}
	// Attaching takes time, and guard may have stopped everything meanwhile.
	if m.Host.MayStart != nil {
		if err := m.Host.MayStart(ctx); err != nil {
			return err
		}
	}
	if err := m.startKeeper(ctx); err != nil {
		return err
	}
	argv := append([]string{emulator}, m.config.Arguments(site)...)
	if arriving {
		argv = append(argv, "-incoming", "defer")
	}
	child, err := m.Start(host.Launch{Service: true, Dir: m.dir(), Argv: argv}, false)
	if err != nil {
		return err
	}
	defer child.Release()
	st, err := host.ReadStat(child.Pid)
	if err != nil {
		return err
	}
	r.Main, r.Session = st.Process, st.Session
	if err := errors.Join(m.Host.Watcher.Child(r.Main, m.Key()), m.Save(r)); err != nil {
		return err
	}
	for _, err := m.status(ctx); err != nil; _, err = m.status(ctx) {
		if m.endsWithin(ctx, 10*time.Millisecond) {
			return fmt.Errorf("%s: %s", m.ending(ctx), host.LastLines(m.LogTail()))
		} else if ctx.Err() != nil {
			return err
		}
	}
	for _, card := range m.config.Cards {
		if err := card.Plug(); err != nil {
			return attr.FaultOf("Networks", "%w", err)
		}
	}
	return nil
}

// settle makes a launched QEMU a service that outlives the engine.
func (m machine) settle() error {
	r := m.Record()
	r.Starting = false
	return m.Save(r)
}

func (m machine) endsWithin(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return m.Record().Main.WaitGone(ctx) == nil
}

// qmp returns the connection that all calls share. Its events become notices.
func (m machine) qmp(ctx context.Context) (*qmp.Client, error) {
	return links.Of(m.Host).of(m.Key()).connect(ctx, m.Host.Context(), m.socket(qemu.MonitorSocket), func(what string) {
		m.Host.Notice(m.Key(), what)
	})
}

// answerTime is how long QEMU, libvirt or a guest may take for one answer.
const answerTime = 5 * time.Second

func (m machine) execute(ctx context.Context, command string) error {
	c, err := m.qmp(ctx)
	if err != nil {
		return err
	}
	return c.Execute(ctx, command, nil, nil)
}

func (m machine) status(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	c, err := m.qmp(ctx)
	if err != nil {
		return "", err
	}
	return c.Status(ctx)
}

// brokenStates are the run states from which a guest does not return by itself.
var brokenStates = map[string]string{
	"guest-panicked": "the guest's kernel has panicked",
	"watchdog":       "the guest's watchdog has expired",
	"io-error":       "a disk of the guest fails or is full",
	"internal-error": "QEMU has stopped the guest after an internal error",
	"shutdown":       "the guest has shut down",
	"prelaunch":      "the guest was never resumed after its start",
}

func (m machine) monitor(ctx context.Context, call agent.Call) agent.Result {
	m.adopt(ctx)
	main := m.Record().Main
	if !main.Alive() {
		r := m.ended(ctx)
		if call.Stopped && r.State == v1.ResourceState_RESOURCE_STATE_OFFLINE {
			storage.Abandon(m.Host, m.asItRuns().config.Attached())
		}
		return r
	}
	processes := []host.Process{main}
	if keeper := m.keeper(); keeper.Alive() {
		processes = append(processes, keeper)
	} else if keeper.Pid != 0 && m.Record().Stage == "" {
		return m.keeperEnded(ctx)
	}
	watched := m.Watch(call.Watch, processes)
	state, err := m.status(ctx)
	var r agent.Result
	moving := false
	if err == nil {
		r, moving = m.inTransit(ctx, state)
	}
	switch {
	case moving:
	case err != nil && m.endsWithin(ctx, time.Second):
		return m.ended(ctx)
	case err != nil:
		r = m.guest().unanswered(err)
	case brokenStates[state] != "":
		return faulty(brokenStates[state])
	case state == qmp.Running:
		r = m.guest().monitor(ctx, call)
		r.Warning = m.tendHardware(ctx, call)
		r.Attached = r.Warning
	default:
		r = m.guest().paused(state)
		r.Attached = state
	}
	if has, _ := m.hardware(); !moving {
		r.Brought = has.Kept
	}
	if !main.Alive() {
		return m.ended(ctx)
	}
	r.WatchedPartly = watched
	return r
}

// ended is the result of a monitor that misses QEMU.
func (m machine) ended(ctx context.Context) agent.Result {
	m.Watch(false, nil)
	why := m.ending(ctx)
	left, err := m.Members()
	if err != nil {
		return host.Failed(err)
	}
	r := host.Leftovers(host.Found(false, false, why), len(left))
	if host.Missing(m.dir()) {
		return r
	}
	r.NothingLeft = false
	for _, name := range m.asItRuns().config.Attached() {
		// No other node could start the guest.
		if v, err := m.volume(ctx, name); err == nil && v.Device != "" {
			return faulty(why)
		}
	}
	return r
}

func (m machine) ending(ctx context.Context) string {
	main := m.Record().Main
	if main.Pid == 0 {
		return "the guest does not run"
	}
	m.endsWithin(ctx, time.Second)
	m.Host.Watcher.Bury(main)
	switch status, known := m.Host.Watcher.ExitOf(main); {
	case !known:
		return "QEMU has ended"
	case status.Exited() && status.ExitStatus() == 0:
		return "the guest was switched off"
	default:
		return "QEMU " + host.DescribeExit(status)
	}
}

// pressAgain is the time between two presses of the power button: a guest that is booting misses them.
const pressAgain = 5 * time.Second

func (m machine) offline(ctx context.Context) agent.Result {
	wait := stopWait(ctx, m.a)
	patient, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for m.Record().Main.Alive() && patient.Err() == nil {
		// A guest that stands still sees no button, and only a migration knows whether it may be let run.
		if state, err := m.status(patient); err == nil && state != qmp.Running {
			wait = 0
			break
		}
		_ = m.execute(patient, "system_powerdown") // the kill follows if that fails
		if !m.endsWithin(patient, pressAgain) {
			m.guest().askToStop(patient)
		}
	}
	return host.StoppedWithin("StopWait", wait, m.Record().Main.Alive(), m.remove(ctx))
}

// remove switches the guest off, and gives up its volumes.
func (m machine) remove(ctx context.Context) error {
	// After TERM, QEMU writes what it has cached of its images' tables.
	main := m.Record().Main
	if main.Alive() && main.Signal(unix.SIGTERM) == nil {
		m.endsWithin(ctx, host.LeftoverGrace)
	}
	keeper := m.keeper()
	m.stopKeeper(ctx, keeper)
	if err := m.End(ctx, []host.Process{main, keeper}); err != nil {
		return err
	}
	m.Host.Watcher.Bury(keeper)
	links.Of(m.Host).forget(m.Key())
	if host.Missing(m.dir()) {
		return nil
	}
	for _, name := range m.asItRuns().config.Attached() {
		if err := m.detach(ctx, name); err != nil {
			return attr.FaultOf(m.attributeOf(name), "%s: %w", name, storage.PlainError(err))
		}
	}
	return os.RemoveAll(m.dir())
}

func (m machine) detach(ctx context.Context, volume string) error {
	if err := storage.WithVold(ctx, m.Host); err != nil {
		return err
	}
	// Force is for a program such as udev that has the device open.
	if storage.Detach(ctx, m.Host, volume, false) == nil {
		return nil
	}
	return storage.Detach(ctx, m.Host, volume, true)
}
