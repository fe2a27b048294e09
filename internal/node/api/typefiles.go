package api

import (
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
)

// typeFiles finds what is missing of the programs of types that a change defines or changes, as far as this node has
// them. Types that stay as they are are not asked: what happens to their files is no reason to refuse other changes.
func typeFiles(old, cfg *v1.Configuration) (out []config.Fault) {
	before := map[string]*v1.ResourceType{}
	for _, t := range old.GetTypes() {
		before[t.GetName()] = t
	}
	for _, t := range cfg.GetTypes() {
		if t.GetBundled() || proto.Equal(t, before[t.GetName()]) {
			continue
		}
		at := protoyaml.Object("type", t.GetName())
		fix := ""
		if t.GetScript() != nil {
			at = at.Field("script").Field("directory")
			fix = "put it there on every node, or name another directory"
		} else {
			at = at.Field("supportedActions")
		}
		for _, err := range external.CheckType(t) {
			out = append(out, config.Fault{Path: at.String(), Problem: err.Error(), Fix: fix})
		}
	}
	return out
}

// unsupportedAgents are notes and no faults: a configuration that a release has accepted must keep applying.
func unsupportedAgents(cfg *v1.Configuration) (out []config.Fault) {
	for _, t := range cfg.GetTypes() {
		if why := external.UnsupportedOCF(t); why != "" {
			out = append(out, config.Fault{Path: protoyaml.Object("type", t.GetName()).Field("ocf").String(),
				Note: true, Problem: why, Fix: "use another agent, or a bundled type"})
		}
	}
	return out
}
