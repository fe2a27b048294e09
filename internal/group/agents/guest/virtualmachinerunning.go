package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// A guest keeps its hardware until it is switched off, on whichever node it runs by then. The configuration may have
// changed since it booted, so a file beside its sockets says what it has.

// hardware is that file.
type hardware struct {
	// Kept are the attributes that it has brought from another node, in place of the configured ones.
	Kept map[string]string `json:"kept,omitempty"`
	// ISO is the image that was last put into its drive.
	ISO     string `json:"iso,omitempty"`
	CDDrive bool   `json:"cdDrive,omitempty"`
	KVM     bool   `json:"kvm,omitempty"`
}

func (m machine) hardwareFile() string { return filepath.Join(m.dir(), "hardware.json") }

func (m machine) saveHardware(has hardware) error {
	text, err := json.Marshal(has)
	if err != nil {
		return err
	}
	return atomicfile.WriteVolatile(m.hardwareFile(), text, 0o600)
}

// hardware of the guest that is here. An older release has written no file, and gave it a drive only for an ISO.
func (m machine) hardware() (has hardware, found bool) {
	text, err := os.ReadFile(m.hardwareFile())
	if err != nil || json.Unmarshal(text, &has) != nil {
		return hardware{ISO: m.config.ISO, CDDrive: m.config.ISO != "", KVM: m.usesKVM()}, false
	}
	return has, true
}

// asItRuns is the machine with the hardware of the guest that is here.
func (m machine) asItRuns() machine {
	has, _ := m.hardware()
	return m.with(has)
}

func (m machine) with(has hardware) machine {
	a := maps.Clone(m.a)
	maps.Copy(a, has.Kept)
	m = machineOf(m.Host, m.Key(), a)
	m.kept, m.config.ISO, m.config.CDDrive = has.Kept, has.ISO, has.CDDrive
	return m
}

// asOffered is the machine with the hardware of a guest that arrives. Paths and bridges may differ between nodes, so it
// takes only the attributes by which the guest would see a difference.
func (m machine) asOffered(ctx context.Context, offer *peerpb.GuestOffer) (machine, error) {
	theirs, attributes := offer.GetHardware(), offer.GetAttributes()
	has := hardware{Kept: map[string]string{}, ISO: m.config.ISO, CDDrive: theirs["ISO"] == "set"}
	// It must find a CD if it has one, and none if not. The next monitor applies the configuration.
	if iso := attributes["ISO"]; !has.CDDrive || len(attributes) > 0 && (iso == "" || qemu.CheckISO(has.ISO) != nil) {
		has.ISO = iso
	}
	for name, own := range m.config.Hardware() {
		if name != "ISO" && own != theirs[name] && len(attributes) > 0 {
			has.Kept[name] = attributes[name]
		}
	}
	for _, name := range []string{"Emulator", "Kernel", "Initrd"} {
		if len(attributes) > 0 && m.keepsPath(ctx, name, attributes[name]) {
			has.Kept[name] = attributes[name]
		}
	}
	m = m.with(has)
	own := m.config.Hardware()
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if theirs[name] != own[name] {
			return m, attr.FaultOf(name, "the guest runs with %q, and would get %q here: "+
				"restart it to apply the change, or use holdfast group switch", theirs[name], own[name])
		}
	}
	return m, nil
}

// keepsPath says whether an arriving guest goes on with the file that it runs with, although another is configured.
// The new one may be mistyped or unfit, and that must not cost the guest its life.
func (m machine) keepsPath(ctx context.Context, attribute, runsWith string) bool {
	missing := func(path string) bool { return path != "" && host.Missing(path) }
	switch configured := m.a[attribute]; {
	case configured == runsWith:
		return false
	case missing(configured):
		return true
	}
	return !missing(runsWith) && !m.differsByNode(ctx, attribute)
}

// differsByNode says whether some node has its own value of an attribute.
func (m machine) differsByNode(ctx context.Context, attribute string) (differs bool) {
	if m.Host.Cluster == nil {
		return true
	}
	err := m.Host.Cluster.Read(ctx, func(s *statepb.State) {
		for _, r := range s.GetGroups()[m.Group].GetResources() {
			for _, own := range r.GetNodeAttributes() {
				_, set := own.GetValues()[attribute]
				differs = differs || set && r.GetName() == m.Resource
			}
		}
	})
	return differs || err != nil
}

// running is what the drills of other nodes need to know of a guest.
type running struct {
	hardware
	// Machine is the exact type that QEMU has chosen.
	Machine string `json:"machine"`
	// VariablesSize is that of the UEFI variables that it keeps on its state volume.
	VariablesSize int64 `json:"variablesSize,omitempty"`
}

// noteHardware tells them.
func (m machine) noteHardware(ctx context.Context, d *host.Findings) {
	c, err := m.qmp(ctx)
	if err != nil {
		return // the monitor reports that
	}
	build, err := qemu.BuildOf(ctx, c)
	if err != nil {
		return
	}
	has, _ := m.hardware()
	has.KVM = build.KVM
	text, _ := json.Marshal(running{has, build.Machine, m.variablesSize()}) // it has only plain values
	d.Disks[state.HardwareKey] = string(text)
}

// guestElsewhere returns what the node that runs the guest has noted, and its attributes in force.
func guestElsewhere(ctx context.Context, d *host.Findings) (guest running, attributes map[string]string, found bool) {
	status, attributes := runningElsewhere(ctx, d)
	found = json.Unmarshal([]byte(status.GetDisks()[state.HardwareKey]), &guest) == nil
	return guest, attributes, found
}

// drillArrival checks this node for the guest as it runs elsewhere. A start here may give it other hardware.
func (m machine) drillArrival(ctx context.Context, d *host.Findings) {
	guest, attributes, found := guestElsewhere(ctx, d)
	if !found {
		return
	}
	offer := machineOf(m.Host, m.Key(), attributes).with(guest.hardware).hardwareOffer()
	offer.Machine, offer.Kvm = guest.Machine, guest.KVM
	d.Disks[state.ArrivalKey] = state.CanArrive
	if _, err := m.admit(ctx, offer); err != nil {
		d.Disks[state.ArrivalKey] = fmt.Sprintf("%.300s", err)
	}
}

// tendHardware applies a change of the ISO to a guest that runs, and returns what people should know of its hardware.
func (m machine) tendHardware(ctx context.Context, call agent.Call) (warning string) {
	has, found := m.hardware()
	if !found {
		_ = m.saveHardware(has) // the next monitor tries again
	}
	var warnings []string
	if iso := call.Attributes["ISO"]; iso != has.ISO && call.MayRepair {
		if err := m.changeCD(ctx, has, iso); err != nil {
			warnings = append(warnings, "ISO: "+err.Error())
		}
	}
	if err := m.checkDisks(ctx); err != nil {
		warnings = append(warnings, err.Error())
	}
	if m.config.ForgetsVariables() && m.variablesSize() == 0 {
		warnings = append(warnings, forgetsVariables(m.config))
	}
	if !has.KVM && call.Attributes["Accelerator"] != "tcg" {
		warnings = append(warnings, "the guest is emulated, which is many times slower than KVM: enable "+
			"virtualisation on this node and restart the guest, or accept that with Accelerator: tcg")
	}
	return strings.Join(warnings, "; ")
}

func (m machine) checkDisks(ctx context.Context) error {
	c, err := m.qmp(ctx)
	if err != nil {
		return nil // the monitor reports that
	}
	return qemu.CheckDisks(ctx, c)
}

func (m machine) changeCD(ctx context.Context, has hardware, iso string) error {
	c, err := m.qmp(ctx)
	if err != nil {
		return err
	}
	if !has.CDDrive {
		return qemu.ErrNoDrive
	}
	if err := qemu.ChangeCD(ctx, c, iso); err != nil && (iso != "" || !errors.Is(err, qemu.ErrNoDrive)) {
		return err
	}
	has.ISO = iso
	return m.saveHardware(has)
}
