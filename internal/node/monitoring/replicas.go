package monitoring

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

var linkStates = []string{"replicating", "resynchronising", "disconnected", "paused", "stopped", "stale", "conflict"}

func replicaName(r *v1.ReplicaInfo) string { return r.GetGroup() + "/" + r.GetName() }

func (s *survey) replicaMetrics(all samples) {
	for _, r := range s.replicas {
		one := all.of(replicaName(r))
		one.flag("replica_primary", r.GetRole() == states.RolePrimary)
		one.flag("replica_failed", r.GetState() == states.ReplicaFailed)
		if r.GetBunkerOf() == "" {
			one.flag("replica_usable", r.GetUsable())
		}
		one.flag("replica_throttled", r.GetThrottle() != "")
		one.flag("replica_frozen", r.GetFrozen() != "")
		one.add("replica_term", float64(r.GetTerm()))
		one.add("replica_log_size_bytes", float64(r.GetLogSize()))
		one.add("replica_log_used_bytes", float64(r.GetLogUsed()))
		one.add("replica_logged_bytes_total", float64(r.GetPosition()))
		one.add("replica_writes_total", float64(r.GetWrites()))
		one.add("replica_unapplied_bytes", float64(r.GetPosition()-r.GetApplied()))
		if r.GetLogFullIn() != nil {
			one.add("replica_log_full_in_seconds", r.GetLogFullIn().AsDuration().Seconds())
		}
		for _, m := range r.GetMembers() {
			if health.Flows(r, m) {
				one.of(m.GetSite()).replicaLink(m)
			}
		}
		for _, m := range r.GetBunkers() {
			if r.GetRole() == states.RolePrimary && m.GetBunkerOf() == r.GetSite() {
				one.of(m.GetSite()).replicaLink(m)
			}
		}
	}
}

func (s samples) replicaLink(m *v1.ReplicaMember) {
	for _, state := range linkStates {
		s.of(state).flag("replica_link_state", m.GetState() == state)
	}
	if m.GetBunkerOf() == "" {
		s.flag("replica_link_usable", m.GetUsable())
	}
	s.flag("replica_link_synchronous", m.GetSynchronous())
	s.flag("replica_link_synchronous_wanted", health.WantsSynchronous(m))
	s.flag("replica_link_differs", m.GetVerification().GetState() == states.VerifyDifferent)
	s.add("replica_link_behind_bytes", float64(m.GetBehindBytes()))
	s.add("replica_link_behind_seconds", m.GetBehind().AsDuration().Seconds())
	s.add("replica_link_resync_bytes", float64(m.GetResyncBytes()-m.GetResyncDone()))
	t := m.GetTraffic()
	s.add("replica_link_round_trip_seconds", t.GetRoundTrip().AsDuration().Seconds())
	s.add("replica_link_connects_total", float64(t.GetConnects()))
	s.of("sent").add("replica_link_data_bytes_total", float64(t.GetSent()))
	s.of("received").add("replica_link_data_bytes_total", float64(t.GetReceived()))
	s.of("sent").add("replica_link_wire_bytes_total", float64(t.GetSentWire()))
	s.of("received").add("replica_link_wire_bytes_total", float64(t.GetReceivedWire()))
}
