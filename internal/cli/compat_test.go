package cli

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"log/syslog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/compat"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/cfs"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/vcs"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/topcmd"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A compatSite ends each operation at once, and notes what the cluster was told.
type compatSite struct {
	*clitest.Site
	mu   sync.Mutex
	told strings.Builder
	// refusal, if set, is how operations end.
	refusal string
}

func newCompatSite(t *testing.T) *compatSite {
	types := append(clitest.SomeTypes(), kit.ByName(catalog.Types(), "PackageService"),
		kit.ByName(catalog.Types(), "Subnet"))
	text, err := os.ReadFile("testdata/compat/cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s := &compatSite{Site: holdfast.SiteOf(t, text, types)}
	s.Change(func(st *statepb.State, _ *api.Local) {
		apifake.Runs(st, "web", "n1")
		apifake.Runs(st, "db", "n2")
		apifake.Runs(st, "watch", "n1", "n2")
		apifake.Runs(st, "billing", "n3")
	})
	s.Submitted = s.note
	return s
}

func (s *compatSite) note(c *statepb.Command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c = proto.CloneOf(c)
	c.Format, c.Proposer, c.Request, c.TimeMs, c.Audit = 0, "", 0, 0, nil
	line := string(protoyaml.Options{}.JSONLine(c))
	// Changes of the configuration are shown as differences, and refusals by their messages.
	if !strings.Contains(line, `"configuration"`) && c.GetNote() == nil {
		s.told.WriteString("→ " + line)
	}
	s.Change(func(st *statepb.State, _ *api.Local) {
		for _, op := range st.Operations {
			if op.State == v1.OperationState_OPERATION_STATE_RUNNING {
				op.State, op.Message = v1.OperationState_OPERATION_STATE_DONE, s.refusal
				if s.refusal != "" {
					op.State = v1.OperationState_OPERATION_STATE_FAILED
				}
			}
		}
	})
}

// scenes are what a line that begins with ! does to the cluster.
var scenes = map[string]func(*statepb.State, *api.Local){
	"a new cluster": func(*statepb.State, *api.Local) {},
	"troubled":      troubled,
	"no quorum": func(_ *statepb.State, l *api.Local) {
		l.Leader, l.Lease = "", api.Lease{Reason: "n2 and n3 silent for 1.2s", Stopped: true}
	},
	"all nodes are upgraded": func(st *statepb.State, _ *api.Local) { st.Protocol = state.CloneProtocol },
	"watcher leads on n2": func(st *statepb.State, _ *api.Local) {
		st.Clones = map[string]*statepb.Clone{"watcher": {Group: "watch", Copies: map[string]*statepb.Copy{
			"n1": {Role: statepb.Copy_ROLE_FOLLOWER}, "n2": {Role: statepb.Copy_ROLE_LEADER}}}}
	},
	"n3 is silent": func(_ *statepb.State, l *api.Local) { silence(l, "n3") },
	"n2 is silent": func(_ *statepb.State, l *api.Local) { silence(l, "n2") },
	"watcher fails on n2": func(st *statepb.State, _ *api.Local) {
		apifake.Runs(st, "watch", "n1")
		st.GroupStatus["watch"].Nodes["n2"].Resources["watcher"].State = v1.ResourceState_RESOURCE_STATE_FAULTED
	},
	"watch is offline": func(st *statepb.State, _ *api.Local) { apifake.Runs(st, "watch") },
	"mail is probed":   func(st *statepb.State, _ *api.Local) { apifake.Runs(st, "mail") },
	"web is starting": func(st *statepb.State, _ *api.Local) {
		st.GroupStatus["web"].Instances[""].Online = false
		st.GroupStatus["web"].Nodes["n1"].Resources["web-server"] = &v1.ResourceStatus{
			State: v1.ResourceState_RESOURCE_STATE_OFFLINE, Activity: v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE}
	},
	"web is global, and south has it": func(st *statepb.State, _ *api.Local) { apifake.Global(st, "web", "south") },
	"web is global, and is here":      func(st *statepb.State, _ *api.Local) { apifake.Global(st, "web", "shop") },
	"south is silent": func(st *statepb.State, _ *api.Local) {
		st.Sites.Peers["south"].Connected = false
	},
	"arbiter": func(st *statepb.State, _ *api.Local) {
		st.Witness = &statepb.Witness{Points: []*v1.CoordinationPoint{{Name: "qs", Kind: &v1.CoordinationPoint_Arbiter{
			Arbiter: &v1.ArbiterPoint{Address: "192.0.2.9:7947"}}}}}
	},
	"the arbiter answers": func(_ *statepb.State, l *api.Local) {
		l.Points = []api.PointStatus{{Name: "qs", Known: true, Reachable: true}}
	},
}

func (s *compatSite) configuration() *v1.Configuration {
	st, _ := s.State(context.Background())
	return state.Configuration(st)
}

// follow runs one line of a script, and returns what belongs below it. $DIR is a directory of the test's own.
func (s *compatSite) follow(t *testing.T, line string) string {
	if scene, ok := strings.CutPrefix(line, "! "); ok {
		if s.refusal, ok = strings.CutPrefix(scene, "refuse: "); !ok {
			s.refusal = ""
			s.Change(scenes[scene])
		}
		return ""
	}
	before, dir := s.configuration(), filepath.Dir(s.Socket)
	printed := s.Run(t, clitest.Words(strings.ReplaceAll(line[2:], "$DIR", dir))...)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.told.Reset()
	for change := range strings.Lines(config.Render(config.Diff(before, s.configuration()))) {
		s.told.WriteString("→ " + change)
	}
	printed = timeOfOutput.ReplaceAllString(printed, "${1}NOW")
	return strings.ReplaceAll(s.told.String()+printed, dir, "$DIR")
}

// TestCompatCommands runs the lines that begin with $ or ! in each golden file, against the real state machine.
func TestCompatCommands(t *testing.T) {
	scripts, _ := filepath.Glob("testdata/compat/*.golden") // the pattern is valid
	unused := map[string]bool{}
	for _, tool := range compat.CompatTools() {
		for _, f := range tool.Forms {
			unused[tool.Usage(&f)] = true
		}
	}
	for _, tool := range cfs.Tools() { // they need real volumes: see TestClusterFSForAdministrators in the lab
		for _, f := range tool.Forms {
			delete(unused, tool.Usage(&f))
		}
	}
	delete(unused, "hastatus [-group GROUP]...") // these have tests of their own
	delete(unused, "halog -add MESSAGE [-sev SEVERITY] [-msgid NUMBER]")
	for _, name := range scripts {
		script, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		s := newCompatSite(t)
		var b strings.Builder
		for line := range strings.Lines(string(script)) {
			if !strings.HasPrefix(line, "$ ") && !strings.HasPrefix(line, "! ") {
				continue
			}
			if line == "! a new cluster\n" {
				s = newCompatSite(t)
			}
			b.WriteString(line + s.follow(t, strings.TrimSpace(line)) + "\n")
			for _, tool := range compat.CompatTools() {
				if words := clitest.Words(line[2:]); words[0] == tool.Name {
					if form, _, fault := tool.Match(words[1:]); fault == "" {
						delete(unused, tool.Usage(form))
					}
				}
			}
		}
		clitest.Golden(t, strings.TrimSuffix(strings.TrimPrefix(name, "testdata/"), ".golden"), b.String())
	}
	for form := range unused {
		t.Errorf("no script has %s", form)
	}
}

// An option that no form has changes nothing, and the message names a command of Holdfast's that exists.
func TestCompatRefusesUnknownOptions(t *testing.T) {
	s, root := newCompatSite(t), Command(kit.Streams{})
	for _, tool := range compat.CompatTools() {
		natives := []string{tool.Native}
		for _, f := range tool.Forms {
			natives = append(natives, cmp.Or(f.Native, "status"))
		}
		for _, native := range natives {
			c, rest, err := root.Find(strings.Fields(native))
			if err != nil || c == root || len(rest) > 0 && c.Flag(strings.TrimPrefix(rest[0], "--")) == nil {
				t.Errorf("%s names holdfast %s", tool.Name, native)
			}
		}
		got := s.follow(t, "$ "+tool.Name+" -Z")
		if !strings.HasPrefix(got, "stderr:") || !strings.Contains(got, "and holdfast ") ||
			!strings.HasSuffix(got, "exit 2\n") {
			t.Errorf("%s -Z:\n%s", tool.Name, got)
		}
	}
}

// The reference page ends with tables of all forms, which -rewrite renews.
func TestCompatFormsAreDocumented(t *testing.T) {
	const path = "../../docs/reference/compat.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, _, _ := strings.Cut(string(page), "\n## Forms of ")
	for _, family := range compat.Products() {
		want += "\n## Forms of " + family.Title + "\n\n| form | Holdfast's command |\n|---|---|\n"
		for _, tool := range family.Tools {
			for _, f := range tool.Forms {
				want += fmt.Sprintf("| `%s` | `%s` |\n", tool.Usage(&f), f.Own())
			}
		}
	}
	testkit.Golden(t, path, want)
}

func TestCompatRefusesAnIncompletePackage(t *testing.T) {
	got := newCompatSite(t).follow(t, "$ cmapplyconf -P testdata/compat/severe.conf")
	if !strings.HasPrefix(got, "stderr:\nsevere:") || !strings.HasSuffix(got, "exit 2\n") {
		t.Error(got)
	}
}

func TestCompatLinks(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "bin")
	want := func(status int, args ...string) {
		t.Helper()
		if got := holdfast.Run(t, append([]string{"compat"}, args...)...); !strings.HasSuffix(got,
			fmt.Sprintln("exit", status)) {
			t.Fatalf("%v:\n%s", args, got)
		}
	}
	names := func() string {
		entries, _ := os.ReadDir(dir)
		var all []string
		for _, e := range entries {
			all = append(all, e.Name())
		}
		return strings.Join(all, " ")
	}
	want(2, "install", dir, "--product", "sun")
	want(0, "install", dir, "--product", "pacemaker")
	if err := os.WriteFile(dir+"/hagrp", []byte("the vendor's"), 0o755); err != nil {
		t.Fatal(err)
	}
	if want(4, "install", dir); !strings.HasSuffix(names(), "crm_resource hagrp pcs") {
		t.Errorf("after a refusal there are %s", names())
	}
	if want(0, "remove", dir); names() != "hagrp" {
		t.Errorf("after remove there are %s", names())
	}
	if err := os.Remove(dir + "/hagrp"); err != nil {
		t.Fatal(err)
	}
	want(0, "install", dir)
	want(0, "install", dir)
	root := Command(kit.Streams{})
	for _, name := range strings.Fields(names()) {
		args := compat.Arguments([]string{filepath.Join(dir, name), "-x"})
		if c, _, _ := root.Find(args[:1]); c.Name() != name || args[1] != "-x" {
			t.Errorf("the link %s runs %v", name, args)
		}
	}
}

// A lineChannel gets each line that a command prints.
func lineChannel(ctx context.Context) (io.Writer, <-chan string) {
	lines := make(chan string)
	return topcmd.LineWriter(func(line string) {
		select {
		case lines <- strings.Join(strings.Fields(line), " "):
		case <-ctx.Done():
		}
	}), lines
}

func TestHastatusFollowsChanges(t *testing.T) {
	s := newCompatSite(t)
	ctx, cancel := context.WithCancel(t.Context())
	out, lines := lineChannel(ctx)
	status := make(chan int)
	go func() {
		status <- Main(ctx, kit.Streams{Out: out, Err: out}, []string{"hastatus", "-group", "db", "--api", s.Socket})
	}()
	for <-lines != "db-server n3 OFFLINE" {
	}
	s.Change(troubled)
	// A look is several calls, so the change may show in the resource first.
	got := []string{<-lines, <-lines}
	if slices.Sort(got); !slices.Equal(got, []string{"db n2 OFFLINE|FAULTED", "db-server n2 FAULTED"}) {
		t.Errorf("after a fault: %q", got)
	}
	if cancel(); <-status != 0 {
		t.Error("an interrupt is a failure")
	}
}

func TestHalogWritesToTheSystemLog(t *testing.T) {
	path := filepath.Join(filepath.Dir(newCompatSite(t).Socket), "log")
	l, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	real := vcs.SystemLog
	defer func() { vcs.SystemLog = real }()
	vcs.SystemLog = func(p syslog.Priority) (*syslog.Writer,
		error) {
		return syslog.Dial("unixgram", path, p, "holdfast")
	}
	if got := holdfast.Run(t, "halog", "-add", "disk\nfull", "-sev", "W", "-msgid", "7"); got != "exit 0\n" {
		t.Fatal(got)
	}
	buffer := make([]byte, 1024)
	n, _, err := l.ReadFrom(buffer)
	if got := string(buffer[:n]); err != nil || !strings.HasPrefix(got, "<28>") ||
		!strings.HasSuffix(got, ": 7 disk full\n") {
		t.Errorf("%q, %v", got, err)
	}
}

func TestHastartStartsOnlyItsOwnUnit(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/systemctl", []byte("#!/bin/sh\necho \"$@\" >>"+dir+"/calls\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	defer func() { tool.UnitAPI = kit.DefaultAPI }()
	tool.UnitAPI = dir + "/api.sock"
	got := holdfast.Run(t, "hastart", "--api", dir+"/lab.sock") + holdfast.Run(t, "cmrunnode", "another-machine",
		"--api", tool.UnitAPI) +
		holdfast.Run(t, "hastart", "--api", tool.UnitAPI)
	calls, _ := os.ReadFile(dir + "/calls")
	if string(calls) != "start holdfast.service\n" || !strings.Contains(got, "exit 7") ||
		!strings.HasSuffix(got, "exit 2\nexit 0\n") {
		t.Errorf("systemctl got %q:\n%s", calls, got)
	}
}

func TestCrmMonKeepsMessagesText(t *testing.T) {
	const message = `"><node name="n9"/> & more`
	s := newCompatSite(t)
	s.Change(troubled)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.GroupStatus["db"].Nodes["n2"].Resources["db-server"].Message = message
	})
	var m pacemaker.CrmResult
	err := xml.Unmarshal([]byte(s.Run(t, "crm_mon", "--output-as=xml")), &m)
	if err != nil || len(m.Nodes) != 3 || len(m.Failures) != 1 || m.Failures[0].Reason != message {
		t.Errorf("%+v, %v", m, err)
	}
}

// No word of a line that a form accepts is lost.
func FuzzCompatArguments(f *testing.F) {
	for _, line := range []string{"-modify web SystemList -add n3 2", "-vf line -pweb", "resource move web --wait=3",
		"-display a b -sys n1 n2 -attribute State", "-nvv active", "- -- --=", "-1rf --output-as xml"} {
		f.Add(line)
	}
	tools := compat.CompatTools()
	f.Fuzz(func(t *testing.T, text string) {
		args := strings.Split(text, " ")
		for _, command := range tools {
			form, line, fault := command.Match(args)
			if fault != "" {
				_ = command.Refuse(form, fault, args)
				continue
			}
			kept := slices.Concat(tool.ParseCompat(form.Synopsis).Verbs, line.Operands)
			for _, values := range line.Options {
				kept = append(kept, values...)
			}
			for _, arg := range args {
				if !strings.HasPrefix(arg, "-") && !slices.Contains(kept, arg) &&
					!slices.Contains(kept, command.Spelled(arg)) {
					t.Errorf("%s loses %q of %q", command.Usage(form), arg, text)
				}
			}
		}
	})
}
