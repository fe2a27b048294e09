package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// shop is a cluster with a guest, and with webadmin, who administers group web.
type shop struct {
	*apifake.Node
	t *testing.T
}

func newShop(t *testing.T) shop {
	n, err := apifake.New("n1", testConfig())
	if err != nil {
		t.Fatal(err)
	}
	n.Change(func(s *statepb.State, _ *api.Local) {
		apifake.Runs(s, "web")
		s.Protocol = state.AutoProtocol
		s.Users = map[string]*v1.User{
			"guest":    {Name: "guest", Role: v1.Role_ROLE_GUEST},
			"webadmin": {Name: "webadmin", Groups: map[string]v1.Role{"web": v1.Role_ROLE_ADMINISTRATOR}},
		}
	})
	return shop{n, t}
}

func (s shop) as(user string) (*http.Client, string) {
	srv := httptest.NewServer(api.NewHandler(s.Node, func(*http.Request) api.Caller {
		return api.Caller{User: user, Who: user, From: "n1", Trusted: user == "root"}
	}))
	s.t.Cleanup(srv.Close)
	return srv.Client(), srv.URL
}

func (s shop) documents(text string) *v1.Configuration {
	docs := config.Parse(config.File{Name: "test", Text: []byte(text)})
	if faults := docs.Faults(); len(faults) > 0 {
		s.t.Fatal(faults)
	}
	return docs.Configuration()
}

func (s shop) apply(user, text string) error {
	return refusal(s.t, v1.NewConfigServiceClient(s.as(user)).Apply, &v1.ApplyRequest{Documents: s.documents(text)})
}

func (s shop) configure(text string) *v1.ApplyResponse {
	s.t.Helper()
	return answer(s.t, v1.NewConfigServiceClient(s.as("root")).Apply, &v1.ApplyRequest{Documents: s.documents(text)})
}

func (s shop) audits() (all []string) {
	st, _ := s.State(s.t.Context())
	for _, e := range st.GetEvents() {
		if strings.HasPrefix(e.GetCode(), "audit.") {
			all = append(all, e.GetCode()+" "+e.GetMessage())
		}
	}
	return all
}

type procedure[Q, R any] = func(context.Context, *connect.Request[Q]) (*connect.Response[R], error)

func answer[Q, R any](t *testing.T, f procedure[Q, R], q *Q) *R {
	t.Helper()
	r, err := f(t.Context(), connect.NewRequest(q))
	if err != nil {
		t.Fatal(withFaults(err))
	}
	return r.Msg
}

func refusal[Q, R any](t *testing.T, f procedure[Q, R], q *Q) error {
	_, err := f(t.Context(), connect.NewRequest(q))
	return err
}

func withFaults(err error) string {
	text := fmt.Sprint(err)
	if e, ok := errors.AsType[*connect.Error](err); ok {
		for _, d := range e.Details() {
			text += " " + string(d.Bytes())
		}
	}
	return text
}

const webGroup = "kind: Group\nname: web\nsystemList: [n1, n2]\n"

func TestRestrictedGroupAdministrator(t *testing.T) {
	resource := func(kind, attributes string) string {
		return webGroup + "resources:\n- name: app\n  type: " + kind + "\n  attributes: {" + attributes + "}\n"
	}
	granted := resource("Process", "PathName: /opt/web/server, User: www")
	for _, c := range []struct{ document, refused string }{
		{granted, ""},
		{resource("FileOnOff", "PathName: /run/app") + "  limits: {restartLimit: 2}", ""},
		{resource("IP", "Address: 10.0.1.9/24"), ""},
		{resource("FileOnOff", "PathName: /run/other"), "type FileOnOff runs as root"},
		{resource("Process", "PathName: /opt/web/server"), "as user root"},
		{resource("Process", "PathName: /opt/db/server, User: db"), "as user db"},
		{resource("Process", "PathName: /opt/web/../other, User: www"), "lets /opt/web/../other"},
		{resource("Process", "PathName: /opt/web/server, User: www, PidFile: /run/x"), "uses PidFile as root"},
		{resource("Application", "StartProgram: /opt/web/up, MonitorProgram: /opt/x -v, User: www"), "lets /opt/x run"},
		{granted + "  nodeAttributes: {n2: {User: root}}", "as user root"},
		{granted + "triggerPath: /opt/web", "triggerPath"},
		{"kind: Package\nname: web\nexternalScript: [/opt/web/script]", "type PackageScript"},
	} {
		s := newShop(t)
		s.configure("kind: Cluster\nrestrictGroupAdministrators: true")
		s.configure(`{kind: Group, name: db, systemList: [n1]}
---
kind: Cluster # without the restriction, which stays
groupGrants:
- {groups: [web], users: [www], programs: [/opt/web/], types: [IP]}
- {groups: [db], users: [db], programs: [/opt/db/server]}`)
		err := s.apply("webadmin", c.document)
		if (err == nil) != (c.refused == "") || !strings.Contains(fmt.Sprint(err), c.refused) {
			t.Errorf("%s\n%s, want %q", c.document, withFaults(err), c.refused)
		}
		s.configure(c.document)
	}
}

func TestUnrestrictedGroupAdministratorComesWithAWarning(t *testing.T) {
	s := newShop(t)
	set := v1.NewUserServiceClient(s.as("root")).Set
	again := &v1.SetUserRequest{User: &v1.User{Name: "webadmin"}, Add: true}
	if w := answer(t, set, again).GetWarning(); !strings.Contains(w, "any program as root") {
		t.Errorf("warning %q", w)
	}
	asRoot := webGroup + "resources: [{name: p, type: Process, attributes: {PathName: /opt/x}}]"
	if err := s.apply("webadmin", asRoot); err != nil {
		t.Error(err)
	}
	s.configure("kind: Cluster\nrestrictGroupAdministrators: true")
	if w := answer(t, set, again).GetWarning(); w != "" {
		t.Errorf("warning %q", w)
	}
}

func TestLimitsComeFirst(t *testing.T) {
	s := newShop(t)
	diff := v1.NewConfigServiceClient(s.as("guest")).Diff
	many := &v1.Configuration{}
	for i := range 100_000 {
		many.Groups = append(many.Groups, &v1.Group{Name: fmt.Sprint("g", i)})
	}
	long := &v1.Configuration{Groups: []*v1.Group{{SystemList: make([]string, 5000)}}}
	heavy := &v1.Configuration{Groups: []*v1.Group{{Owner: strings.Repeat("x", 5<<20)}}}
	for want, docs := range map[string]*v1.Configuration{"100000 groups": many, "5000 entries": long,
		"larger than": heavy} {
		if got := withFaults(refusal(t, diff, &v1.DiffRequest{Documents: docs})); !strings.Contains(got, want) {
			t.Errorf("%.200s, want %s", got, want)
		}
	}
}

// BenchmarkDiff compares the largest configuration, whose groups have two resources each, with an almost empty one.
func BenchmarkDiff(b *testing.B) {
	n, err := apifake.New("n1", testConfig())
	if err != nil {
		b.Fatal(err)
	}
	srv := httptest.NewServer(api.NewHandler(n, api.Root))
	defer srv.Close()
	q := &v1.DiffRequest{Documents: &v1.Configuration{}}
	web := testConfig().Groups[0]
	for i := range config.MaxGroups - 1 {
		g := proto.CloneOf(web)
		g.Name, g.Resources[0].Name, g.Resources[1].Name = fmt.Sprint("g", i), fmt.Sprint("n", i), fmt.Sprint("a", i)
		g.Resources[1].Requires[0] = g.Resources[0].Name
		q.Documents.Groups = append(q.Documents.Groups, g)
	}
	for b.Loop() {
		if _, err := v1.NewConfigServiceClient(srv.Client(), srv.URL).Diff(b.Context(),
			connect.NewRequest(q)); err != nil {
			b.Fatal(withFaults(err))
		}
	}
}

func TestEveryChangeIsOneEvent(t *testing.T) {
	s := newShop(t)
	s.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = 4 })
	cluster, groups := v1.NewClusterServiceClient(s.as("root")), v1.NewGroupServiceClient(s.as("root"))
	s.configure("kind: Cluster\nseedNodes: 3\n---\n{kind: Group, name: db, systemList: [n1]}")
	answer(t, groups.SetSwitching, &v1.SetGroupSwitchingRequest{Group: "web", Reason: "repair"})
	answer(t, v1.NewUserServiceClient(s.as("root")).Set,
		&v1.SetUserRequest{User: &v1.User{Name: "ops", Role: v1.Role_ROLE_OPERATOR}})
	answer(t, cluster.Backup, &v1.BackupRequest{Authority: &v1.Sealing{}})
	answer(t, v1.NewMonitorServiceClient(s.as("root")).Audit,
		&v1.AuditRequest{Who: "ops", Procedure: "VolumeService/Delete", Action: "delete the volume dg/v"})
	_ = refusal(t, groups.Offline, &v1.OfflineGroupRequest{Group: "mail", Force: true})
	_ = refusal(t, groups.Show, &v1.ShowGroupRequest{Group: "mail"}) // no change
	_ = refusal(t, v1.NewClusterServiceClient(s.as("nobody")).Backup, &v1.BackupRequest{})
	const want = `audit.done from n1: root applied a configuration (2 changes: cluster, seedNodes: 3; added group db)
audit.done from n1: root turned switching off for the group web (reason repair)
audit.done from n1: root set the roles of the user ops (role operator)
audit.secret from n1: root received secrets: configuration and users, and the authority's key, encrypted
audit.done from n1: ops deleted the volume dg/v
audit.failed from n1: root could not take the group mail offline (force): there is no group "mail"
audit.refused from n1: nobody may not fetch a backup: nobody is not a user of this cluster`
	if got := strings.Join(s.audits(), "\n"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestRefusalsDoNotFloodTheEvents(t *testing.T) {
	s := newShop(t)
	var seconds atomic.Int64
	srv := httptest.NewServer(api.NewHandlerAt(s.Node, func(*http.Request) api.Caller { return api.Caller{} },
		func() time.Time { return time.Unix(seconds.Load(), 0) }))
	defer srv.Close()
	for range 31 {
		_ = refusal(t, v1.NewClusterServiceClient(srv.Client(), srv.URL).Status, &v1.StatusRequest{})
		seconds.Add(2)
	}
	if got := s.audits(); len(got) != 21 || !strings.HasSuffix(got[20], "10 other refusals before") {
		t.Errorf("%d events: %v", len(got), got)
	}
}

func TestBackupWithoutQuorumIsRecordedLater(t *testing.T) {
	s := newShop(t)
	committed := make(chan struct{})
	s.Submitted = func(*statepb.Command) { close(committed) }
	s.Change(func(_ *statepb.State, l *api.Local) { l.Lease.Held = false })
	answer(t, v1.NewClusterServiceClient(s.as("root")).Backup, &v1.BackupRequest{})
	s.Change(func(_ *statepb.State, l *api.Local) { l.Lease.Held = true })
	<-committed
	if got := s.audits(); len(got) != 1 || !strings.HasPrefix(got[0], "audit.secret") {
		t.Error(got)
	}
}

func TestStreamEndsWithItsUser(t *testing.T) {
	s := newShop(t)
	stream, err := v1.NewEventServiceClient(s.as("guest")).Follow(t.Context(),
		connect.NewRequest(&v1.FollowEventsRequest{}))
	if err != nil || !stream.Receive() {
		t.Fatal(err)
	}
	answer(t, v1.NewUserServiceClient(s.as("root")).Delete, &v1.DeleteUserRequest{Name: "guest"})
	if stream.Receive() || codeOf(t, stream.Err()) != errcode.NotAllowed {
		t.Errorf("the stream goes on: %v, %v", stream.Msg(), stream.Err())
	}
}

func TestSecretsStayHidden(t *testing.T) {
	s := newShop(t)
	const all = `kind: Cluster
fenceDevices: [{name: pdu, agent: fence_x, plugs: {n1: a}, parameters: {apikey: tiger}}]
notifiers: [{name: chat, webhook: {url: "https://chat.example/tiger"}}]
---
` + webGroup + `resources:
- {name: p, type: Process, attributes: {PathName: /opt/x, Environment: A=1 PGPASSWORD=tiger}}`
	if got := withFaults(s.apply("root", all)); !strings.Contains(got, "write apikey_file") {
		t.Errorf("a new secret in clear: %s", got)
	}
	// An older version has taken it.
	s.Change(func(st *statepb.State, _ *api.Local) { st.Cluster.FenceDevices = s.documents(all).Cluster.FenceDevices })
	applied := s.configure(all)

	h, url := s.as("guest")
	cfg, cluster := v1.NewConfigServiceClient(h, url), v1.NewClusterServiceClient(h, url)
	exported := string(config.Export(answer(t, cfg.Export, &v1.ExportRequest{}).GetConfiguration()))
	for _, shown := range []any{
		applied, exported, s.audits(),
		answer(t, cfg.Diff, &v1.DiffRequest{Documents: s.documents("kind: Cluster\n---\n" + webGroup)}),
		answer(t, cluster.Show, &v1.ShowClusterRequest{}),
		answer(t, cluster.Snapshot, &v1.SnapshotRequest{}),
		answer(t, v1.NewFenceServiceClient(h, url).List, &v1.ListFenceRequest{}),
		answer(t, v1.NewGroupServiceClient(h, url).Show, &v1.ShowGroupRequest{Group: "web"}),
		answer(t, v1.NewResourceServiceClient(h, url).List, &v1.ListResourcesRequest{}),
	} {
		if text := fmt.Sprint(shown); strings.Contains(text, "tiger") {
			t.Errorf("%T has a secret: %.400s", shown, text)
		}
	}
	if changes := answer(t, cfg.Diff, &v1.DiffRequest{Documents: s.documents(all)}).GetChanges(); len(changes) != 3 {
		t.Errorf("diff confirms a guess: %v", changes)
	}
	if changes := s.configure(exported).GetChanges(); len(changes) > 0 {
		t.Errorf("a guest's export overwrites secrets: %v", changes)
	}
	if s.apply("root", strings.Replace(exported, "chat.example", "other.example", 1)) == nil {
		t.Error("a changed value with a hidden secret is taken")
	}
	whole := answer(t, v1.NewConfigServiceClient(s.as("root")).Export, &v1.ExportRequest{})
	events := s.audits()
	last := events[len(events)-1]
	if strings.Count(whole.String(), "tiger") != 3 || !strings.Contains(last, "pdu/apikey") {
		t.Errorf("an administrator's export lacks secrets, or its event: %s", last)
	}
}

func TestOperationsAlikeKeepTheirNumbers(t *testing.T) {
	s := newShop(t)
	s.Submitted = func(*statepb.Command) {
		s.Change(func(st *statepb.State, _ *api.Local) { // the same again, through another node
			twin := proto.CloneOf(st.Operations[0])
			twin.Id++
			st.Operations = append(st.Operations, twin)
		})
	}
	op := answer(t, v1.NewGroupServiceClient(s.as("root")).Online, &v1.OnlineGroupRequest{Group: "web"}).GetOperation()
	if op.GetId() != 1 {
		t.Errorf("operation %d", op.GetId())
	}
}

func TestAutoStaysAndWarnsWhenItIsTooShort(t *testing.T) {
	s := newShop(t)
	s.configure("{kind: Cluster, timers: {peerinact: auto}}")
	if changes := s.configure("kind: Cluster").GetChanges(); len(changes) > 0 {
		t.Errorf("a document without timers changes them: %v", changes)
	}
	s.Change(func(st *statepb.State, _ *api.Local) { st.NodeStatus["n2"].Pace = &statepb.Pace{Beyond: true} })
	status := answer(t, v1.NewClusterServiceClient(s.as("root")).Status, &v1.StatusRequest{})
	if !strings.Contains(status.String(), "n2 needs a longer peerinact") {
		t.Error(status.GetConditions())
	}
}

func TestEventsOfVolumesKeepTheirCodes(t *testing.T) {
	s := newShop(t)
	for code, severity := range map[string]v1.Severity{
		"volume.path-failed": v1.Severity_SEVERITY_WARNING, "volume.path-restored": v1.Severity_SEVERITY_INFORMATION,
	} {
		answer(t, v1.NewMonitorServiceClient(s.as("root")).Audit, &v1.AuditRequest{Event: code, Object: "path sdb"})
		s.Change(func(st *statepb.State, _ *api.Local) {
			if e := st.Events[len(st.Events)-1]; e.Code != code || e.Severity != severity {
				t.Errorf("%s became %v", code, e)
			}
		})
	}
}
