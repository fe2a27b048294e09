package vcs

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The forms of the Global Cluster Option. Its remote clusters are Holdfast's sites.

// atAnyCluster lets a form name the cluster that carries it out.
func atAnyCluster(f tool.Form) tool.Form {
	return tool.NewForm(f.Synopsis+" [-clus CLUSTER] [-localclus]", f.Native, func(x *tool.Call) error {
		v, err := namedCluster(x)
		if err == nil && v != nil {
			err = turnTo(x, v, x.Value("-clus"))
		}
		if err != nil {
			return err
		}
		return f.Run(x)
	})
}

// namedCluster checks the option -clus. Without it, the status is nil.
func namedCluster(x *tool.Call) (*tool.View, error) {
	if !x.Has("-clus") {
		return nil, nil
	}
	if x.Has("-localclus") {
		return nil, kit.Usage("give either -clus or -localclus")
	}
	v, err := x.Status()
	if err == nil && x.Value("-clus") != v.GetCluster() && kit.ByName(v.GetSites(), x.Value("-clus")) == nil {
		err = kit.Usage("this cluster has not joined %q", x.Value("-clus")).Then("haclus -list lists the clusters")
	}
	return v, err
}

// turnTo makes a call go to a cluster, which may be this one.
func turnTo(x *tool.Call, here *tool.View, cluster string) (err error) {
	if cluster == here.GetCluster() {
		return nil
	}
	x.App.Site = cluster
	x.Client, err = x.Dial()
	return err
}

// haSwitch moves a group within a cluster, or to the named cluster if another one has its ticket.
func haSwitch(x *tool.Call) error {
	v, err := namedCluster(x)
	if err != nil {
		return err
	}
	flags := x.Flags("-to", "--to=")
	if v == nil {
		return x.Begin("group switch", flags, x.Operands...)
	}
	from := x.Value("-clus")
	if g := kit.ByName(v.GetGlobalGroups(), x.Operand(0)); g != nil && g.GetHolder() != from {
		from = cmp.Or(g.GetHolder(), v.GetCluster())
		flags = append(flags, "--to-site="+x.Value("-clus"))
	}
	if err := turnTo(x, v, from); err != nil {
		return err
	}
	return x.Begin("group switch", flags, x.Operands...)
}

func haOnline(x *tool.Call) error {
	flags := x.Flags("-sys", "--node=", "-propagate", "--propagate")
	if !x.Has("-force") {
		return x.Begin("group online", flags, x.Operands...)
	}
	if x.App.Site != "" || x.Has("-propagate") {
		return kit.Usage("-force takes one group over, on a node of the cluster that is to run it")
	}
	return x.Begin("site takeover --force", flags, x.Operands...)
}

// haClusters are this cluster, and those that it has joined.
func haClusters(v *tool.View) []*haObject {
	all := haCluster(v)
	for _, site := range otherSites(v) {
		all = append(all, &haObject{name: site.GetName(), global: map[string]string{
			"ClusterName": site.GetName(), "ClusterAddress": kit.ArgAt(site.GetAddresses(), 0),
			"ClusState": kit.Either(site.GetConnected(), "RUNNING", "LOST_CONN"), "EngineVersion": site.GetVersion(),
		}})
	}
	return all
}

func otherSites(v *tool.View) []*v1.GlobalSite {
	return slices.DeleteFunc(slices.Clone(v.GetSites()), (*v1.GlobalSite).GetLocal)
}

// haHeartbeat has the name that scripts look for. It stands for the sites' heartbeats, which are no pings.
const haHeartbeat = "Icmp"

func haHeartbeats(v *tool.View) []*haObject {
	sites := otherSites(v)
	if len(sites) == 0 {
		return nil
	}
	o := &haObject{name: haHeartbeat, systems: kit.NamesOf(sites), global: map[string]string{}}
	o.global["ClusterList"] = strings.Join(o.systems, "\t")
	for _, site := range sites {
		o.setOn(site.GetName(), "State", kit.Either(site.GetConnected(), "ALIVE", "DOWN"))
		o.setOn(site.GetName(), "Arguments", strings.Join(site.GetAddresses(), "\t"))
	}
	return []*haObject{o}
}

func hahb() tool.Command {
	const advice = "holdfast site join sets the heartbeats up, and holdfast site set changes their addresses"
	k := haKind{"Heartbeat", "heartbeat", haHeartbeats, true}
	return tool.Command{Name: "hahb", Short: "Show the heartbeats between clusters", Native: "site",
		Forms: []tool.Form{
			tool.NewForm("-list", "site list", tool.Shows(haKind{k.title, k.noun, k.objects, false}.list)),
			tool.NewForm("-display [HEARTBEAT...]", "site list", tool.Shows(k.display)),
			tool.NewForm("-state [HEARTBEAT] [-clus CLUSTER]", "site list", tool.Shows(func(x *tool.Call,
				v *tool.View) error {
				if !x.Has("-clus") {
					return k.table(x, v, []string{"State"})
				}
				return printHeartbeat(x, v, "State")
			})),
			tool.NewForm("-value HEARTBEAT ATTRIBUTE [-clus CLUSTER]", "site list", tool.Shows(func(x *tool.Call,
				v *tool.View) error {
				return printHeartbeat(x, v, x.Operand(1))
			})),
		},
		Instead: map[string]string{"-add": advice, "-delete": advice, "-modify": advice}}
}

func printHeartbeat(x *tool.Call, v *tool.View, attribute string) error {
	all := haHeartbeats(v)
	if len(all) == 0 || len(x.Operands) > 0 && x.Operand(0) != haHeartbeat {
		return tool.NotListed("heartbeat", x.Operand(0), "hahb -list")
	}
	if err := cmp.Or(haKnows(all, attribute), tool.AllThere("site", otherSites(v), x.Options["-clus"]...)); err != nil {
		return err
	}
	value, ok := all[0].on(x.Value("-clus"), attribute)
	if !ok {
		return kit.Usage("each cluster has its own %s: name one with -clus", attribute)
	}
	x.Printf("%s", value)
	return nil
}
