package cli

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gdamore/tcell/v2"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/top"
	"github.com/holdfast-ha/holdfast/internal/cli/topcmd"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestTopOnce(t *testing.T) {
	s := holdfast.NewSite(t)
	s.Change(troubled)
	clock := regexp.MustCompile(`^\d\d:\d\d:\d\d`)
	clitest.Golden(t, "troubled/top", clock.ReplaceAllString(s.Run(t, "top", "--once"), "12:00:00")+s.Run(t, "top"))
}

// Each row in each state offers commands that exist, with keys that differ and fit on the screen.
func TestTopActionsAreCommands(t *testing.T) {
	f := &topcmd.TopFacts{Status: &v1.StatusResponse{Nodes: []*v1.NodeInfo{
		{Name: "n1", Phase: v1.NodePhase_NODE_PHASE_RUNNING}, {Name: "n2", Frozen: true, WaitingForProof: "power"}},
		Operations: []*v1.Operation{{Id: 1}}},
		Resources: &v1.ListResourcesResponse{Resources: []*v1.ResourceInfo{{Resource: &v1.Resource{Name: "r"},
			Nodes: []*v1.ResourceOnNode{{Node: "n1", Status: &v1.ResourceStatus{
				State: v1.ResourceState_RESOURCE_STATE_FAULTED}}}}}},
		Links:   &v1.ListLinksResponse{Links: []*v1.LinkInfo{{}}},
		Events:  &v1.ListEventsResponse{Events: []*v1.Event{{}}},
		Volumes: &v1.ListVolumesResponse{Volumes: []*v1.VolumeInfo{{State: v1.VolumeState_VOLUME_STATE_STOPPED}}},
		Tasks:   &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{{Id: "a"}, {Id: "b", Paused: true}}}}
	for kind := range v1.HoldKind_name {
		f.Status.Groups = append(f.Status.Groups, &v1.GroupInfo{Name: "g", State: v1.GroupState_GROUP_STATE_STARTING,
			Frozen: v1.HoldKind(kind) == v1.HoldKind_HOLD_KIND_FROZEN, ActiveOn: []string{"n2"},
			Nodes: []*v1.GroupOnNodeInfo{{Node: "n1"}}, Holds: []*v1.Hold{{Kind: v1.HoldKind(kind), Node: "n2"}}})
	}
	parses := func(words []string) {
		c, rest, err := Command(kit.Streams{}).Find(words)
		if err == nil {
			err = c.ParseFlags(rest)
		}
		if err != nil || c.HasSubCommands() || c.ValidateArgs(c.Flags().Args()) != nil {
			t.Errorf("holdfast %s: %v", words, err)
		}
	}
	for _, pane := range f.Picture(time.Time{}).Panes {
		for _, row := range pane.Rows {
			parses(row.Explain)
			keys, line := "qjkr?", ""
			for _, a := range row.Actions {
				if strings.Contains(keys, a.Key) {
					t.Errorf("%s has the key %s twice", pane.Name, a.Key)
				}
				keys, line = keys+a.Key, line+a.Key+" "+a.Label+"  "
				for _, choice := range append(a.Choices, top.Choice{}) {
					parses(append(a.Command, choice.Words...))
				}
			}
			if len(line) > 80 {
				t.Errorf("too long: %s", line)
			}
		}
	}
}

// A watchedScreen hands each frame to the test.
type watchedScreen struct {
	tcell.SimulationScreen
	ctx    context.Context
	frames chan string
}

func (s watchedScreen) Show() {
	s.SimulationScreen.Show()
	cells, _, _ := s.GetContents()
	var text strings.Builder
	for _, c := range cells {
		text.WriteString(string(c.Runes))
	}
	select {
	case s.frames <- strings.Join(strings.Fields(text.String()), " "):
	case <-s.ctx.Done():
	}
}

func TestTopActsAndOutlivesItsDaemon(t *testing.T) {
	s := newCompatSite(t)
	a := newApp(kit.Streams{})
	a.API = s.Socket
	c, err := a.Dial()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	screen := watchedScreen{tcell.NewSimulationScreen(""), ctx, make(chan string)}
	if err := screen.Init(); err != nil {
		t.Fatal(err)
	}
	defer screen.Fini()
	go func() {
		defer close(screen.frames)
		top.Watch(ctx, screen, topcmd.TopCluster(a, c), 20*time.Millisecond)
	}()
	// After the keys, a frame must come that has the text.
	expect := func(keys, text string) {
		t.Helper()
		for _, key := range keys {
			screen.InjectKey(map[bool]tcell.Key{true: tcell.KeyEnter, false: tcell.KeyRune}[key == '\n'], key, 0)
		}
		last := ""
		for last = range screen.frames {
			if strings.Contains(last, text) {
				return
			}
		}
		t.Fatalf("no %q after %q: %s", text, keys, last)
	}
	expect("", "> n1 running, leader")
	expect("4jf", "holdfast group freeze db Run this command?")
	expect("y", ">?db online n2 frozen")
	expect("\n", "holdfast explain group db db ")
	expect("quy", "db is not frozen any more")
	s.follow(t, "! refuse: n2 has no room")
	expect("jjsj\ny", "switch group web to n2 was refused: n2 has no room")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	expect("q", "OLD: no answer since")
	screen.InjectKey(tcell.KeyRune, 'q', 0)
	for range screen.frames {
	}
	if ctx.Err() != nil {
		t.Error("q has not ended it")
	}
}
