package sites

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

// The arbiters of a ticket are the coordination points that all its sites have. As a voter, an arbiter is called
// INSTANCE:KEYS:UUID,UUID. It keeps a record for each such name, so with other sites it is another voter (T14).

// ToArbiters has the questions of one step, by voter.
type ToArbiters map[string]*arbiterpb.AskTickets

// InstanceOf the arbiter that a voter names.
func InstanceOf(voter string) string {
	instance, _, _ := strings.Cut(voter, ":")
	return instance
}

// to returns the question for a voter; nil: it is no arbiter.
func (all ToArbiters) to(s *statepb.State, voter ticket.Key) *arbiterpb.AskTickets {
	if q := all[string(voter)]; q != nil {
		return q
	}
	parts := strings.Split(string(voter), ":")
	if len(parts) != 3 {
		return nil
	}
	q := &arbiterpb.AskTickets{Keys: parts[1], Clusters: strings.Split(parts[2], ","), Voter: s.GetSites().GetVoter()}
	all[string(voter)] = q
	return q
}

// ownArbiters are instances, sorted.
func ownArbiters(s *statepb.State) (instances []string) {
	for _, point := range s.GetWitness().GetPoints() {
		if arbiter := point.GetArbiter(); arbiter != nil {
			instances = append(instances, arbiter.GetInstance())
		}
	}
	slices.Sort(instances)
	return instances
}

// arbitersFor the sites with these voters. An odd number of sites needs none (T1).
func arbitersFor(s *statepb.State, sites []string) (voters []string) {
	shared := ownArbiters(s)
	var clusters []string
	for _, voter := range sites {
		name, _ := state.SplitVoter(voter)
		if voter == s.GetSites().GetVoter() {
			clusters = append(clusters, s.GetCluster().GetUuid())
			continue
		}
		news := s.GetSites().GetPeers()[name].GetNews()
		clusters = append(clusters, news.GetCluster())
		shared = slices.DeleteFunc(shared, func(one string) bool { return !slices.Contains(news.GetArbiters(), one) })
	}
	if len(sites)%2 == 1 {
		return nil
	}
	if len(shared) == 2 {
		shared = shared[:1] // two would both have to answer
	}
	keys := sha256.Sum256([]byte(strings.Join(sites, " ")))
	for _, instance := range shared {
		voters = append(voters, fmt.Sprintf("%s:%x:%s", instance, keys[:8], strings.Join(clusters, ",")))
	}
	return voters
}

// arbiterContact is what the connector has heard of one.
type arbiterContact struct {
	heardUntil time.Duration
	// fault is the first since its last answer. Each new one would cost a commit.
	fault string
}

// arbiter gives one that is new to this leader time for its first answer.
func (c *Connector) arbiter(voter string) *arbiterContact {
	instance := InstanceOf(voter)
	if c.arbiters[instance] == nil {
		c.arbiters[instance] = &arbiterContact{heardUntil: c.now + Silence}
	}
	return c.arbiters[instance]
}

// silentArbiter says why too few of these arbiters answer; empty: enough do, or there are none.
func (c *Connector) silentArbiter(voters []string) (why string) {
	silent := 0
	for _, voter := range voters {
		if a := c.arbiter(voter); c.now >= a.heardUntil {
			silent++
			why = strings.TrimSuffix("the arbiter does not answer: "+a.fault, ": ")
		}
	}
	if 2*silent < len(voters) {
		return ""
	}
	return why
}
