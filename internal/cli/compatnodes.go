package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/linux/systemctl"
)

// joinLimit is how long a command that starts nodes waits for them.
const joinLimit = 2 * time.Minute

// unitAPI is where the node of this machine's systemd unit answers. Tests have another one.
var unitAPI = defaultAPI

// startHere starts this machine's daemons, unless they answer already. At any other address is another node, such as
// one of a lab, which the unit would not start.
func (x *compatCall) startHere() error {
	if _, err := x.status(); !hasCode(err, errcode.Unreachable) || strings.TrimPrefix(x.c.address, "unix:") != unitAPI {
		return err
	}
	return systemctl.Run(x.ctx, "start", systemctl.Node)
}

// startNodes starts this node, and waits until it and the named ones are members. Nodes have no login on each other,
// so the others must be started there.
func (x *compatCall) startNodes(nodes []string, all bool) error {
	v, err := x.status()
	host, _ := os.Hostname() // without a name, no operand means this machine
	short, _, _ := strings.Cut(host, ".")
	if err != nil && len(nodes) > 0 && !slices.Contains(nodes, host) && !slices.Contains(nodes, short) {
		return usage("this machine is %s, and starts only itself: run the command on %s, without a name", host,
			few(nodes, 5))
	}
	if err := x.startHere(); err != nil {
		return err
	}
	told := false
	return x.poll(joinLimit, "not all nodes have joined", func() (bool, error) {
		if v, err = x.status(); err != nil {
			return false, err
		}
		if err := allThere("node", v.GetNodes(), nodes...); err != nil {
			return false, err
		}
		var absent []string
		for _, n := range v.GetNodes() {
			if (all || slices.Contains(nodes, n.GetName())) && !(isMember(n) && isHeard(n)) {
				absent = append(absent, n.GetName())
			}
		}
		if !told && (len(absent) > 0 || !v.GetSource().GetQuorum()) {
			told = true
			fmt.Fprintln(x.Err, "waiting for the cluster; run systemctl start holdfast on each node that is down")
		}
		return len(absent) == 0 && v.GetSource().GetQuorum() && isMember(byName(v.GetNodes(), v.self())), nil
	})
}

// stopNodes stops members in turn. The one that answers is last, and so the one to start first.
func (x *compatCall) stopNodes(v *compatView, nodes, flags []string) error {
	if err := allThere("node", v.GetNodes(), nodes...); err != nil {
		return err
	}
	for _, last := range []bool{false, true} {
		for _, n := range v.GetNodes() {
			if n.GetSelf() != last || !isMember(n) || !slices.Contains(nodes, n.GetName()) {
				continue
			}
			if err := x.native("node stop", flags, n.GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

// nodesOrSelf are the operands, or else the node that answers.
func (x *compatCall) nodesOrSelf(v *compatView) []string {
	if len(x.operands) > 0 {
		return x.operands
	}
	return []string{v.self()}
}

// withView makes a form that changes something after a look at the cluster.
func withView(run func(*compatCall, *compatView) error) func(*compatCall) error {
	return func(x *compatCall) error {
		v, err := x.view()
		if err != nil {
			return err
		}
		return run(x, v)
	}
}
