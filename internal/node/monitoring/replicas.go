package monitoring

import (
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

var linkStates = []string{"replicating", "resynchronising", "disconnected", "paused", "stopped", "stale", "conflict"}

func replicaName(r *v1.ReplicaInfo) string { return r.GetGroup() + "/" + r.GetName() }

// flows says whether writes travel between a member and another.
func flows(r *v1.ReplicaInfo, m *v1.ReplicaMember) bool {
	if r.GetBunkerOf() != "" && r.GetBunkerOf() != r.GetPrimary() {
		return false
	}
	return r.GetRole() == "primary" || m.GetSite() == r.GetPrimary()
}

func wantsSynchronous(m *v1.ReplicaMember) bool {
	mode := m.GetSettings().GetSynchronous()
	return mode != "" && mode != "off"
}

func (s *survey) replicaMetrics(all samples) {
	for _, r := range s.replicas {
		one := all.of(replicaName(r))
		one.flag("replica_primary", r.GetRole() == "primary")
		one.flag("replica_failed", r.GetState() == "failed")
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
			if flows(r, m) {
				one.of(m.GetSite()).replicaLink(m)
			}
		}
		for _, m := range r.GetBunkers() {
			if r.GetRole() == "primary" && m.GetBunkerOf() == r.GetSite() {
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
	s.flag("replica_link_synchronous_wanted", wantsSynchronous(m))
	s.flag("replica_link_differs", m.GetVerification().GetState() == "different")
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

func (s *survey) checkReplicas(e *examination) {
	for _, r := range s.replicas {
		name := replicaName(r)
		next := "holdfast explain replica " + name
		switch {
		case r.GetState() == "failed":
			e.found(Failed, "holdfast replica status "+name, "replica %s: %s", name, r.GetSummary())
		case r.GetBunkerOf() != "":
			for _, condition := range r.GetConditions() {
				e.found(Warning, "holdfast replica status "+name, "bunker of replica %s: %s", name, condition)
			}
			continue
		case r.GetReplay() != nil, r.GetBunkerObstacle() != "":
			e.found(Warning, "holdfast replica status "+name, "replica %s: %s", name, r.GetSummary())
		case !r.GetUsable() && len(r.GetFitness().GetReasons()) > 0 && r.GetState() == "degraded":
			e.found(Warning, next, "the copy of replica %s at this site is not usable: %s", name,
				strings.Join(r.GetFitness().GetReasons(), "; "))
		case r.GetThrottle() != "":
			e.found(Warning, next, "replica %s: %s", name, r.GetThrottle())
		case len(r.GetMembers()) == 0:
			e.found(Warning, "holdfast replica add "+name+" --to SITE", "replica %s has no Secondary", name)
		}
		if why := r.GetNoSpareLog(); why != "" {
			e.found(Warning, "holdfast replica status "+name,
				"replica %s can't replace a log that fails: %s", name, why)
		}
		for _, v := range r.GetVolumes() {
			switch {
			case v.GetTorn():
				e.found(Failed, "holdfast replica status "+name,
					"replica %s: volume %s may be a mix of older and newer blocks", name, v.GetName())
			case v.GetLacking() > 0:
				e.found(Failed, "holdfast replica status "+name,
					"replica %s: a forced takeover has left volume %s incomplete", name, v.GetName())
			}
		}
		for _, m := range r.GetMembers() {
			switch {
			case m.GetState() == "conflict":
				e.found(Failed, next, "replica %s, site %s: %s", name, m.GetSite(), m.GetSummary())
			case m.GetVerification().GetState() == "different":
				e.found(Failed, "holdfast replica verify "+name+" --site "+m.GetSite(),
					"the copy of %s at %s differed when it was last compared", name, m.GetSite())
			case !flows(r, m):
			case m.GetState() != "replicating" || !m.GetUsable():
				e.found(Warning, next, "replica %s, site %s: %s", name, m.GetSite(), m.GetSummary())
			case m.GetWhyNotCovered() != "":
				e.found(Warning, next, "bunker %s does not cover site %s in replica %s: %s", m.GetReliesOn(),
					m.GetSite(), name, m.GetWhyNotCovered())
			case wantsSynchronous(m) && !m.GetSynchronous():
				e.found(Warning, next, "replica %s is not synchronous with %s: %s", name, m.GetSite(),
					m.GetWhyNotSynchronous())
			}
		}
	}
}
