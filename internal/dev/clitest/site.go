package clitest

import (
	_ "embed"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

//go:embed testdata/cluster.yaml
var clusterFile []byte

//go:embed testdata/wide.yaml
var wideFile []byte

// SomeTypes stand for the bundled ones where output is compared, so that a new
// attribute there does not matter here.
func SomeTypes() []*v1.ResourceType {
	limits := &v1.Limits{MonitorInterval: durationpb.New(10 * time.Second)}
	device := &v1.Attribute{Name: "Device", Kind: v1.AttributeKind_ATTRIBUTE_KIND_STRING, Required: true,
		Description: "Network card."}
	return []*v1.ResourceType{
		{Name: "IP", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Limits: limits,
			Description: "An address. It moves.", Attributes: []*v1.Attribute{
				{Name: "Address", Kind: v1.AttributeKind_ATTRIBUTE_KIND_PREFIX, Required: true, Unique: true,
					Description: "With prefix length."}, device}},
		{Name: "NIC", Operations: v1.Operations_OPERATIONS_NONE, Bundled: true, Description: "A network card.",
			Attributes: []*v1.Attribute{device}},
		{Name: "Process", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, Limits: limits,
			Description: "A process.", Attributes: []*v1.Attribute{
				{Name: "PathName", Kind: v1.AttributeKind_ATTRIBUTE_KIND_PATH, Required: true, Description: "Program."},
				{Name: "Arguments", Kind: v1.AttributeKind_ATTRIBUTE_KIND_STRING}}},
	}
}

// A Site is a node behind a real unix socket.
type Site struct {
	*apifake.Node
	program Program
	// Socket is the path of its API.
	Socket string
	// Close ends its API.
	Close func() error
}

// NewSite has three nodes, and the groups web and db online.
func (p Program) NewSite(t *testing.T) *Site {
	t.Helper()
	s := p.SiteOf(t, clusterFile, SomeTypes())
	s.Change(func(st *statepb.State, _ *api.Local) {
		apifake.Runs(st, "web", "n1")
		apifake.Runs(st, "db", "n2")
		st.Events = []*v1.Event{
			{Number: 1, TimeMs: s.Now - 3_600_000, Severity: v1.Severity_SEVERITY_INFORMATION, Code: "group.online",
				Group: "web", Node: "n1", Message: "web is online on n1"},
			{Number: 2, TimeMs: s.Now - 60_000, Severity: v1.Severity_SEVERITY_WARNING, Code: "node.evicted",
				Node: "n3", Message: "n3 was evicted: silent on both links for 1.002s"},
		}
		st.NextEvent = 2
		st.Decisions = []*v1.Decision{{Number: 1, TimeMs: s.Now, Group: "web", Node: "n1", Action: "online web on n1",
			Reasons:    []string{"n1 comes first in the autoStartList"},
			Rejections: []*v1.Rejection{{Node: "n2", Reason: "n1 comes first"}}}}
	})
	return s
}

// SiteOf a configuration, with types in place of the bundled ones.
func (p Program) SiteOf(t *testing.T, text []byte, types []*v1.ResourceType) *Site {
	t.Helper()
	docs := config.Parse(config.File{Name: "cluster.yaml", Text: text})
	if f := docs.Check(nil, catalog.Types(), false, catalog.Check); len(f) > 0 {
		t.Fatal(f)
	}
	cfg := config.Complete(docs.Configuration(), types)
	cfg.Cluster.Uuid = "00112233445566778899aabbccddeeff"
	n, err := apifake.New("n1", cfg)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "hf")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &Site{Node: n, program: p, Socket: filepath.Join(dir, "api.sock")}
	l, err := net.Listen("unix", s.Socket)
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: api.NewHandlerAt(n, api.Root, func() time.Time { return time.UnixMilli(n.Now) })}
	s.Close = srv.Close
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close() })
	return s
}

// NewWide is a site with a parallel and a hybrid group, dependencies,
// capacities, and a type that knows actions.
func (p Program) NewWide(t *testing.T) *Site {
	t.Helper()
	types := SomeTypes()
	for _, typ := range types {
		if typ.GetName() == "Process" {
			typ.SupportedActions = []string{"drill", "program.vfd", "checkpoint"}
		}
	}
	s := p.SiteOf(t, wideFile, types)
	s.Change(func(st *statepb.State, _ *api.Local) {
		apifake.Runs(st, "shop", "n1")
		apifake.Runs(st, "db", "n2")
		apifake.Runs(st, "watch", "n1", "n2", "n3")
		apifake.Runs(st, "cache", "n1", "n3")
		st.Decisions = []*v1.Decision{
			{Number: 1, TimeMs: s.Now - 60_000, Group: "db", Node: "n2", Action: "online db on n2",
				Reasons: []string{"n2 is the first node of its autoStartList that can run it"}},
			{Number: 2, TimeMs: s.Now - 59_000, Group: "shop", Node: "n1", Action: "online shop on n1",
				Reasons:    []string{"n1 is the first node of its autoStartList that can run it"},
				Inputs:     []string{"the order of its autoStartList"},
				Rejections: []*v1.Rejection{{Node: "n3", Reason: "n3 is frozen: holdfast node unfreeze n3"}}},
		}
		st.NextDecision = 2
	})
	return s
}

// Run a command line against the site.
func (s *Site) Run(t *testing.T, args ...string) string {
	t.Helper()
	return s.program.Run(t, append([]string{"--api", s.Socket}, args...)...)
}
