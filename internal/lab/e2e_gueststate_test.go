//go:build long

package lab

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// A memory is a line of testdata/rememberer.c.
type memory struct{ v3, foundVariable, foundTPM, variable, tpm int }

var memoryLine = regexp.MustCompile(`v3 \d, found \d+ \d+, now \d+ \d+\.`)

// rememberer is a lab with the image of that program in rememberer.img.
type rememberer struct{ *reader }

func newRememberer(t *testing.T) rememberer {
	r := newServiceLab(t)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	r.ctx = ctx
	out, err := exec.Command("testdata/rememberer.sh", filepath.Join(r.home, "rememberer.img")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.shell("n1", "truncate -s 200M d1 d2")
	return rememberer{r}
}

const createRememberer = "holdfast service create guest win --yes --disk n1:$PWD/d1 --disk n2:$PWD/d2 " +
	"--from $PWD/rememberer.img --set memory=256M --set cpus=1 --set stop_wait=1ms --set firmware=uefi "

// awaitLog returns the end of a guest's serial port on a node, once that is as wanted.
func (r rememberer) awaitLog(node, guest string, wanted func(log string) bool) string {
	r.t.Helper()
	for {
		log := r.shell(node, "holdfast resource action "+guest+" logs --node "+node+" || :")
		if wanted(log) {
			return log
		}
		if retry.Sleep(r.ctx, 500*time.Millisecond) != nil {
			testkit.TimedOut(r.t, "the guest on %s says:\n%s", node, log)
		}
	}
}

// counts waits until a guest has printed three lines on a node, and returns the last one.
func (r rememberer) counts(node, guest string) (m memory) {
	r.t.Helper()
	log := r.awaitLog(node, guest, func(log string) bool { return len(memoryLine.FindAllString(log, 3)) == 3 })
	lines := memoryLine.FindAllString(log, -1)
	_, err := fmt.Sscanf(lines[len(lines)-1], "v3 %d, found %d %d, now %d %d",
		&m.v3, &m.foundVariable, &m.foundTPM, &m.variable, &m.tpm)
	r.must(err)
	r.t.Logf("%s on %s: %+v", guest, node, m)
	if m.tpm <= m.foundTPM || m.variable-m.foundVariable != m.tpm-m.foundTPM {
		r.t.Fatalf("the guest has lost a write while it ran: %+v", m)
	}
	return m
}

// press a key of the guest on a node, and wait for a line with its answer.
func (r rememberer) press(node, key, answer string) {
	r.t.Helper()
	n, err := r.rec.Plan.machine(node)
	r.must(err)
	console, err := qmp.Connect(r.ctx, filepath.Join(n.RunDir(), "guests/win-vm", qemu.ConsoleSocket))
	r.must(err)
	defer console.Close()
	deadline, _ := r.ctx.Deadline()
	r.must(console.SetDeadline(deadline))
	_, err = console.Write([]byte(key))
	r.must(err)
	for lines := bufio.NewScanner(console); !strings.Contains(lines.Text(), answer); {
		if !lines.Scan() {
			r.t.Fatalf("the guest on %s has not answered the key %s: %v", node, key, lines.Err())
		}
	}
}

// remembers checks that a guest has booted with all that it had before.
func (r rememberer) remembers(node string, before memory) memory {
	r.t.Helper()
	m := r.counts(node, "win-vm")
	if m.foundVariable < before.variable || m.foundTPM < before.tpm {
		r.t.Fatalf("the guest had %+v, and has booted with %+v", before, m)
	}
	return m
}

func TestGuestStateSurvives(t *testing.T) {
	r := newRememberer(t)
	r.says("n3", createRememberer+"--set tpm=true --size 16M", "win runs on n1", "gets the processor x86-64-v3")
	r.says("n3", "holdfast map win", "win/data.nvram")
	first := r.counts("n1", "win-vm")
	if first.v3 != 1 || first.foundTPM != 0 {
		t.Errorf("a new guest says %+v", first)
	}
	r.says("n3", "holdfast volume snapshot win/data --name early", "data.nvram.early")
	snapshot := r.counts("n1", "win-vm")
	r.refuses("n1", "holdfast guest state reset-variables win/data.nvram", "n1 uses volume win/data.nvram")

	t.Log("it stays where it is while it writes a variable, since QEMU would lose that")
	r.refuses("n3", "holdfast group migrate win --to n2 --bandwidth 1M", "has changed its UEFI variables")

	t.Log("it migrates there and back while it writes its TPM")
	var m memory
	for _, move := range []struct{ from, to string }{{"n1", "n2"}, {"n2", "n1"}} {
		r.press(move.from, "r", "resting")
		r.says("n3", "holdfast group migrate win --to "+move.to)
		r.press(move.to, "w", ", now ")
		if m = r.counts(move.to, "win-vm"); m.foundTPM != 0 {
			t.Fatalf("it has rebooted: %+v", m)
		}
	}

	t.Log("its node loses the power")
	r.loseFirstNode("win")
	m = r.remembers("n2", m)
	r.must(r.Start("n1"))
	r.awaitWholeMirror("n2", "win/data")
	r.awaitWholeMirror("n2", "win/data.nvram")

	t.Log("it is switched off, and its service is deleted and brought back")
	r.says("n3", "holdfast service delete win")
	r.says("n3", strings.Replace(createRememberer, "--from $PWD/rememberer.img", "--set tpm=true", 1), "win runs on n2")
	r.remembers("n2", m)

	t.Log("a restore takes both back")
	r.says("n3", "holdfast group offline win")
	r.refuses("n3", "holdfast snapshot restore win/data.early", "UEFI variables and TPM in data.nvram")
	r.says("n3", "holdfast snapshot restore win/data.early win/data.nvram.early --wait --no-undo")
	r.says("n3", "holdfast group online win --node n2")
	if m = r.remembers("n2", first); m.foundTPM > snapshot.tpm+1 {
		t.Errorf("the snapshot was taken before %+v, and the guest has booted with %+v", snapshot, m)
	}

	t.Log("a lost volume is no new TPM")
	r.says("n3", `holdfast group offline win; holdfast snapshot delete win/data.early
		holdfast volume delete win/data.nvram; holdfast volume create win/data.nvram --size 2M --mirrors 2`)
	r.refuses("n3", "holdfast group online win --node n1", "it is empty, so the guest would lose")
	r.says("n3", "holdfast service delete win --erase --yes", "deleted, with its data")
}

func TestGuestStateWithSecureBoot(t *testing.T) {
	r := newRememberer(t)
	r.refuses("n3", strings.Replace(createRememberer, "firmware=uefi", "secure_boot=true", 1), "firmware=uefi")
	r.says("n3", createRememberer+"--set secure_boot=true --set tpm=true", "win runs on n1")
	log := r.awaitLog("n1", "win-vm", func(log string) bool {
		return strings.Contains(log, "Access Denied") || memoryLine.MatchString(log)
	})
	if memoryLine.MatchString(log) {
		t.Fatalf("the unsigned loader runs:\n%s", log)
	}
	r.says("n3", "holdfast group migrate win --to n2; holdfast group drill win --node n1")
}

// A guest that is imported or made from a template gets a state volume too, and a clone that of its template.
func TestGuestStateByGuestCommands(t *testing.T) {
	r := newRememberer(t)
	r.says("n3", createRememberer+"--size 16M", "win runs on n1")
	const flags = " --memory 256M --nodes n1,n2 --set Firmware=uefi --set TPM=true --set StopWait=1ms --start"
	r.says("n1", "holdfast group offline win")
	r.says("n1", "holdfast guest import old --from rememberer.img --dg win --cut-over --as-is"+flags)
	r.says("n1", "cat old.yaml", "StateVolume: win/old.nvram", "CPUModel: x86-64-v3")
	m := r.counts("n1", "old")
	r.says("n1", "holdfast group offline old; holdfast guest create copy --from win/old"+flags)
	if clone := r.counts("n1", "copy"); clone.foundTPM < m.tpm || clone.foundVariable < m.variable {
		t.Errorf("the template had %+v, and its clone boots with %+v", m, clone)
	}
	r.says("n1", "holdfast group offline copy; holdfast guest state reset-variables win/copy.nvram")
	r.refuses("n1", "holdfast guest state create win/copy", "has the state of a guest already")
	r.refuses("n1", "holdfast guest state create win/none", "none")
	r.refuses("n1", "holdfast guest state create win/copy-seed --variables old.yaml", "no raw image")
	r.says("n1", "holdfast guest state create win/copy-seed --variables /usr/share/OVMF/OVMF_VARS_4M.fd", "is ready")
}

// No guest runs here. The commands must see through snapshots, and find a way out of a full disk group.
func TestGuestStateVolumes(t *testing.T) {
	s := newHostSite(t, 2*time.Minute)
	s.makeDiskGroup("200M")
	holdfast := func(line string) string {
		return s.on("n1", append([]string{"holdfast"}, strings.Fields(line)...)...)
	}
	create := func(guest, from string) string {
		return holdfast("guest create " + guest + " --from " + from + " --linked --memory 32M --set Firmware=uefi " +
			"--set CPUModel=qemu64 --out " + s.file(guest+".yaml"))
	}
	holdfast("volume create data/a --size 8M --mirrors 2")
	holdfast("volume snapshot data/a --name bare")
	holdfast("guest state create data/a")
	holdfast("volume snapshot data/a --name early")
	create("c1", "data/a.early")
	if listed := holdfast("snapshot list data"); !strings.Contains(listed, "c1.nvram") {
		t.Errorf("the clone's state is no snapshot:\n%s", listed)
	}
	if said := create("c2", "data/a.bare"); !strings.Contains(said, "no state volume of the same moment") {
		t.Errorf("a clone gets new variables without a word:\n%s", said)
	}
	for _, volume := range []string{"c1-seed", "c2.nvram"} {
		if shown := holdfast("volume show -o json data/" + volume); strings.Count(shown, `"disks"`) != 2 {
			t.Errorf("%s should have two copies:\n%s", volume, shown)
		}
	}

	holdfast("volume snapshot data/a --name late")
	if said := holdfast("snapshot delete data/a.late"); strings.TrimSpace(said) != "deleted: a.late, a.nvram.late" {
		t.Errorf("a deletion should name both snapshots, and no other:\n%s", said)
	}

	holdfast("volume create data/full --size max --mirrors 2")
	s.refused("holdfast guest state create OTHER/data-full --mirrors 2", "guest", "state", "create", "data/full")
	for _, node := range []string{"n1", "n2"} {
		s.on(node, "holdfast", "disk", "init", "--create", "100M", s.file("small-"+node))
		s.on(node, "holdfast", "disk", "share", s.file("small-"+node))
	}
	holdfast("dg create other --shared " + s.file("small-n1") + " n2:" + s.file("small-n2"))
	holdfast("guest state create other/data-full --mirrors 2")
}
