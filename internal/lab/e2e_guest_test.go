package lab

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

var clusterdKills = flag.Int("clusterd-kills", 0, "TestGuestDemo also kills the source's clusterd so many times")

// The demo checks itself that the guest runs once, keeps its memory, and loses neither a request nor a write.
func TestGuestDemo(t *testing.T) {
	s := newStorageSite(t, Options{Nodes: 2, Arbiters: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var out strings.Builder
	g, err := installGuest(ctx, &out, s.Lab)
	if err == nil {
		d := &guestDemo{guestLab: g}
		steps := d.steps()
		kill := guestStep{"Kill the source's clusterd in the middle", "n2", false, func(ctx context.Context) error {
			return d.interrupt(ctx, "n1", "n1", func() error { return d.kill("n2", isDaemon("clusterd")) })
		}}
		err = d.play(ctx, slices.Concat(steps[:3], slices.Repeat([]guestStep{kill}, *clusterdKills), steps[3:]))
	}
	if t.Log(&out); err != nil {
		for _, n := range s.rec.Plan.Nodes {
			log, _ := os.ReadFile(n.LogFile())
			for line := range strings.Lines(string(log)) {
				if strings.Contains(line, "daemon=vold") || strings.Contains(line, "daemon=iod") {
					t.Log(n.Name, strings.TrimSpace(line))
				}
			}
		}
		t.Fatal(err)
	}
}

// firmwareGuests have no system and run their firmware, which is enough for what happens before and after the copy.
type firmwareGuests struct {
	*site
	stage
}

func (f firmwareGuests) apply(attributes, onTarget string, names ...string) {
	f.t.Helper()
	text := ""
	for _, name := range names {
		text += fmt.Sprintf("---\nkind: Group\nname: %s\nsystemList: [n1, n2]\nautoStartList: [n1]\nresources:\n"+
			"- {name: %[1]s-vm, type: VirtualMachine, attributes: {Memory: 32M, StopWait: 1ms, %s},\n"+
			"   nodeAttributes: {n2: {%s}}}\n", name, attributes, onTarget)
	}
	file := filepath.Join(f.Dir(), "guests.yaml")
	f.must(os.WriteFile(file, []byte(text), 0o644))
	f.must(f.holdfast(f.ctx, "n1", "apply", "-f", file))
}

func (f firmwareGuests) processes(node, group string) []int {
	all, err := f.find(node, func(argv []string) bool { return slices.Contains(argv, "guest="+group+"-vm") })
	f.must(err)
	return all
}

// holds says whether a guest on n1 has a file open.
func (f firmwareGuests) holds(group, file string) bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", f.processes("n1", group)[0]))
	return slices.ContainsFunc(descriptors, func(fd string) bool { to, _ := os.Readlink(fd); return to == file })
}

func newFirmwareGuests(t *testing.T) firmwareGuests {
	s := newStorageSite(t, Options{Nodes: 2, Arbiters: 1})
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	s.ctx = ctx
	return firmwareGuests{s, stage{io.Discard, s.Lab}}
}

// What the target lacks is said before anything moves, and the guest's process stays.
func TestMigrationIsRefused(t *testing.T) {
	f := newFirmwareGuests(t)
	shared, iso, old := f.Dir()+"/disk.raw", f.Dir()+"/cd.iso", f.Dir()+"/qemu"
	image := make([]byte, 1<<20)
	f.must(os.WriteFile(shared, image, 0o600))
	copy(image[0x8001:], "CD001")
	f.must(os.WriteFile(iso, image, 0o600))
	emulator, err := qemu.FindEmulator()
	f.must(err)
	f.must(os.WriteFile(old, []byte("#!/bin/sh\n"+emulator+` "$@" | grep -v ^pc-q35`+"\n"), 0o755))
	for _, node := range f.Nodes() { // each has its own /run
		_, err := f.Output(f.ctx, node, "cp", shared, "/run/own.raw")
		f.must(err)
	}
	_, err = f.Output(f.ctx, "n1", "cp", shared, "/run/only.raw")
	f.must(err)
	f.apply("Disks: "+shared+", ISO: "+iso, "", "a")
	f.apply("Disks: /run/own.raw", "", "own")
	f.apply("Disks: /run/only.raw", "", "only")
	_, err = f.AwaitSettled(f.ctx)
	f.must(err)
	refused := func(group, why string) {
		t.Helper()
		before := f.processes("n1", group)
		err := f.holdfast(f.ctx, "n1", "group", "migrate", group, "--to", "n2")
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("want %q: %v", why, err)
		}
		after := f.processes("n1", group)
		if len(after) != 1 || !slices.Equal(after, before) || len(f.processes("n2", group)) > 0 {
			t.Fatalf("after %q, n1 has %v instead of %v, and n2 %v", why, after, before, f.processes("n2", group))
		}
	}
	f.awaitCLI("n1", "/run/own.raw is not the disk that the guest writes on n1", "status")
	f.awaitCLI("n1", "OwnDisks: true", "node", "stop", "n1", "--evacuate", "--dry-run")
	refused("own", "/run/own.raw is not the disk that the guest writes")
	f.apply("Disks: /run/own.raw, OwnDisks: true", "", "own")
	f.awaitCLI("n1", "each node has its own /run/own.raw", "node", "stop", "n1", "--evacuate", "--dry-run")
	refused("own", "each node has its own /run/own.raw")
	err = f.holdfast(f.ctx, "n1", "group", "migrate", "own", "--to", "n2", "--dry-run")
	if !strings.Contains(fmt.Sprint(err), "each node has its own /run/own.raw") {
		t.Errorf("the dry run says: %v", err)
	}
	refused("only", "this node has no /run/only.raw")
	f.apply("Disks: "+shared+", ISO: "+iso, "Emulator: "+old, "a")
	refused("a", "does not know pc-q35-")
	_, err = f.Output(f.ctx, "n1", "cp", iso, "/run/only.iso")
	f.must(err)
	f.apply("Disks: "+shared+", ISO: /run/only.iso", "", "a")
	f.eventually("the CD is changed", func() bool { return f.holds("a", "/run/only.iso") })
	refused("a", "this node has no /run/only.iso")
	err = f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", "n2", "--dry-run")
	if !strings.Contains(fmt.Sprint(err), "this node has no /run/only.iso") {
		t.Errorf("the dry run says: %v", err)
	}
	f.awaitCLI("n1", "n2 is not ready for", "status")

	t.Log("mistyped attributes block no migration")
	f.apply("Disks: "+shared+", ISO: "+iso, "", "a")
	f.eventually("the CD is changed", func() bool { return f.holds("a", iso) })
	f.apply("Disks: "+shared+", ISO: /run/typo.iso, Machine: pc-q35-99, Emulator: /run/typo", "", "a")
	for _, to := range []string{"n2", "n1"} {
		f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", to, "--dry-run"))
		f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", to))
	}

	t.Log("neither does a new emulator that could not take the guest")
	f.apply("Disks: "+shared+", ISO: "+iso+", Emulator: "+old, "", "a")
	for _, to := range []string{"n2", "n1"} {
		f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", to))
	}

	t.Log("a migration whose target never answers is cancelled")
	slow := f.Dir() + "/slow-qemu"
	script := "#!/bin/sh\ncase \"$*\" in *-incoming*) touch $0.begun; exec sleep 600; esac\nexec " + emulator + ` "$@"`
	f.must(os.WriteFile(slow, []byte(script), 0o755))
	f.apply("Disks: "+shared+", ISO: "+iso, "Emulator: "+slow, "a")
	before := f.processes("n1", "a")
	f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", "n2", "--no-wait"))
	f.must(f.awaitOutput(f.ctx, "n2", "begun", 1, "ls", f.Dir()))
	if err := f.holdfast(f.ctx, "n1", "group", "freeze", "a"); !strings.Contains(fmt.Sprint(err), "is migrating") {
		t.Errorf("a freeze during the migration: %v", err)
	}
	f.awaitCLI("n1", "a stays on n1", "group", "cancel-migration", "a")
	f.awaitCLI("n1", "an administrator has cancelled it", "events")
	if after := f.processes("n1", "a"); !slices.Equal(after, before) {
		t.Fatalf("after the cancel, n1 has %v instead of %v", after, before)
	}

	f.must(f.holdfast(f.ctx, "n1", "group", "freeze", "a"))
	f.must(f.holdfast(f.ctx, "n1", "group", "unfreeze", "a"))

	f.apply("Disks: "+shared+", ISO: "+iso, "", "a")
	plan, err := f.Output(f.ctx, "n1", f.rec.Binary, "group", "migrate", "a", "--to", "n2", "--dry-run")
	if !strings.Contains(string(plan), "online a on n2") || len(f.processes("n2", "a")) > 0 {
		t.Errorf("the dry run says: %s%v", plan, err)
	}
	t.Log("the guest keeps its hardware, there and back")
	f.apply("Disks: "+shared, "Memory: 64M, Networks: bridge=no", "a")
	f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", "n2", "--dry-run"))
	f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", "n2"))
	f.awaitCLI("n1", `Memory "32M" (configured is "64M")`, "explain", "resource", "a-vm")
	f.must(f.holdfast(f.ctx, "n1", "group", "migrate", "a", "--to", "n1"))

	t.Log("its CD changes while another change waits for a start")
	f.apply("Disks: "+shared+", CPUs: 2, ISO: "+iso, "", "a")
	f.eventually("the CD is inserted", func() bool { return f.holds("a", iso) })
	f.apply("Disks: "+shared+", CPUs: 2", "", "a")
	f.eventually("the CD is ejected", func() bool { return !f.holds("a", iso) })
	if marks, _ := filepath.Glob(filepath.Join(f.Dir(), ".disk.raw*")); len(marks) > 0 {
		t.Errorf("left behind: %v", marks)
	}
}

// A person moves a guest with QEMU's own commands. Then its node is stopped, and all guests leave it while they run.
func TestGuestsAreFollowedAndEvacuated(t *testing.T) {
	f := newFirmwareGuests(t)
	all := []string{"a", "b", "c", "d"}
	disk := filepath.Join(f.Dir(), "disk.raw")
	f.must(os.WriteFile(disk, make([]byte, 1<<20), 0o600))
	f.apply("Disks: '"+disk+",readonly'", "", all...)
	f.awaitSettledOn("n1")
	const dir = "/run/holdfast/guests/a-vm"
	stream := "unix:" + filepath.Join(f.Dir(), "s")
	argv := append(commandLineOf(f.processes("n1", "a")[0]), "-incoming", stream)
	target := f.Command(f.ctx, append([]string{"sh", "-c", `mkdir -p "$0" && cd "$0" && exec "$@"`, dir}, argv...)...)
	f.must(f.StartOn("n2", target))
	go func() { _ = target.Wait() }()
	monitor := func(node string) *qmp.Client {
		n, err := f.rec.Plan.machine(node)
		f.must(err)
		for {
			c, err := qmp.Dial(f.ctx, filepath.Join(n.RunDir(), "guests/a-vm", qemu.AdminSocket))
			if err == nil {
				return c
			}
			f.must(retry.Sleep(f.ctx, statusPoll))
		}
	}
	from, to := monitor("n1"), monitor("n2")
	defer from.Close()
	defer to.Close()
	f.must(from.Execute(f.ctx, "migrate", map[string]string{"uri": stream}, nil))
	f.must(f.awaitOutput(f.ctx, "n1", "somebody has moved a from n1 to n2", 1, f.rec.Binary, "events"))
	f.must(to.Execute(f.ctx, "cont", nil, nil))
	select {
	case <-from.Done(): // Holdfast has ended what was left
	case <-f.ctx.Done():
		t.Fatal("the paused source is left")
	}
	if state, err := to.Status(f.ctx); state != "running" {
		t.Fatalf("the guest is %s on n2: %v", state, err)
	}

	f.must(f.holdfast(f.ctx, "n2", "node", "stop", "n1", "--evacuate"))
	events, err := f.Output(f.ctx, "n2", f.rec.Binary, "events")
	for _, group := range all[1:] {
		if !strings.Contains(string(events), group+" has moved from n1 to n2 while it ran") ||
			len(f.processes("n2", group)) != 1 {
			t.Fatalf("%s has not migrated: %v\n%s", group, err, events)
		}
	}
}
