package config_test

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

func TestLeaderGroupsAndChecks(t *testing.T) {
	type group = *v1.Group
	check := func(k *v1.Check) func(db, lead group) {
		return func(db, _ group) { db.Resources[0].Checks = []*v1.Check{k} }
	}
	for want, spoil := range map[string]func(db, lead group){
		"":                            check(&v1.Check{Sql: "postgresql:///shop", Query: "TABLE t"}),
		"would lead on several nodes": func(_, lead group) { lead.Parallel = true },
		"has no followers":            func(db, _ group) { db.Parallel = false },
		"where it does not run":       func(_, lead group) { lead.DependsOn[0].Rigidity = v1.GroupDependency_SOFT },
		"pg does not run on n2":       func(db, _ group) { db.SystemList = db.SystemList[:1] },
		"there is no resource":        func(_, lead group) { lead.Resources[0].Attributes["Resource"] = "gp" },
		"is not promotable": func(db,
			_ group) {
			db.Resources[0] = &v1.Resource{Name: "pg", Type: "Phantom"}
		},
		"as a primary on every node": func(db, _ group) { delete(db.Resources[0].Attributes, "LeaderHosts") },
		"would start as a primary": func(db, _ group) {
			pg := db.Resources[0]
			delete(pg.Attributes, "LeaderHosts")
			pg.NodeAttributes = map[string]*v1.Values{"n1": {Values: map[string]string{"LeaderHosts": "n2"}}}
		},
		"is not between 1 and the 2": func(_, lead group) { lead.Resources[0].Attributes["MinCandidates"] = "3" },
		"is not a replication mode":  func(_, lead group) { lead.Resources[0].Attributes["Replication"] = "sync" },
		"is not a size":              func(_, lead group) { lead.Resources[0].Attributes["LossLimit"] = "little" },
		"would let all commits wait": func(db, lead group) {
			db.SystemList, lead.SystemList = db.SystemList[:1], db.SystemList[:1]
			lead.Resources[0].Attributes["Replication"] = "Strict"
		},
		"needs exactly one":        check(&v1.Check{Http: "http://a/", Tcp: "a:1"}),
		"is not a host and a port": check(&v1.Check{Tcp: "a"}),
		"is not a URL":             check(&v1.Check{Http: "localhost:80/"}),
		"has a password":           check(&v1.Check{Sql: "mysql://u:secret@a/b"}),
	} {
		nodes := []string{"n1", "n2"}
		db := &v1.Group{Name: "db", Parallel: true, SystemList: nodes, Resources: []*v1.Resource{
			{Name: "pg", Type: "PostgreSQL", Attributes: map[string]string{"DataDir": "/d", "LeaderHosts": "n1 n2"}}}}
		lead := &v1.Group{Name: "lead", SystemList: nodes, DependsOn: []*v1.GroupDependency{{Group: "db"}},
			Resources: []*v1.Resource{{Name: "role", Type: "Leader", Attributes: map[string]string{"Resource": "pg"}}}}
		spoil(db, lead)
		cfg := &v1.Configuration{Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}, Groups: []group{db, lead}}
		said := ""
		for _, f := range config.Check(cfg, catalog.Types(), catalog.Check) {
			if strings.Contains(f.Path, "resource") {
				said += f.Problem + "; " + f.Fix + "\n"
			}
		}
		if !strings.Contains(said, want) || want == "" && said != "" || strings.Contains(said, "secret") {
			t.Errorf("want %q, got %q", want, said)
		}
	}
}

func TestChecksNeedTheClustersAdministrator(t *testing.T) {
	with := func(checks ...*v1.Check) *v1.Configuration {
		return &v1.Configuration{Cluster: &v1.Cluster{RestrictGroupAdministrators: new(true)},
			Groups: []*v1.Group{{Name: "g", Resources: []*v1.Resource{{Name: "r", Type: "Phantom", Checks: checks}}}}}
	}
	one, other := &v1.Check{Tcp: "a:1"}, &v1.Check{Sql: "postgresql:///shop"}
	if faults := config.Forbidden(with(one), with(one, other)); len(faults) != 1 {
		t.Errorf("a new check: %v", faults)
	}
	if faults := config.Forbidden(with(one, other), with(one)); len(faults) != 0 {
		t.Errorf("a check less: %v", faults)
	}
}

// A type that a cluster has defined stays its own when Holdfast bundles one of that name.
func TestOwnTypeWithABundledName(t *testing.T) {
	own := &v1.ResourceType{Name: "Apache", Attributes: []*v1.Attribute{{Name: "httpdDir"}},
		Agent: &v1.ResourceType_Script{Script: &v1.ScriptAgent{Directory: "/opt/agents/Apache"}}}
	web := &v1.Resource{Name: "web", Type: "Apache", Attributes: map[string]string{"httpdDir": "/opt/web"}}
	cfg := config.Complete(&v1.Configuration{Nodes: []*v1.Node{{Name: "n1"}}, Types: []*v1.ResourceType{own},
		Groups: []*v1.Group{{Name: "g", SystemList: []string{"n1"}, Resources: []*v1.Resource{web}}}}, catalog.Types())
	if len(cfg.Types) != len(catalog.Types()) {
		t.Errorf("%d types", len(cfg.Types))
	}
	for _, f := range config.Check(cfg, catalog.Types(), catalog.Check) {
		if strings.Contains(f.Path, "Apache") || strings.Contains(f.Path, "resource") {
			t.Errorf("%+v", f)
		}
	}
}
