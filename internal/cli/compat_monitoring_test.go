package cli

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

var timeOfOutput = regexp.MustCompile(`(<last_update time=")[^"]+`)

func silence(l *api.Local, node string) {
	for _, p := range l.Peers.Peers {
		if p.GetNode() == node {
			p.State = guardpb.LinkState_LINK_STATE_DOWN
			p.Links = slices.Repeat([]guardpb.LinkState{p.State}, len(p.Links))
		}
	}
}

// save puts the output of a command that must succeed into a file.
func (s *compatSite) save(t *testing.T, args ...string) string {
	t.Helper()
	text, ok := strings.CutSuffix(s.Run(t, args...), "exit 0\n")
	if !ok {
		t.Fatalf("%v:\n%s", args, text)
	}
	file := filepath.Join(t.TempDir(), "output.xml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func xmllint(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("xmllint", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("xmllint %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// Pacemaker's schemas judge the XML, and its own crm_mon must find the same resources active in the CIB.
func TestPacemakerAcceptsTheXML(t *testing.T) {
	const text = `"><node name="n9"/> & 'more'`
	s := newCompatSite(t)
	for _, steps := range [][]string{
		{"! all nodes are upgraded", "! watcher leads on n2"},
		{"! troubled", "! watcher fails on n2", "$ pcs resource unmanage web", "$ pcs resource ban billing n1"},
		{"! no quorum", "! n2 is silent", "! n3 is silent"},
	} {
		for _, step := range steps {
			s.follow(t, step)
		}
		s.Change(func(st *statepb.State, _ *api.Local) {
			st.Groups["db"].Resources[0].Attributes["PathName"] = text
		})
		status, cib := s.save(t, "crm_mon", "-X", "--inactive"), s.save(t, "cibadmin", "--query", "--local")
		xmllint(t, "--noout", "--relaxng", "/usr/share/pacemaker/api/api-result.rng", status)
		xmllint(t, "--noout", "--relaxng", "/usr/share/pacemaker/pacemaker-3.5.rng", cib)
		if got := xmllint(t, "--xpath", `string(//*[@id="db-server"]//*[@name="PathName"]/@value)`, cib); got !=
			text+"\n" {
			t.Errorf("a value has become %s", got)
		}

		real := exec.Command("/usr/sbin/crm_mon", "--output-as=xml", "--output-to="+cib+".status")
		real.Env = append(os.Environ(), "CIB_file="+cib)
		if out, err := real.CombinedOutput(); err != nil {
			t.Fatalf("Pacemaker's crm_mon: %v\n%s", err, out)
		}
		if ours, theirs := facts(t, status), facts(t, cib+".status"); !slices.Equal(ours, theirs) {
			t.Errorf("after %q crm_mon shows\n%q\nbut Pacemaker reads in the CIB\n%q", steps, ours, theirs)
		}
	}
}

// facts are the nodes that are online, and the resources that are active on those.
func facts(t *testing.T, file string) (all []string) {
	var m pacemaker.CrmResult
	text, err := os.ReadFile(file)
	if err = cmp.Or(err, xml.Unmarshal(text, &m)); err != nil {
		t.Fatal(err)
	}
	online := map[string]bool{}
	for _, n := range m.Nodes {
		online[n.Name] = n.Online
		all = append(all, fmt.Sprintf("%s online=%v standby=%v", n.Name, n.Online, n.Standby))
	}
	resources := m.Clones[0].Resources
	for _, g := range m.Groups {
		resources = append(resources, g.Resources...)
	}
	for _, r := range resources {
		if r.Active && online[r.Nodes[0].Name] {
			all = append(all, fmt.Sprintf("%s %s %s managed=%v", r.ID, r.Role, r.Nodes[0].Name, r.Managed))
		}
	}
	slices.Sort(all)
	return all
}

func TestCIBHasUniqueIDs(t *testing.T) {
	const groups = `
kind: Group
name: db
parallel: true
systemList: [n1]
resources:
- {name: db, type: Process, attributes: {PathName: /bin/a}}
- {name: db-group, type: Process, attributes: {PathName: /bin/b}}
- {name: db-meta_attributes, type: Process, attributes: {PathName: /bin/c}}
---
kind: Group
name: empty
systemList: [n1]
dependsOn: [{group: db}]
`
	const cluster = "{kind: Cluster, name: shop}\n---\n" +
		"{kind: Node, name: n1, links: [{name: net1, address: 10.0.1.1}]}\n---"
	s := &compatSite{Site: holdfast.SiteOf(t, []byte(cluster+groups), clitest.SomeTypes())}
	xmllint(t, "--noout", "--relaxng", "/usr/share/pacemaker/pacemaker-3.5.rng", s.save(t, "pcs", "cluster", "cib"))
}

// A resource has the name of another group.
func TestLocateFollowsTheIDsOfTheCIB(t *testing.T) {
	s := newCompatSite(t)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.Groups["db-server"] = &v1.Group{Name: "db-server", SystemList: []string{"n1"},
			Resources: []*v1.Resource{{Name: "idle", Type: "Process"}}}
	})
	for id, want := range map[string]string{"db-server": "is running on", "db-server-group": "is NOT running"} {
		if got := s.Run(t, "crm_resource", "--locate", "--resource", id); !strings.Contains(got, want) {
			t.Errorf("%s: %s", id, got)
		}
	}
}

func TestMonitorsHearOfRepeatedStarts(t *testing.T) {
	s := newCompatSite(t)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.GroupStatus["db"].Nodes["n2"].Resources["db-server"].StartFailed = true
	})
	if got := s.Run(t, "crm_mon", "-s"); !strings.Contains(got, "failed start: db-server on n2") {
		t.Error(got)
	}
}

func TestDetachedResourcesAreBlocked(t *testing.T) {
	s := newCompatSite(t)
	s.Change(func(st *statepb.State, _ *api.Local) { st.GroupStatus["web"].Nodes["n1"].Detached = true })
	if got := s.Run(t, "crm_mon", "-1"); !strings.Contains(got, "Started n1 (blocked, unmanaged)") {
		t.Error(got)
	}
}

func TestMonitorsHearOfADeadDaemon(t *testing.T) {
	s := newCompatSite(t)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"crm_mon -s":                    `^CLUSTER CRIT: Connection to cluster failed: .*\nexit 2\n$`,
		"crm_mon -X --inactive":         `(?s)^stderr:.*exit 7\n$`,
		"cibadmin -Ql":                  `(?s)^stderr:.*exit 102\n$`,
		"crm_resource -W -r web-ip":     `(?s)^stderr:.*exit 102\n$`,
		"pcs property config":           `(?s)^stderr:.*exit 7\n$`,
		"pcs --version":                 `^0.11.5\nexit 0\n$`,
		"haclus -display -localclus":    `(?s)^stderr:.*exit 7\n$`,
		"cmviewcl -v -f line -s config": `(?s)^stderr:.*exit 7\n$`,
	} {
		if got := s.Run(t, strings.Fields(line)...); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s:\n%s", line, got)
		}
	}
}
