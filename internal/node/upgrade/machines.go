package upgrade

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A Report is what a machine tells the one that upgrades the whole cluster (docs/formats/upgrade.md).
type Report struct {
	// Version of the installed program.
	Version string `json:"version"`
	// Node is the machine's name in the cluster whose UUID is Cluster.
	Node     string `json:"node,omitempty"`
	Cluster  string `json:"cluster,omitempty"`
	NodeRuns bool   `json:"nodeRuns,omitempty"`
	// Arbiter is the instance of the arbiter that runs there, and ArbiterClusters the number that it serves.
	Arbiter         string `json:"arbiter,omitempty"`
	ArbiterClusters uint64 `json:"arbiterClusters,omitempty"`
	// Outdated daemons run another program than the installed one.
	Outdated []string `json:"outdated,omitempty"`
	// Trouble names each arbiter that does not answer the node now.
	Trouble []string `json:"trouble,omitempty"`
	// Unfinished: an upgrade has stopped a daemon, and has not seen it come back. Busy: an upgrade runs now.
	Unfinished bool `json:"unfinished,omitempty"`
	Busy       bool `json:"busy,omitempty"`
}

// A Machine is a node or an arbiter of a cluster.
type Machine struct {
	Name string
	// Address at which the cluster reaches it, without a port.
	Address string
	// Instance of an arbiter; empty for a node.
	Instance string
	// Groups is the number of those that run there.
	Groups int
	// HoldsTurn: its signal keeps other nodes from their upgrades.
	HoldsTurn bool
	Report    Report
}

// Interrupted says that its turn has begun, and has not ended.
func (m Machine) Interrupted() bool { return m.Report.Unfinished || m.HoldsTurn }

// Done says that no upgrade has anything left to do there.
func (m Machine) Done() bool { return len(m.Report.Outdated) == 0 && !m.Interrupted() }

// IsArbiter or a node.
func (m Machine) IsArbiter() bool { return m.Instance != "" }

// Machines of a cluster, still without their reports. turns are the nodes whose signal is up.
func Machines(status *v1.StatusResponse, quorum *v1.ShowQuorumResponse, turns []string) (all []Machine) {
	for _, n := range status.GetNodes() {
		m := Machine{Name: n.GetName(), Groups: len(n.GetGroups())}
		m.HoldsTurn = slices.Contains(turns, m.Name)
		if links := n.GetLinks(); len(links) > 0 {
			m.Address = withoutPort(links[0].GetAddress())
		}
		all = append(all, m)
	}
	for _, p := range quorum.GetPoints() {
		if a := p.GetPoint().GetArbiter(); a != nil {
			all = append(all, Machine{
				Name: p.GetPoint().GetName(), Address: withoutPort(a.GetAddress()), Instance: a.GetInstance(),
			})
		}
	}
	return all
}

func withoutPort(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// Objection says why the upgrade can't count on a machine, or is empty (U4). own is the report of the machine on
// which the command runs.
func (m Machine) Objection(own Report) string {
	r := m.Report
	switch {
	case m.IsArbiter() && r.Arbiter != m.Instance && !r.Unfinished:
		return fmt.Sprintf("the point %s does not run where it was asked: start it, or give its --host", m.Name)
	case !m.IsArbiter() && (r.Node != m.Name || r.Cluster != own.Cluster):
		return fmt.Sprintf("the machine that answers for %s is not that node of this cluster: give its --host", m.Name)
	case r.Version != own.Version:
		return fmt.Sprintf("%s has %s installed, and this machine %s: install the same package on both",
			m.Name, r.Version, own.Version)
	case r.Busy:
		return fmt.Sprintf("an upgrade runs on %s: wait for it", m.Name)
	case r.Unfinished: // its turn repairs the rest
		return ""
	case !m.IsArbiter() && !r.NodeRuns:
		return fmt.Sprintf("node %s is stopped: run systemctl start holdfast there", m.Name)
	case !m.IsArbiter() && len(r.Trouble) > 0:
		return m.Name + " " + strings.Join(r.Trouble, "; ")
	case m.IsArbiter() && r.ArbiterClusters > 1 && !m.Done():
		return fmt.Sprintf("the point %s also serves other clusters, which may depend on it now: add --skip %[1]s, "+
			"and upgrade it when they all have their nodes", m.Name)
	}
	return ""
}

// Order returns the machines that need an upgrade, in their turns (U5). Idle nodes come first, so that most groups
// move only once, and to a node that has the new program.
func Order(machines []Machine) []Machine {
	rank := func(m Machine) int {
		switch {
		case m.Interrupted():
			return 0
		case m.IsArbiter():
			return 2
		}
		return 1
	}
	turns := slices.DeleteFunc(slices.Clone(machines), Machine.Done)
	slices.SortFunc(turns, func(a, b Machine) int {
		return cmp.Or(rank(a)-rank(b), a.Groups-b.Groups, strings.Compare(a.Name, b.Name))
	})
	return turns
}
