package model

import (
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
)

// unset is what unset attributes stand for.
type unset struct {
	Cluster *v1.Cluster
	Node    *v1.Node
	Group   *v1.Group
	kind    *v1.ResourceType
	res     *v1.Resource
}

func readUnset() *unset {
	u := &unset{&v1.Cluster{}, &v1.Node{}, &v1.Group{}, &v1.ResourceType{}, &v1.Resource{}}
	schema.SetDefaults(u.Cluster)
	schema.SetDefaults(u.Node)
	schema.SetDefaults(u.Group)
	schema.SetDefaults(u.kind)
	schema.SetDefaults(u.res)
	return u
}

// Attributes of a group that the planner goes by, unset ones filled in. Spans
// are in milliseconds, as the cluster's clock is.
type Attributes struct {
	AutoFailOver, AutoRestart, OnlineRetryLimit, AutoClearLimit uint32
	autoStart, IfPartial, propagates, Evacuate, ManualOps       bool
	StartPolicy                                                 v1.AutoStartPolicy
	Policy                                                      v1.FailOverPolicy
	FailsBack, LeftRunning, PulledUp, PulledDown                bool
	RetryIntervalMs, ClearIntervalMs                            int64
}

func (u *unset) attributes(g *v1.Group) Attributes {
	d := u.Group
	external := word(g.GetExternalStateChange(), d.GetExternalStateChange())
	return Attributes{
		AutoFailOver:     Value(g.AutoFailOver, d.AutoFailOver),
		AutoRestart:      Value(g.AutoRestart, d.AutoRestart),
		OnlineRetryLimit: Value(g.OnlineRetryLimit, d.OnlineRetryLimit),
		AutoClearLimit:   Value(g.AutoClearLimit, d.AutoClearLimit),
		autoStart:        Value(g.AutoStart, d.AutoStart),
		IfPartial:        Value(g.AutoStartIfPartial, d.AutoStartIfPartial),
		propagates:       Value(g.FaultPropagation, d.FaultPropagation),
		Evacuate:         Value(g.Evacuate, d.Evacuate),
		ManualOps:        Value(g.ManualOps, d.ManualOps),
		StartPolicy:      word(g.GetAutoStartPolicy(), d.GetAutoStartPolicy()),
		Policy:           word(g.GetFailOverPolicy(), d.GetFailOverPolicy()),
		FailsBack:        word(g.GetFailback(), d.GetFailback()) == v1.Failback_FAILBACK_AUTOMATIC,
		LeftRunning: word(g.GetSysDownPolicy(),
			d.GetSysDownPolicy()) == v1.SysDownPolicy_SYS_DOWN_POLICY_AUTO_DISABLE_NO_OFFLINE,
		PulledUp: external == v1.ExternalStateChange_EXTERNAL_STATE_CHANGE_ONLINE_GROUP ||
			external == v1.ExternalStateChange_EXTERNAL_STATE_CHANGE_BOTH,
		PulledDown: external == v1.ExternalStateChange_EXTERNAL_STATE_CHANGE_OFFLINE_GROUP ||
			external == v1.ExternalStateChange_EXTERNAL_STATE_CHANGE_BOTH,
		RetryIntervalMs: SpanMs(g.GetOnlineRetryInterval(), d.GetOnlineRetryInterval()),
		ClearIntervalMs: SpanMs(g.GetAutoClearInterval(), d.GetAutoClearInterval()),
	}
}

// Value of an attribute, or else its default. An attribute without a default is zero.
func Value[T any](own, unset *T) (v T) {
	switch {
	case own != nil:
		return *own
	case unset != nil:
		return *unset
	}
	return v
}

// word is an enumeration's value, or else its default.
func word[T ~int32](own, unset T) T {
	if own != 0 {
		return own
	}
	return unset
}

func SpanMs(own, unset *durationpb.Duration) int64 {
	if own != nil {
		return own.AsDuration().Milliseconds()
	}
	return unset.AsDuration().Milliseconds()
}

// ResidenceMs is how long a group stays where it came by itself before it goes home.
func (p *Pass) ResidenceMs() int64 {
	return SpanMs(p.State.GetCluster().GetMinimumResidence(), p.Unset.Cluster.GetMinimumResidence())
}
