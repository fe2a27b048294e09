//go:build long

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// boxDomain boots rememberer.img. Its arguments are the lab's directory, and that of its variables.
const boxDomain = `<domain type="qemu"><name>box</name><uuid>11111111-2222-3333-4444-555555555555</uuid>
<memory unit="MiB">256</memory><features><acpi/></features>
<os><type arch="x86_64" machine="q35">hvm</type>
<loader readonly="yes" type="pflash">/usr/share/OVMF/OVMF_CODE_4M.fd</loader>
<nvram template="/usr/share/OVMF/OVMF_VARS_4M.fd">%[2]s/box_VARS.fd</nvram></os>
<devices><disk type="file" device="disk"><driver type="raw"/><source file="%[1]s/rememberer.img"/>
<target dev="vda" bus="virtio"/><readonly/><boot order="1"/></disk>
<controller type="usb" model="none"/><memballoon model="none"/>
<serial type="file"><source path="%[1]s/serial.log"/></serial>
<tpm model="tpm-crb"><backend type="emulator" version="2.0"/></tpm></devices></domain>`

const localBox = `kind: Group
name: box
systemList: [n1, n2]
takeover: time
resources:
- {name: box, type: Libvirt, attributes: {Domain: box, StopWait: 0s, MigrateURI: "qemu+unix:///system"}}
`

// manualsBlock returns the first block of code after a text of the page on guests.
func (s hostSite) manualsBlock(after, language string) string {
	page, err := os.ReadFile("../../docs/tasks/virtual-machines.md")
	s.must(err)
	_, rest, _ := strings.Cut(string(page), after)
	_, rest, found := strings.Cut(rest, "```"+language+"\n")
	if !found {
		s.t.Fatalf("the manual has no %s after %q", language, after)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// boxRuns does what makes the domain boot, and returns what that then remembers.
func (s hostSite) boxRuns(boot func()) (m memory) {
	s.t.Helper()
	s.must(os.RemoveAll(s.file("serial.log")))
	boot()
	for {
		log, _ := os.ReadFile(s.file("serial.log")) // QEMU may not have made it yet
		if lines := memoryLine.FindAllString(string(log), 3); len(lines) == 3 {
			_, err := fmt.Sscanf(lines[2], "v3 %d, found %d %d, now %d %d",
				&m.v3, &m.foundVariable, &m.foundTPM, &m.variable, &m.tpm)
			s.must(err)
			return m
		}
		if retry.Sleep(s.ctx, 200*time.Millisecond) != nil {
			testkit.TimedOut(s.t, "the guest says:\n%s", log)
		}
	}
}

// The manual's steps move the variables and the TPM of a domain of libvirt to a Mount.
func TestGuestStateOfLibvirtOnAMount(t *testing.T) {
	const steps = "### Move both to a Mount"
	s := newHostSite(t, 6*time.Minute)
	if out, err := exec.Command("testdata/rememberer.sh", s.file("rememberer.img")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	shell := func(node, script string) string {
		return s.on(node, "sh", "-ec", `cd "$1"; PATH=$2:$PATH:/usr/sbin; `+script, "-", s.Dir(),
			filepath.Dir(s.rec.Binary))
	}
	define := func(variables, group string) {
		s.must(os.WriteFile(s.file("box.xml"), fmt.Appendf(nil, boxDomain, s.Dir(), variables), 0o600))
		s.must(os.WriteFile(s.file("box.yaml"), []byte(group), 0o600))
		for _, node := range []string{"n1", "n2"} {
			shell(node, "until virsh -c qemu:///system version; do sleep 0.2; done; virsh define box.xml")
		}
		shell("n1", "holdfast apply -f box.yaml")
	}
	script, err := filepath.Abs("testdata/libvirtnode.sh")
	s.must(err)
	machine, err := os.Readlink("/proc/self/ns/mnt")
	s.must(err)
	for _, node := range []string{"n1", "n2"} {
		daemon := s.Command(s.ctx, script, s.file("libvirt-"+node), machine)
		s.must(s.StartOn(node, daemon))
		go daemon.Wait()
	}
	s.makeDiskGroup("300M")

	t.Log("with both on the node's own disk, the drill fails, and the cluster is healthy")
	define("/var/lib/libvirt/qemu/nvram", localBox)
	m := s.boxRuns(func() { shell("n1", "holdfast group online box --node n1") })
	s.refused("would lose its UEFI variables", "group", "drill", "box", "--node", "n2")
	shell("n1", "until holdfast status --check; do sleep 0.2; done")

	shell("n1", s.manualsBlock(steps, "sh"))
	group := strings.Replace(s.manualsBlock(steps, "yaml"), "Domain: box", "Domain: box, StopWait: 0s", 1)
	define("/var/lib/libvirt/box", group)
	remembers := func(boot func()) {
		t.Helper()
		before := m
		if m = s.boxRuns(boot); m.foundVariable < before.variable || m.foundTPM < before.tpm {
			t.Fatalf("the guest had %+v, and has booted with %+v", before, m)
		}
	}
	t.Log("on the Mount, both come to another node, and back when that loses the power")
	remembers(func() { // the disk group counts as online on its master, once that is probed
		shell("n1", "until holdfast group offline box && holdfast group online box --node n2; do sleep 0.2; done")
	})
	shell("n1", "holdfast group drill box --node n1")
	remembers(func() {
		_, err := s.Kill("n2")
		s.must(err)
	})
}
