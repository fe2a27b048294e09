//go:build linux

package clusterd

import (
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// command runs a line, which must print something.
func (m *machine) command(line, want string) {
	m.t.Helper()
	var out strings.Builder
	args := append(strings.Fields(line), "--api", filepath.Join(m.run, APISocket))
	cli.Main(m.t.Context(), kit.Streams{In: strings.NewReader(""), Out: &out, Err: &out}, args)
	if !strings.Contains(out.String(), want) {
		m.t.Fatalf("%s: %q is missing in %s", line, want, &out)
	}
}

// abandon starts a run, as a command does that dies at once.
func (m *machine) abandon(q proto.Message) {
	m.t.Helper()
	c, err := (&kit.App{API: filepath.Join(m.run, APISocket)}).Dial()
	if err != nil {
		m.t.Fatal(err)
	}
	plan, err := kit.Plan(m.t.Context(), c, q, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	request, _ := anypb.New(q)
	if _, err := c.Runs.Start(m.t.Context(), &v1.StartRunRequest{Request: request, Consent: plan.Digest}); err != nil {
		m.t.Fatal(err)
	}
}

func TestLeaveAndRemove(t *testing.T) {
	ms := cluster(t, []*v1.Group{service("n1")}, "n1", "n2", "n3")
	for _, m := range ms {
		m.start()
	}
	for _, m := range ms {
		m.until("a healthy cluster", healthy(3, "web"))
	}
	n1 := ms["n1"]
	n1.command("node leave --remove "+n1.name, "can't remove itself")
	ms["n2"].command("node leave --remove "+n1.name, "the only node of group web")
	n1.abandon(&v1.RetireNodeRequest{Node: ms["n3"].name})
	n1.until("n3 to be gone", func(s *v1.StatusResponse) bool { return len(s.GetNodes()) == 2 })
	n1.command("node leave --remove "+ms["n2"].name, "was removed")
}
