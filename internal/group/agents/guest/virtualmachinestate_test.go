package guest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == nvram.KeeperCommand {
		ctx, _ := signal.NotifyContext(context.Background(), unix.SIGTERM)
		fmt.Println(nvram.Keep(ctx, os.Args[2], os.Args[3]))
		unix.Exit(0)
	}
	m.Run()
}

// No guest here gets as far as a boot. The lab's TestGuestStateSurvives has one that writes.
func TestVirtualMachineState(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("guests need root")
	}
	volume := filepath.Join(t.TempDir(), "state")
	g := newTestGuest(t, machineType, map[string]string{
		"Memory": "128M", "Disks": makeImage(t, "raw", "disk"), "Firmware": "uefi", "StopWait": "1ms",
	})
	refused := func(why string) {
		t.Helper()
		r := g.ask(agent.Call{Entry: agent.Online})
		if !strings.Contains(r.Err, why) || !host.Missing(g.machine().dir()) {
			t.Fatalf("want %q, and nothing left: %+v", why, r)
		}
	}

	t.Log("without a volume it runs, and people are told")
	g.succeed(agent.Online)
	if r := g.succeed(agent.Monitor); !strings.Contains(r.Warning, "loses its UEFI variables") {
		t.Errorf("%+v", r)
	}
	g.succeed(agent.Offline)

	t.Log("an empty volume is no new guest")
	g.check(os.WriteFile(volume, make([]byte, nvram.VolumeSize), 0o600))
	g.a["StateVolume"], g.a["TPM"] = volume, "true"
	refused("it is empty")

	t.Log("the keeper outlives the engine, and the guest does not outlive the keeper")
	g.check(nvram.Format(volume, nvram.State{}))
	g.succeed(agent.Online)
	g.Reopen()
	if r := g.becomes(agent.Call{}, agenttest.Online, 100, ""); strings.Contains(r.Warning, "UEFI") {
		t.Errorf("%+v", r)
	}
	g.check(g.machine().keeper().Signal(unix.SIGKILL))
	g.becomes(agent.Call{}, agenttest.Faulted, 0, keeperGone)
	g.succeed(agent.Clean)
	if r := g.becomes(agent.Call{}, agenttest.Offline, 0, ""); !r.NothingLeft {
		t.Errorf("%+v", r)
	}

	t.Log("variables without keys don't pass for Secure Boot")
	g.a["SecureBoot"] = "true"
	before := agenttest.Must(os.ReadFile(volume))
	refused("reset-variables")
	if !bytes.Equal(agenttest.Must(os.ReadFile(volume)), before) {
		t.Error("the refusal has changed the volume")
	}
	g.check(nvram.ForgetVariables(volume))
	g.succeed(agent.Online)
	g.succeed(agent.Offline)
}

// The release before state volumes offers none of their attributes.
func TestGuestArrivesFromAnOlderRelease(t *testing.T) {
	h, key := &host.Host{}, host.Key{Group: "g", Resource: "vm"}
	old := map[string]string{"Memory": "1G", "Volumes": "data/vm", "Firmware": "uefi"}
	hardware := machineOf(h, key, old).config.Hardware()
	for _, name := range []string{"StateVolume", "SecureBoot", "TPM"} {
		delete(hardware, name)
	}
	for volume, tpm := range map[string]string{"": "false", "data/vm.nvram": "true"} {
		here := machineOf(h, key, map[string]string{
			"Memory": "1G", "Volumes": "data/vm", "Firmware": "uefi", "StateVolume": volume, "TPM": tpm,
		})
		m, err := here.asOffered(t.Context(), &peerpb.GuestOffer{Hardware: hardware, Attributes: old})
		if err != nil || m.config.TPM || !m.config.ForgetsVariables() {
			t.Errorf("with StateVolume %q it arrives as %+v: %v", volume, m.config, err)
		}
	}
}

func TestDrillFindsWhatLibvirtLeavesBehind(t *testing.T) {
	dir := t.TempDir()
	memories := []virt.Memory{{What: "variables", Path: dir + "/nvram/vars"}, {What: "TPM", Path: dir + "/swtpm/uuid"}}
	left := func(own string, mounts ...string) string {
		f := &host.Findings{Host: &host.Host{}, Disks: map[string]string{}}
		for _, point := range mounts {
			f.Pending = append(f.Pending,
				agent.Pending{Name: "m", Type: "Mount", Attributes: map[string]string{"MountPoint": dir + point}})
		}
		drillMemories(t.Context(), map[string]string{"OwnDisks": own}, memories, f)
		return f.Disks[state.LeftBehindKey]
	}
	if why := left("false"); !strings.Contains(why, "variables in "+dir+"/nvram/vars and TPM in") {
		t.Errorf("both are local: %q", why)
	}
	if why := left("false", "/nvram"); !strings.Contains(why, "would lose TPM in") {
		t.Errorf("the TPM is local: %q", why)
	}
	if why := left("false", "/nvram", "/swtpm/uuid") + left("true"); why != "" {
		t.Errorf("both move with the group, or may be lost: %q", why)
	}
}
