package tool

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/linux/systemctl"
)

// joinLimit is how long a command that starts nodes waits for them.
const joinLimit = 2 * time.Minute

// UnitAPI is where the node of this machine's systemd unit answers. Tests have another one.
var UnitAPI = kit.DefaultAPI

// StartHere starts this machine's daemons, unless they answer already. At any other address is another node, such as
// one of a lab, which the unit would not start.
func (x *Call) StartHere() error {
	if _, err := x.Status(); !kit.HasCode(err, errcode.Unreachable) ||
		strings.TrimPrefix(x.Client.Address, "unix:") != UnitAPI {
		return err
	}
	return systemctl.Run(x.Ctx, "start", systemctl.Node)
}

// StartNodes starts this node, and waits until it and the named ones are members. Nodes have no login on each other,
// so the others must be started there.
func (x *Call) StartNodes(nodes []string, all bool) error {
	v, err := x.Status()
	host, _ := os.Hostname() // without a name, no operand means this machine
	short, _, _ := strings.Cut(host, ".")
	if err != nil && len(nodes) > 0 && !slices.Contains(nodes, host) && !slices.Contains(nodes, short) {
		return kit.Usage("this machine is %s, and starts only itself: run the command on %s, without a name", host,
			kit.Few(nodes, 5))
	}
	if err := x.StartHere(); err != nil {
		return err
	}
	told := false
	return x.Poll(joinLimit, "not all nodes have joined", func() (bool, error) {
		if v, err = x.Status(); err != nil {
			return false, err
		}
		if err := AllThere("node", v.GetNodes(), nodes...); err != nil {
			return false, err
		}
		var absent []string
		for _, n := range v.GetNodes() {
			if (all || slices.Contains(nodes, n.GetName())) && !(kit.IsMember(n) && kit.IsHeard(n)) {
				absent = append(absent, n.GetName())
			}
		}
		if !told && (len(absent) > 0 || !v.GetSource().GetQuorum()) {
			told = true
			fmt.Fprintln(x.Err, "waiting for the cluster; run systemctl start holdfast on each node that is down")
		}
		return len(absent) == 0 && v.GetSource().GetQuorum() && kit.IsMember(kit.ByName(v.GetNodes(), v.Self())), nil
	})
}

// StopNodes stops members in turn. The one that answers is last, and so the one to start first.
func (x *Call) StopNodes(v *View, nodes, flags []string) error {
	if err := AllThere("node", v.GetNodes(), nodes...); err != nil {
		return err
	}
	for _, last := range []bool{false, true} {
		for _, n := range v.GetNodes() {
			if n.GetSelf() != last || !kit.IsMember(n) || !slices.Contains(nodes, n.GetName()) {
				continue
			}
			if err := x.Native("node stop", flags, n.GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

// NodesOrSelf are the operands, or else the node that answers.
func (x *Call) NodesOrSelf(v *View) []string {
	if len(x.Operands) > 0 {
		return x.Operands
	}
	return []string{v.Self()}
}

// WithView makes a form that changes something after a look at the cluster.
func WithView(run func(*Call, *View) error) func(*Call) error {
	return func(x *Call) error {
		v, err := x.View()
		if err != nil {
			return err
		}
		return run(x, v)
	}
}
