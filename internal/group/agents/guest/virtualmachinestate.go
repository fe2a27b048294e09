package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// The UEFI variables and the TPM of a VirtualMachine (docs/design/guest-state.md). Its keeper is a process of the same
// service as QEMU, so it outlives the engine, and guard ends it with the lease.

const keeperGone = "the keeper of the guest's UEFI variables and TPM has ended"

// stateDevice is the attached state volume.
func (m machine) stateDevice(ctx context.Context) (string, error) {
	if filepath.IsAbs(m.config.StateVolume) {
		return m.config.StateVolume, nil
	}
	v, err := m.volume(ctx, m.config.StateVolume)
	return v.GetDevice(), err
}

// unpackState gives QEMU and swtpm their files, and returns the size of the variables.
func (m machine) unpackState(ctx context.Context, arriving bool) (variablesSize int64, err error) {
	if m.config.StateVolume == "" {
		return 0, nil
	}
	device, err := m.stateDevice(ctx)
	if err != nil {
		return 0, err
	}
	store, err := nvram.Open(device)
	if err != nil {
		return 0, err
	}
	defer store.Close()
	s, err := store.Load()
	if err != nil {
		return 0, fmt.Errorf("%w, so the guest would lose its UEFI variables and its TPM: restore a snapshot, or "+
			"make a new volume with holdfast guest state create", err)
	}
	if !arriving {
		if err := m.completeState(&s); err != nil {
			return 0, err
		}
		if err := store.Save(s); err != nil {
			return 0, err
		}
	}
	if !m.config.KeepsVariables() {
		s.Variables = nil
	}
	// An arriving TPM comes in QEMU's stream. The copy here may be older, and must never be saved.
	if !m.config.TPM || arriving {
		s.TPM = nil
	}
	return int64(len(s.Variables)), s.Unpack(m.dir())
}

// completeState gives a guest that has no variables yet those of the firmware's template.
func (m machine) completeState(s *nvram.State) error {
	switch {
	case !m.config.KeepsVariables():
		return nil
	case len(s.Variables) > 0 && m.config.SecureBoot && !s.SecureBoot:
		return errors.New("its variables lack the keys of Secure Boot, so it would boot any loader: run holdfast " +
			"guest state reset-variables " + m.config.StateVolume + ", which also forgets its boot entries")
	case len(s.Variables) > 0:
		return nil
	}
	firmware, err := m.config.FindFirmware()
	if err != nil {
		return err
	}
	s.SecureBoot = m.config.SecureBoot
	s.Variables, err = os.ReadFile(firmware.Variables)
	return err
}

// variablesSize of the guest that runs here; 0: it keeps none on a state volume.
func (m machine) variablesSize() int64 {
	info, err := os.Stat(filepath.Join(m.dir(), nvram.VariablesFile))
	if err != nil {
		return 0
	}
	return info.Size()
}

func (m machine) keeperFile() string { return filepath.Join(m.dir(), "keeper.json") }

// keeper that was started for the guest; zero: it has none.
func (m machine) keeper() (p host.Process) {
	text, _ := os.ReadFile(m.keeperFile())
	_ = json.Unmarshal(text, &p) // the file is replaced whole
	return p
}

// startKeeper returns when QEMU may start.
func (m machine) startKeeper(ctx context.Context) error {
	if m.config.StateVolume == "" {
		return nil
	}
	argv, err := m.keeperCommand(ctx)
	if err != nil {
		return err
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
	text, _ := json.Marshal(st.Process) // it has only numbers
	err = errors.Join(m.Host.Watcher.Child(st.Process, m.Key()), atomicfile.WriteVolatile(m.keeperFile(), text, 0o600))
	for err == nil && host.Missing(filepath.Join(m.dir(), nvram.ReadyFile)) {
		if !st.Process.Alive() {
			err = fmt.Errorf("%s: %s", keeperGone, host.LastLines(m.LogTail()))
		} else if !host.Rest(ctx, 10*time.Millisecond) {
			err = ctx.Err()
		}
	}
	return err
}

func (m machine) keeperCommand(ctx context.Context) ([]string, error) {
	device, err := m.stateDevice(ctx)
	if err != nil {
		return nil, err
	}
	swtpm := ""
	if m.config.TPM {
		if swtpm, err = nvram.FindTPM(); err != nil {
			return nil, attr.FaultOf("TPM", "%w", err)
		}
	}
	return []string{"/proc/self/exe", nvram.KeeperCommand, device, swtpm}, nil
}

// tellKeeperReceived lets it save the TPM at the guest's end, even if the guest does not use that until then.
func (m machine) tellKeeperReceived() {
	if m.keeper().Pid == 0 {
		return
	}
	if err := os.WriteFile(filepath.Join(m.dir(), nvram.ReceivedFile), nil, 0o600); err != nil {
		m.Note("receive", "the TPM may count the guest's next power-off as unclean: "+err.Error())
	}
}

// stopKeeper lets it save what the guest has changed last. The kill follows if its volume does not answer.
func (m machine) stopKeeper(ctx context.Context, keeper host.Process) {
	ctx, cancel := context.WithTimeout(ctx, min(3*answerTime, host.TimeLeft(ctx)/2))
	defer cancel()
	if keeper.Alive() && keeper.Signal(unix.SIGTERM) == nil && keeper.WaitGone(ctx) != nil {
		m.Note("stop", "the guest's last changes of its UEFI variables may be lost: its state volume does not answer")
	}
}

// keeperEnded is the result of a monitor that finds QEMU without its keeper.
func (m machine) keeperEnded(ctx context.Context) agent.Result {
	if m.endsWithin(ctx, time.Second) { // a QEMU that ends stops its TPM first
		return m.ended(ctx)
	}
	return faulty(keeperGone + ": holdfast resource action " + m.Resource + " logs says why")
}

// drillState tells the cluster that this node would give the guest its state, and people what would lack it.
func (m machine) drillState(d *host.Findings) {
	c := m.config
	if c.ForgetsVariables() {
		d.Unchecked("whether it boots: %s", forgetsVariables(c))
	}
	if c.StateVolume == "" {
		return
	}
	d.Disks[state.StateKey] = c.StateVolume
	if len(c.Volumes) > 0 && c.StateVolume != c.Volumes[0]+nvram.Suffix {
		d.Unchecked("whether snapshots of %s include %s: they do so by themselves only for %[1]s%[3]s", c.Volumes[0],
			c.StateVolume, nvram.Suffix)
	}
}

func forgetsVariables(c qemu.Config) string {
	const loss = "the guest loses its UEFI variables, such as boot entries, at each power-off and failover: "
	if len(c.Volumes) == 0 {
		return loss + "set StateVolume or FirmwareVariables"
	}
	return fmt.Sprintf(loss+"run holdfast guest state create %s, and set StateVolume: %[1]s%s", c.Volumes[0],
		nvram.Suffix)
}
