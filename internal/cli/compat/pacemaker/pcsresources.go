package pacemaker

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A crmTarget is what pcs and crm call a resource: a group, or a part of one.
type crmTarget struct {
	group *v1.GroupInfo
	// member is nil if the whole group is meant, also through its only resource.
	member *v1.ResourceInfo
	// resources of the group.
	resources []*v1.ResourceInfo
}

func targets(v *tool.View, ids []string) (all []crmTarget, _ error) {
	known := kit.NamesOf(v.GetGroups())
	for _, r := range v.Resources {
		known = append(known, r.GetResource().GetName())
	}
	for _, id := range ids {
		t, i := crmTarget{group: kit.ByName(v.GetGroups(), id)}, slices.Index(known, id)
		if i < 0 {
			return nil, kit.NotThere("resource", id, known)
		}
		if t.group == nil {
			t.member = v.Resources[i-len(v.GetGroups())]
			t.group = kit.ByName(v.GetGroups(), t.member.GetGroup())
		}
		if t.resources = v.ResourcesOf(t.group.GetName()); len(t.resources) == 1 {
			t.member = nil
		}
		all = append(all, t)
	}
	return all, nil
}

// eachTarget makes a form whose operands are all targets.
func eachTarget(run func(x *tool.Call, t crmTarget, node string) error) func(*tool.Call) error {
	return tool.WithView(func(x *tool.Call, v *tool.View) error {
		all, err := targets(v, x.Operands)
		for i := 0; err == nil && i < len(all); i++ {
			err = run(x, all[i], "")
		}
		return err
	})
}

// onTarget makes a form whose operands are a target and perhaps a node.
func onTarget(run func(x *tool.Call, t crmTarget, node string) error) func(*tool.Call) error {
	return tool.WithView(func(x *tool.Call, v *tool.View) error {
		all, err := targets(v, x.Operands[:1])
		if err = cmp.Or(err, tool.AllThere("node", v.GetNodes(), x.Operands[1:]...)); err != nil {
			return err
		}
		return run(x, all[0], x.Operand(1))
	})
}

// crmOperation starts an operation, and with --wait awaits its end.
func crmOperation(x *tool.Call, command string, flags []string, operand string) error {
	if !x.Has("--wait") {
		return x.Begin(command, flags, operand)
	}
	return crmAwaited(x, command, flags, operand)
}

func crmAwaited(x *tool.Call, command string, flags []string, operand string) error {
	limit, err := x.Seconds("--wait")
	if err != nil {
		return err
	}
	return x.Native(command, append(flags, "--timeout="+limit.String()), operand)
}

// withParents is the member and all that require it, in the order in which they stop.
func (t crmTarget) withParents() (ordered []*v1.ResourceInfo) {
	var visit func(*v1.ResourceInfo)
	visit = func(r *v1.ResourceInfo) {
		if slices.Contains(ordered, r) {
			return
		}
		for _, parent := range t.resources {
			if slices.Contains(parent.GetResource().GetRequires(), r.GetResource().GetName()) {
				visit(parent)
			}
		}
		ordered = append(ordered, r)
	}
	visit(t.member)
	return ordered
}

// changeMembers stops or starts a member together with what requires it, as Pacemaker does in a group.
func (t crmTarget) changeMembers(x *tool.Call, command, only string) error {
	ordered := t.withParents()
	if command == "resource online" {
		slices.Reverse(ordered)
	}
	for _, node := range t.group.GetActiveOn() {
		for _, r := range ordered {
			if only != "" && node != only || r.GetOperations() != v1.Operations_OPERATIONS_ON_OFF && r != t.member {
				continue
			}
			if err := crmAwaited(x, command, []string{"--node=" + node}, r.GetResource().GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmStart(x *tool.Call, t crmTarget, _ string) error {
	if t.member != nil && len(t.group.GetActiveOn()) > 0 {
		return t.changeMembers(x, "resource online", "")
	}
	return crmOperation(x, "group online", nil, t.group.GetName())
}

func crmStop(x *tool.Call, t crmTarget, _ string) error {
	if t.member != nil && len(t.withParents()) < len(t.resources) {
		return t.changeMembers(x, "resource offline", "")
	}
	return crmOperation(x, "group offline", nil, t.group.GetName())
}

func crmRestart(x *tool.Call, t crmTarget, only string) error {
	name, nodes := t.group.GetName(), t.group.GetActiveOn()
	if len(nodes) == 0 || only != "" && !slices.Contains(nodes, only) {
		return &kit.Failure{Code: errcode.Conflict, Message: name + " is not running " + kit.OnNodeOr(only, "anywhere"),
			Next: "holdfast explain group " + name + " says why"}
	}
	if t.member != nil {
		if err := t.changeMembers(x, "resource offline", only); err != nil {
			return err
		}
		return t.changeMembers(x, "resource online", only)
	}
	for _, node := range nodes {
		for _, command := range []string{"group offline", "group online"} {
			if only != "" && node != only {
				continue
			}
			if err := crmAwaited(x, command, []string{"--node=" + node}, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmMove(x *tool.Call, t crmTarget, node string) error {
	return crmOperation(x, "group switch", []string{"--to=" + node}, t.group.GetName())
}

// crmBanned is the reason of a ban, by which clear tells it from a node that was disabled otherwise.
const crmBanned = "banned"

func crmBan(x *tool.Call, t crmTarget, node string) error {
	name := t.group.GetName()
	if node = cmp.Or(node, kit.Either(kit.Several(t.group), "", t.group.GetNode())); node == "" {
		return kit.Usage("%s does not run on exactly one node: name the node", name)
	}
	there := []string{"--node=" + node}
	if tool.Hold(t.group.GetHolds(), v1.HoldKind_HOLD_KIND_DISABLED, node) == nil {
		if err := x.Native("group disable --reason="+crmBanned, there, name); err != nil {
			return err
		}
	}
	switch {
	case !slices.Contains(t.group.GetActiveOn(), node):
		return nil
	case kit.Several(t.group):
		return crmOperation(x, "group offline", there, name)
	}
	return crmOperation(x, "group switch", nil, name)
}

func crmUnban(x *tool.Call, t crmTarget, node string) error {
	for _, h := range t.group.GetHolds() {
		if h.GetKind() == v1.HoldKind_HOLD_KIND_DISABLED && h.GetReason() == crmBanned &&
			(node == "" || node == h.GetNode()) {
			if err := x.Native("group enable", []string{"--node=" + h.GetNode()}, t.group.GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmManage(command string) func(*tool.Call, crmTarget, string) error {
	return func(x *tool.Call, t crmTarget, _ string) error {
		if t.member != nil {
			return kit.Usage("only a whole group is managed or not: name %s", t.group.GetName()).Then(
				"holdfast group freeze --help says more")
		}
		return x.Native(command, nil, t.group.GetName())
	}
}

// crmScope reads "[ID] [node=NODE]" of pcs and "[ID] [NODE]" of crm. Without an ID, all groups are meant.
func crmScope(x *tool.Call, v *tool.View) (all []crmTarget, node string, err error) {
	ids, nodes := kit.NamesOf(v.GetGroups()), []string{}
	for i, operand := range x.Operands {
		if name, isNode := strings.CutPrefix(operand, "node="); isNode || i > 0 {
			nodes = append(nodes, name)
		} else {
			ids = []string{operand}
		}
	}
	if len(nodes) > 1 {
		return nil, "", kit.Usage("name the resource first, and then one node")
	}
	all, err = targets(v, ids)
	return all, kit.ArgAt(nodes, 0), cmp.Or(err, tool.AllThere("node", v.GetNodes(), nodes...))
}

// crmCleanup clears whole groups, since the fault of a member bars its group from the node.
func crmCleanup(x *tool.Call, v *tool.View) error {
	all, node, err := crmScope(x, v)
	for _, t := range all {
		systems := kit.ByName(v.Cfg.GetGroups(), t.group.GetName()).GetSystemList()
		if err == nil && (node == "" || slices.Contains(systems, node)) {
			err = x.Native("group clear", []string{"--node=" + node}, t.group.GetName())
		}
	}
	return err
}

func crmRefresh(x *tool.Call, v *tool.View) error {
	if err := crmCleanup(x, v); err != nil {
		return err
	}
	all, node, err := crmScope(x, v)
	for _, t := range all {
		for _, r := range t.resources {
			for _, on := range r.GetNodes() {
				meant := (t.member == nil || t.member == r) && (node == "" || node == on.GetNode())
				if err == nil && meant && kit.IsMember(kit.ByName(v.GetNodes(), on.GetNode())) {
					err = x.Native("resource probe", []string{"--node=" + on.GetNode()}, r.GetResource().GetName())
				}
			}
		}
	}
	return err
}
