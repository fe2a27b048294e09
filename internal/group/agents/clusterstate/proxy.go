package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var proxyKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Proxy", Operations: v1.Operations_OPERATIONS_NONE, Bundled: true,
		Description: "Has the state of a resource of another group, so that a network card, say, is monitored once " +
			"for all groups that need it. A change is noticed at once.",
		Attributes: []*v1.Attribute{
			{Name: "TargetGroup", Kind: attr.Text, Required: true, Description: "Group of the resource."},
			{Name: "TargetResName", Kind: attr.Text, Required: true, Description: "Name of the resource."},
			{Name: "TargetSysName", Kind: attr.Text,
				Description: "Node on which its state counts; the node of the proxy if not given."},
		},
		Limits: &v1.Limits{MonitorInterval: attr.Seconds(60), OfflineMonitorInterval: attr.Seconds(60),
			MonitorTimeout: attr.Seconds(30)},
	},
	Notes: "The proxy follows the target's recorded state: faulted counts as offline, and unknown as unknown. " +
		"The target cannot be in the proxy's own group on the same node.",
	Run: runProxy,
}

// proxies are the resources that have the state of another one.
type proxies struct {
	tell func(host.Key, string)

	mu    sync.Mutex
	seen  map[host.Target]v1.ResourceState
	heard map[host.Key]host.Target
	of    map[host.Target]map[host.Key]bool
}

// proxyLists has those of each host.
var proxyLists = host.State[*proxies]{
	New:    func(h *host.Host) *proxies { return newProxies(h.Notice) },
	Forget: (*proxies).forget,
}

func newProxies(tell func(host.Key, string)) *proxies {
	return &proxies{tell: tell, seen: map[host.Target]v1.ResourceState{}, heard: map[host.Key]host.Target{},
		of: map[host.Target]map[host.Key]bool{}}
}

func (p *proxies) set(k host.Key, t host.Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.heard[k] == t {
		return
	}
	p.drop(k)
	p.heard[k] = t
	if p.of[t] == nil {
		p.of[t] = map[host.Key]bool{}
	}
	p.of[t][k] = true
}

func (p *proxies) forget(k host.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drop(k)
}

func (p *proxies) drop(k host.Key) {
	t, ok := p.heard[k]
	if !ok {
		return
	}
	delete(p.heard, k)
	if delete(p.of[t], k); len(p.of[t]) == 0 {
		delete(p.of, t)
		delete(p.seen, t)
	}
}

// StatesChanged tells the host that states which the cluster has recorded have changed. It calls look, before it
// returns, for what proxies look at; Options.Look is not called.
func StatesChanged(h *host.Host, look func(host.Target) v1.ResourceState) {
	var told []host.Key
	p := proxyLists.Of(h)
	p.mu.Lock()
	for t, keys := range p.of {
		if now := look(t); now != p.seen[t] {
			p.seen[t] = now
			for k := range keys {
				told = append(told, k)
			}
		}
	}
	p.mu.Unlock()
	for _, k := range told {
		p.tell(k, "")
	}
}

func runProxy(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	k := host.KeyOf(c)
	t := host.Target{Group: c.Attributes["TargetGroup"], Resource: c.Attributes["TargetResName"],
		Node: c.Attributes["TargetSysName"]}
	if t.Node == "" {
		t.Node = h.Node
	}
	if c.Entry != agent.Monitor {
		return agent.Result{}
	}
	switch {
	case h.Look == nil:
		return host.Failed(errors.New("the states of other resources are not available here"))
	case t.Group == c.Group && t.Node == h.Node:
		return host.Failed(fmt.Errorf("%s is in the same group: require it instead", t.Resource))
	}
	if c.Watch {
		proxyLists.Of(h).set(k, t)
	} else {
		proxyLists.Of(h).forget(k)
	}
	state, err := h.Look(ctx, t)
	where := fmt.Sprintf("%s of %s on %s", t.Resource, t.Group, t.Node)
	switch {
	case err != nil:
		return host.Failed(fmt.Errorf("%s: %w", where, err))
	case state == v1.ResourceState_RESOURCE_STATE_ONLINE:
		return host.Found(true, c.Watch, "")
	case state == v1.ResourceState_RESOURCE_STATE_OFFLINE:
		return host.Found(false, c.Watch, where+" is offline")
	case state == v1.ResourceState_RESOURCE_STATE_FAULTED:
		return host.Found(false, c.Watch, where+" has failed")
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: where + " is unknown",
		Watched: c.Watch}
}
