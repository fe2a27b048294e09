package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// Test plans a switch of a group to another node, and back. node may be empty.
func Test(ctx context.Context, cluster Cluster, g *v1.Group, node string) (*Plan, error) {
	name := g.GetName()
	p := newPlan(cluster, "test", name)
	p.run.Command = shellwords.Join("holdfast", "service", "test", name)
	if node != "" {
		p.run.Command += " --to " + printable.Line(shellwords.Quote(node))
	}
	p.afterFailure = "holdfast status shows where " + name + " is now"
	info, err := p.show(ctx, name)
	if err != nil {
		return nil, err
	}
	home, away := info.GetNode(), p.target(ctx, g, info, node)
	switch {
	case g.GetParallel() || g.GetHybrid():
		p.fail("", "group %s runs on several nodes at once, so it does not switch", name)
	case info.GetState() != online:
		p.fail("", "%s is not online; holdfast explain group %[1]s says why", name)
	case info.GetFrozen():
		p.fail("", "%s is frozen: run holdfast group unfreeze %[1]s", name)
	case away == "":
		p.fail("", "no other node could take %s now; holdfast explain group %[1]s says why", name)
	case away == home:
		p.fail("", "%s runs on %s: name another node", name, home)
	case !slices.Contains(g.GetSystemList(), away):
		p.fail("", "%s may not run on %q: its nodes are %s", name, away, strings.Join(g.GetSystemList(), ", "))
	case !cluster.Running(ctx, away):
		p.fail(away, "it is not in the cluster now: start it")
	default:
		p.pass("%s runs on %s", name, home)
		p.warn("", "its clients are interrupted twice")
		if info.GetBrief() != "" {
			p.warn("", "it is not healthy, so a failover may fail where a switch works: %s", info.GetBrief())
		}
		p.addSwitches(g, home, away)
	}
	return p, nil
}

// target is the node that was asked for, or else the first other one that has no fault.
func (p *Plan) target(ctx context.Context, g *v1.Group, info *v1.GroupInfo, node string) string {
	for _, other := range g.GetSystemList() {
		if node == "" && other != info.GetNode() && p.cluster.Running(ctx, other) && !onNode(info, other).GetFaulted() {
			node = other
		}
	}
	return node
}

func (p *Plan) addSwitches(g *v1.Group, home, away string) {
	name := g.GetName()
	p.add(fmt.Sprintf("check that %s could run %s", away, name),
		func(ctx context.Context, _ func(*v1.WorkResponse)) error { return p.drill(ctx, g, away) },
		command(home, "holdfast", "group", "drill", name, "--node", away))
	visits := &visits{Plan: p, group: g}
	for _, way := range [][2]string{{home, away}, {away, home}} {
		p.add(fmt.Sprintf("switch %s to %s", name, way[1]), inTurn(p.move(name, way[0], way[1]), visits.at(way[1])),
			command(home, "holdfast", "group", "switch", name, "--to", way[1]))
		if hasType(g, "Leader") {
			p.add("wait until the copy on "+way[0]+" follows", p.awaitFollowers(g, way[:1]))
		}
	}
	if len(g.GetService().GetClientPorts()) > 0 { // last: a refusal must not leave it away from home
		p.add("confirm that clients got through to both nodes", visits.verdict)
	}
}

// move switches a group, and notes the pause.
func (p *Plan) move(group, from, to string) work {
	return func(ctx context.Context, _ func(*v1.WorkResponse)) error {
		begun, err := call(ctx, p.cluster.Switch, &v1.SwitchGroupRequest{Group: group, Node: to})
		if err != nil {
			return err
		}
		ordered := time.Now()
		if err := p.await(ctx, begun.GetOperation()); err != nil {
			return err
		}
		pause := time.Since(ordered).Round(pollEvery)
		info, err := p.show(ctx, group)
		if err != nil {
			return err
		}
		if info.GetState() != online || info.GetNode() != to {
			return fmt.Errorf("%s is not online there", group)
		}
		p.run.Pauses = append(p.run.Pauses, &v1.ServicePause{From: from, To: to, Pause: durationpb.New(pause)})
		p.run.Message = fmt.Sprintf("%s has run on %s, and is back on %s. It paused for %.2f s and %.2f s", group, from,
			to, p.run.Pauses[0].GetPause().AsDuration().Seconds(), pause.Seconds())
		return nil
	}
}
