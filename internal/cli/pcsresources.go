package cli

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// A crmTarget is what pcs and crm call a resource: a group, or a part of one.
type crmTarget struct {
	group *v1.GroupInfo
	// member is nil if the whole group is meant, also through its only resource.
	member *v1.ResourceInfo
	// resources of the group.
	resources []*v1.ResourceInfo
}

func (v *compatView) targets(ids []string) (all []crmTarget, _ error) {
	known := namesOf(v.GetGroups())
	for _, r := range v.resources {
		known = append(known, r.GetResource().GetName())
	}
	for _, id := range ids {
		t, i := crmTarget{group: byName(v.GetGroups(), id)}, slices.Index(known, id)
		if i < 0 {
			return nil, notThere("resource", id, known)
		}
		if t.group == nil {
			t.member = v.resources[i-len(v.GetGroups())]
			t.group = byName(v.GetGroups(), t.member.GetGroup())
		}
		if t.resources = v.resourcesOf(t.group.GetName()); len(t.resources) == 1 {
			t.member = nil
		}
		all = append(all, t)
	}
	return all, nil
}

// eachTarget makes a form whose operands are all targets.
func eachTarget(run func(x *compatCall, t crmTarget, node string) error) func(*compatCall) error {
	return withView(func(x *compatCall, v *compatView) error {
		all, err := v.targets(x.operands)
		for i := 0; err == nil && i < len(all); i++ {
			err = run(x, all[i], "")
		}
		return err
	})
}

// onTarget makes a form whose operands are a target and perhaps a node.
func onTarget(run func(x *compatCall, t crmTarget, node string) error) func(*compatCall) error {
	return withView(func(x *compatCall, v *compatView) error {
		all, err := v.targets(x.operands[:1])
		if err = cmp.Or(err, allThere("node", v.GetNodes(), x.operands[1:]...)); err != nil {
			return err
		}
		return run(x, all[0], x.operand(1))
	})
}

// crmOperation starts an operation, and with --wait awaits its end.
func (x *compatCall) crmOperation(command string, flags []string, operand string) error {
	if !x.has("--wait") {
		return x.begin(command, flags, operand)
	}
	return x.crmAwaited(command, flags, operand)
}

func (x *compatCall) crmAwaited(command string, flags []string, operand string) error {
	limit, err := x.seconds("--wait")
	if err != nil {
		return err
	}
	return x.native(command, append(flags, "--timeout="+limit.String()), operand)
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
func (t crmTarget) changeMembers(x *compatCall, command, only string) error {
	ordered := t.withParents()
	if command == "resource online" {
		slices.Reverse(ordered)
	}
	for _, node := range t.group.GetActiveOn() {
		for _, r := range ordered {
			if only != "" && node != only || r.GetOperations() != v1.Operations_OPERATIONS_ON_OFF && r != t.member {
				continue
			}
			if err := x.crmAwaited(command, []string{"--node=" + node}, r.GetResource().GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmStart(x *compatCall, t crmTarget, _ string) error {
	if t.member != nil && len(t.group.GetActiveOn()) > 0 {
		return t.changeMembers(x, "resource online", "")
	}
	return x.crmOperation("group online", nil, t.group.GetName())
}

func crmStop(x *compatCall, t crmTarget, _ string) error {
	if t.member != nil && len(t.withParents()) < len(t.resources) {
		return t.changeMembers(x, "resource offline", "")
	}
	return x.crmOperation("group offline", nil, t.group.GetName())
}

func crmRestart(x *compatCall, t crmTarget, only string) error {
	name, nodes := t.group.GetName(), t.group.GetActiveOn()
	if len(nodes) == 0 || only != "" && !slices.Contains(nodes, only) {
		return &failure{code: errcode.Conflict, message: name + " is not running " + onNodeOr(only, "anywhere"),
			next: "holdfast explain group " + name + " says why"}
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
			if err := x.crmAwaited(command, []string{"--node=" + node}, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmMove(x *compatCall, t crmTarget, node string) error {
	return x.crmOperation("group switch", []string{"--to=" + node}, t.group.GetName())
}

// crmBanned is the reason of a ban, by which clear tells it from a node that was disabled otherwise.
const crmBanned = "banned"

func crmBan(x *compatCall, t crmTarget, node string) error {
	name := t.group.GetName()
	if node = cmp.Or(node, either(several(t.group), "", t.group.GetNode())); node == "" {
		return usage("%s does not run on exactly one node: name the node", name)
	}
	there := []string{"--node=" + node}
	if hold(t.group.GetHolds(), v1.HoldKind_HOLD_KIND_DISABLED, node) == nil {
		if err := x.native("group disable --reason="+crmBanned, there, name); err != nil {
			return err
		}
	}
	switch {
	case !slices.Contains(t.group.GetActiveOn(), node):
		return nil
	case several(t.group):
		return x.crmOperation("group offline", there, name)
	}
	return x.crmOperation("group switch", nil, name)
}

func crmUnban(x *compatCall, t crmTarget, node string) error {
	for _, h := range t.group.GetHolds() {
		if h.GetKind() == v1.HoldKind_HOLD_KIND_DISABLED && h.GetReason() == crmBanned &&
			(node == "" || node == h.GetNode()) {
			if err := x.native("group enable", []string{"--node=" + h.GetNode()}, t.group.GetName()); err != nil {
				return err
			}
		}
	}
	return nil
}

func crmManage(command string) func(*compatCall, crmTarget, string) error {
	return func(x *compatCall, t crmTarget, _ string) error {
		if t.member != nil {
			return usage("only a whole group is managed or not: name %s", t.group.GetName()).then(
				"holdfast group freeze --help says more")
		}
		return x.native(command, nil, t.group.GetName())
	}
}

// crmScope reads "[ID] [node=NODE]" of pcs and "[ID] [NODE]" of crm. Without an ID, all groups are meant.
func crmScope(x *compatCall, v *compatView) (all []crmTarget, node string, err error) {
	ids, nodes := namesOf(v.GetGroups()), []string{}
	for i, operand := range x.operands {
		if name, isNode := strings.CutPrefix(operand, "node="); isNode || i > 0 {
			nodes = append(nodes, name)
		} else {
			ids = []string{operand}
		}
	}
	if len(nodes) > 1 {
		return nil, "", usage("name the resource first, and then one node")
	}
	all, err = v.targets(ids)
	return all, at(nodes, 0), cmp.Or(err, allThere("node", v.GetNodes(), nodes...))
}

// crmCleanup clears whole groups, since the fault of a member bars its group from the node.
func crmCleanup(x *compatCall, v *compatView) error {
	all, node, err := crmScope(x, v)
	for _, t := range all {
		systems := byName(v.cfg.GetGroups(), t.group.GetName()).GetSystemList()
		if err == nil && (node == "" || slices.Contains(systems, node)) {
			err = x.native("group clear", []string{"--node=" + node}, t.group.GetName())
		}
	}
	return err
}

func crmRefresh(x *compatCall, v *compatView) error {
	if err := crmCleanup(x, v); err != nil {
		return err
	}
	all, node, err := crmScope(x, v)
	for _, t := range all {
		for _, r := range t.resources {
			for _, on := range r.GetNodes() {
				meant := (t.member == nil || t.member == r) && (node == "" || node == on.GetNode())
				if err == nil && meant && isMember(byName(v.GetNodes(), on.GetNode())) {
					err = x.native("resource probe", []string{"--node=" + on.GetNode()}, r.GetResource().GetName())
				}
			}
		}
	}
	return err
}
