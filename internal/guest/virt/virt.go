// Package virt asks the libvirt daemon of this node about one domain. It decides nothing.
//
//	L1  every call returns when the context of its connection ends
//	L2  the process of a domain is found without the daemon, which may be down while the domain runs
package virt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// RunDir is where libvirt usually has its sockets.
const RunDir = "/run/libvirt"

// ErrUndefined says that the daemon does not know the domain.
var ErrUndefined = errors.New("libvirt on this node has no such domain")

// Domain is a connection to the daemon, for one domain.
type Domain struct {
	l      *libvirt.Libvirt
	id     libvirt.Domain
	hangUp func()
}

// Open a domain through the daemon whose sockets are in dir. The connection ends with ctx.
func Open(ctx context.Context, dir, name string) (*Domain, error) {
	conn, err := qmp.Connect(ctx, filepath.Join(dir, "virtqemud-sock"))
	if err != nil {
		conn, err = qmp.Connect(ctx, filepath.Join(dir, "libvirt-sock"))
	}
	if err != nil {
		return nil, fmt.Errorf("libvirt does not run on this node: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	d := &Domain{l: libvirt.NewWithDialer(dialers.NewAlreadyConnected(conn)), hangUp: func() { stop(); conn.Close() }}
	if err = d.l.ConnectToURI(libvirt.QEMUSystem); err == nil {
		d.id, err = d.l.DomainLookupByName(name)
	}
	switch {
	case err == nil:
		return d, nil
	case libvirt.IsNotFound(err):
		err = ErrUndefined
	default:
		err = fmt.Errorf("libvirt does not answer: %w", err)
	}
	d.hangUp()
	return nil, err
}

// UUID of the domain, as virsh prints it.
func (d *Domain) UUID() string {
	u := d.id.UUID
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// Close the connection. The daemon would log one that just breaks off.
func (d *Domain) Close() {
	_ = d.l.Disconnect()
	d.hangUp()
}

// Process returns the number of the domain's QEMU; 0: there is none.
func Process(dir, name string) int {
	text, _ := os.ReadFile(filepath.Join(dir, "qemu", name+".pid"))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if !bytes.Contains(line, []byte("\x00guest="+strings.ReplaceAll(name, ",", ",,")+",")) {
		return 0
	}
	return pid
}

// States of a domain beside QEMU's own run states, such as running, paused and io-error.
const (
	// Moving: it stands still for a migration, in or out, or is being set up.
	Moving = "moving"
	// Gone: it runs on another node, or was saved. In post-copy its process is still here.
	Gone    = "gone"
	Off     = "off"
	Crashed = "crashed"
)

var pausedFor = map[libvirt.DomainPausedReason]string{
	libvirt.DomainPausedMigration: Moving, libvirt.DomainPausedStartingUp: Moving,
	libvirt.DomainPausedPostcopy: Gone, libvirt.DomainPausedPostcopyFailed: Gone,
	libvirt.DomainPausedIoerror: "io-error", libvirt.DomainPausedWatchdog: "watchdog",
	libvirt.DomainPausedCrashed: "guest-panicked",
}

// State of the domain.
func (d *Domain) State() (string, error) {
	state, reason, err := d.l.DomainGetState(d.id, 0)
	if libvirt.IsNotFound(err) {
		return "", ErrUndefined
	} else if err != nil {
		return "", fmt.Errorf("libvirt does not answer: %w", err)
	}
	switch libvirt.DomainState(state) {
	case libvirt.DomainPaused:
		if why := pausedFor[libvirt.DomainPausedReason(reason)]; why != "" {
			return why, nil
		}
		return "paused", nil
	case libvirt.DomainPmsuspended:
		return "suspended", nil
	case libvirt.DomainCrashed:
		return "guest-panicked", nil
	case libvirt.DomainShutoff:
		switch libvirt.DomainShutoffReason(reason) {
		case libvirt.DomainShutoffMigrated, libvirt.DomainShutoffSaved:
			return Gone, nil
		case libvirt.DomainShutoffCrashed:
			return Crashed, nil
		}
		return Off, nil
	}
	return "running", nil
}

// Create starts the domain with its processors stopped. It discards a saved memory, because another node may have
// written the disks since.
func (d *Domain) Create() error {
	_, err := d.l.DomainCreateWithFlags(d.id, uint32(libvirt.DomainStartPaused|libvirt.DomainStartForceBoot))
	return err
}

// Resume lets its processors run.
func (d *Domain) Resume() error { return d.l.DomainResume(d.id) }

// PressButton asks the guest to switch itself off.
func (d *Domain) PressButton() error {
	return d.l.DomainShutdownFlags(d.id, libvirt.DomainShutdownAcpiPowerBtn)
}

// Destroy switches it off.
func (d *Domain) Destroy() error { return d.l.DomainDestroy(d.id) }

// Autostarts says whether libvirt starts it at the node's boot.
func (d *Domain) Autostarts() bool {
	on, _ := d.l.DomainGetAutostart(d.id)
	return on != 0
}

// IsTransient says whether it has no definition here, so that it is gone when it stops.
func (d *Domain) IsTransient() bool {
	persistent, err := d.l.DomainIsPersistent(d.id)
	return err == nil && persistent == 0
}

// Migrate moves it to the daemon at uri, where it stays paused. bandwidth is in bytes per second; 0: no limit.
func (d *Domain) Migrate(ctx context.Context, uri string, bandwidth uint64) error {
	before, err := d.State()
	if err != nil {
		return err
	}
	var limits []libvirt.TypedParam
	if bandwidth > 0 {
		limits = append(limits, libvirt.TypedParam{
			Field: libvirt.MigrateParamBandwidth, Value: *libvirt.NewTypedParamValueUllong(max(1, bandwidth>>20)),
		})
	}
	const how = libvirt.MigrateLive | libvirt.MigratePeer2peer | libvirt.MigratePaused | libvirt.MigrateAutoConverge |
		libvirt.MigrateAbortOnError
	direct := limits
	if target := memoryURI(uri, qemuConf); target != "" {
		direct = append(direct, libvirt.TypedParam{
			Field: libvirt.MigrateParamURI, Value: *libvirt.NewTypedParamValueString(target),
		})
	}
	_, err = d.l.DomainMigratePerform3Params(d.id, libvirt.OptString{uri}, direct, nil, how)
	if err == nil || ctx.Err() != nil || isCode(err, libvirt.ErrOperationAborted) {
		return err
	}
	// The memory takes a connection of its own, to a port that firewalls often lack. The connection to the other
	// libvirt is slower, but needs nothing more. libvirt's errors do not tell reliably which one has failed.
	if after, _ := d.State(); after != before {
		return err
	}
	_, again := d.l.DomainMigratePerform3Params(d.id, libvirt.OptString{uri}, limits, nil, how|libvirt.MigrateTunnelled)
	if again != nil && again.Error() != err.Error() {
		return fmt.Errorf("%w; tunnelled: %w", err, again)
	}
	return again
}

func isCode(err error, code libvirt.ErrorNumber) bool {
	e, ok := errors.AsType[libvirt.Error](err)
	return ok && e.Code == uint32(code)
}

const qemuConf = "/etc/libvirt/qemu.conf"

var ownNetwork = regexp.MustCompile(`(?m)^\s*migration_(host|address)\s*=`)

// memoryURI is where a migration sends the memory; empty: where libvirt chooses. That is the name which the target
// gives itself, and Debian's installer makes one that only the target knows. So it is the host of uri, unless libvirt
// is configured with a network for migrations.
func memoryURI(uri, conf string) string {
	u, err := url.Parse(uri)
	text, _ := os.ReadFile(conf) // it is optional
	if err != nil || u.Hostname() == "" || ownNetwork.Match(text) {
		return ""
	}
	if strings.Contains(u.Hostname(), ":") {
		return "tcp://[" + u.Hostname() + "]"
	}
	return "tcp://" + u.Hostname()
}

// pauseMark is the namespace of an element in the metadata of a running domain, which migrates with it.
const pauseMark = "urn:holdfast:paused"

// MarkPaused notes in the domain whether it is to stay paused after a migration. The note ends with its QEMU.
func (d *Domain) MarkPaused(paused bool) error {
	var element, prefix libvirt.OptString // without them it is removed
	if paused {
		element, prefix = libvirt.OptString{"<paused/>"}, libvirt.OptString{"holdfast"}
	}
	return d.l.DomainSetMetadata(d.id, int32(libvirt.DomainMetadataElement), element, prefix,
		libvirt.OptString{pauseMark}, libvirt.DomainAffectLive)
}

// MarkedPaused says what MarkPaused has noted.
func (d *Domain) MarkedPaused() bool {
	_, err := d.l.DomainGetMetadata(d.id, int32(libvirt.DomainMetadataElement), libvirt.OptString{pauseMark},
		libvirt.DomainAffectLive)
	return err == nil
}

// Abort a migration. That its caller has hung up does not end it.
func (d *Domain) Abort() error { return d.l.DomainAbortJob(d.id) }

// Execute a command of the guest agent, and decode its answer into out. arguments and out may be nil.
func (d *Domain) Execute(_ context.Context, command string, arguments, out any) error {
	q := map[string]any{"execute": command}
	if arguments != nil {
		q["arguments"] = arguments
	}
	line, err := json.Marshal(q)
	if err != nil {
		return err
	}
	const seconds = 5
	answer, err := d.l.QEMUDomainAgentCommand(d.id, string(line), seconds, 0)
	// libvirt passes the agent's refusal on only as text.
	if _, why, refused := strings.Cut(fmt.Sprint(err),
		"unable to execute QEMU agent command '"+command+"': "); refused {
		return fmt.Errorf("%s: %w", command, &qmp.Error{Desc: why})
	}
	if err != nil || len(answer) == 0 {
		return qmp.ErrSilent
	}
	return json.Unmarshal([]byte(answer[0]), &struct{ Return any }{out})
}

// Follow calls changed when the domain's state or devices change, and rebooted when it resets, until the connection
// ends.
func (d *Domain) Follow(ctx context.Context, changed, rebooted func()) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	for _, kind := range []libvirt.DomainEventID{
		libvirt.DomainEventIDLifecycle, libvirt.DomainEventIDReboot,
		libvirt.DomainEventIDDeviceAdded, libvirt.DomainEventIDDeviceRemoved, libvirt.DomainEventIDTrayChange,
	} {
		events, err := d.l.SubscribeEvents(ctx, kind, nil)
		if err != nil {
			d.hangUp()
			return err
		}
		tell := changed
		if kind == libvirt.DomainEventIDReboot {
			tell = rebooted
		}
		readers.Go(func() {
			for event := range events {
				if domainOf(event) == d.id.Name {
					tell()
				}
			}
		})
	}
	return nil
}

// domainOf names the domain that an event is about.
func domainOf(event any) string {
	switch e := event.(type) {
	case *libvirt.DomainEventCallbackLifecycleMsg:
		return e.Msg.Dom.Name
	case *libvirt.DomainEventCallbackRebootMsg:
		return e.Msg.Dom.Name
	case *libvirt.DomainEventCallbackDeviceAddedMsg:
		return e.Dom.Name
	case *libvirt.DomainEventCallbackDeviceRemovedMsg:
		return e.Msg.Dom.Name
	case *libvirt.DomainEventCallbackTrayChangeMsg:
		return e.Msg.Dom.Name
	}
	return ""
}
