package vcs

import (
	"path"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// The Global Cluster Option.

// clusterList makes a group global. It stays frozen, since only a person knows which site has the newest data.
func (im *importer) clusterList(g *v1.Group, a cf.Attr) {
	list := im.byPriority(a, func(string) bool { return true })
	switch object := "group " + g.Name; {
	case len(list) > 0 && !slices.Contains(list, im.Config.Cluster.Name):
		im.Report.Add(a.At, object, shown(a), notOnClusterList)
		im.Hold(g.Name, "it is a global group, which may run in another cluster")
	case len(list) > 1:
		g.ClusterList = list
		im.Report.Add(a.At, object, shown(a), foreign.GlobalGroup)
		im.Hold(g.Name, foreign.AwaitsSite)
	}
}

func (im *importer) clusterPolicy(g *v1.Group, a cf.Attr) {
	switch strings.ToLower(a.Word()) {
	case "manual":
	case "auto":
		g.ClusterFailOverPolicy = new("auto")
	case "connected":
		g.ClusterFailOverPolicy = new("connected")
	default:
		im.Errors.Add(a.At, "ClusterFailOverPolicy has no value "+strconv.Quote(a.Word()),
			"write Manual, Connected or Auto")
	}
}

// fitClusterPolicy comes after all attributes, since the policy depends on others.
func (im *importer) fitClusterPolicy(in *cf.Group, g *v1.Group) {
	a, _ := in.Find("ClusterFailOverPolicy")
	switch {
	case len(g.ClusterList) == 0:
		g.ClusterFailOverPolicy = nil
	case !state.IsAutomatic(g):
	case state.StartsByItself(g):
		im.Report.Add(a.At, "group "+g.Name, shown(a), automaticTakeover)
	default:
		g.ClusterFailOverPolicy = new("connected")
		im.Report.Add(a.At, "group "+g.Name, shown(a), noAutomaticTakeover)
	}
}

// isConnector recognises wac, which runs as an Application.
func isConnector(o *cf.Object) bool {
	start, _ := o.Find("StartProgram")
	program, _, _ := strings.Cut(start.Word(), " ")
	return o.Kind == "Application" && path.Base(program) == "wacstart"
}

// globalAttrs are those of a global group on the way back.
func (e *exporter) globalAttrs(g *v1.Group) []cf.Attr {
	if len(g.GetClusterList()) == 0 {
		return nil
	}
	attrs := []cf.Attr{numbered("ClusterList", g.GetClusterList())}
	policies := map[string]string{"connected": "Connected", "auto": "Auto"}
	if policy := policies[g.GetClusterFailOverPolicy()]; policy != "" {
		attrs = append(attrs, scalar("ClusterFailOverPolicy", policy))
	}
	e.report.Add(source.Pos{}, "group "+g.GetName(), "clusterList", noRemoteClusters)
	return attrs
}
