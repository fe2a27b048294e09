package arbiterd

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// revocationsMax bounds what one cluster stores: two entries for each name that a node has ever had.
const revocationsMax = 4096

func revocationsOf(r *arbiterpb.Revocations) identity.Revocations {
	return identity.Revocations{Generations: r.GetGenerations(), Newest: r.GetNewest()}
}

// revoke stores a cluster's news, and ends the connections that they refuse.
func (t *table) revoke(c *cluster, news *arbiterpb.Revocations) *arbiterpb.Refusal {
	t.admin.Lock()
	defer t.admin.Unlock()
	reg, why := t.registered(c.id)
	if why != nil {
		return why
	}
	before := revocationsOf(reg.GetRevocations())
	all := before.With(revocationsOf(news))
	if all.Equal(before) {
		return nil
	}
	if len(all.Generations)+len(all.Newest) > revocationsMax {
		return refuse(arbiterpb.Refusal_CODE_MALFORMED, "more than %d revocations: register the cluster again",
			revocationsMax)
	}
	reg.Revocations = &arbiterpb.Revocations{Generations: all.Generations, Newest: all.Newest}
	j, why := judgeOf(c.id, reg.GetAuthorities(), reg.GetRevocations())
	if why != nil {
		return why
	}
	if t.commit(func(tt *tables) error { return tt.putRegistration(c.id, reg) }) != nil {
		return unwritten()
	}
	c.mu.Lock()
	t.setGenerations(c, all.Generations)
	conns := slices.Collect(maps.Keys(c.conns))
	c.mu.Unlock()
	for _, k := range conns {
		if _, err := j.Keep(k.shown); err != nil {
			k.close()
		}
	}
	return nil
}

// passSecret changes with each revocation of a node, and so ends its passes for datagrams.
func passSecret(secret []byte, generations map[string]uint64, node string) []byte {
	if generation := generations[state.CertificateOf(node)]; generation > 0 {
		return binary.BigEndian.AppendUint64(slices.Clone(secret), generation)
	}
	return secret
}

// setGenerations forgets the keys of the passes that end. The cluster's lock is held.
func (t *table) setGenerations(c *cluster, generations map[string]uint64) {
	for node := range c.lookers {
		if holder := state.CertificateOf(node); generations[holder] != c.generations[holder] {
			delete(c.lookers, node)
			t.lookers.Add(-1)
		}
	}
	c.generations = generations
}
