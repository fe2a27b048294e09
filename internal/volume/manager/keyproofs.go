package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keypb"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// This file spreads the cluster's keys, and has the nodes prove that they can unlock a volume: V24.

const (
	// offerEvery is how often nodes get the cluster's keys without a reason, as after the loss of their file.
	offerEvery = time.Minute
	// offerAgain is the pause after a node has not answered. It may run no volume manager at all.
	offerAgain = 2 * time.Second
)

// keepOfferingKeys to the other nodes, so that each has them before it needs them.
func (m *Manager) keepOfferingKeys() {
	for m.life.Err() == nil {
		news := func() [2]uint64 { return [2]uint64{m.cluster.memberships, m.keys.News} }
		seen, pause := news(), offerEvery
		all, err := m.keys.ClusterKeys()
		if m.warnOnce(err, "the cluster's keys can't be read") == nil && len(all) > 0 {
			for _, a := range m.offerKeys(m.life, nil) {
				if a.err != nil && !calls.UnknownThere(a.err) {
					pause = offerAgain
				}
			}
		}
		m.Sleep(m.life, calls.RetryCalm)
		m.Within(m.life, pause, func() bool { return news() != seen })
	}
}

// Offer is another node's call.
func (s keyService) Offer(ctx context.Context, q *keypb.OfferRequest) (*keypb.OfferResponse, error) {
	if !calls.RequestOf(ctx).Peer {
		return nil, invalid("only another node offers keys")
	}
	offered, err := keywrap.ParseClusterKeys(q.ClusterKeys)
	if err == nil && len(offered) > 0 {
		err = s.keys.AddClusterKeys(offered...)
	}
	if err != nil && len(q.Trials) == 0 { // a trial fails by itself, if it needs them
		return nil, refused("%v", err)
	}
	return &keypb.OfferResponse{Obstacles: s.keys.Try(ctx, q.Trials)}, nil
}

// A keyAnswer has the outcomes of a node's trials.
type keyAnswer struct {
	node      string
	obstacles []string
	err       error
}

// obstacle of one trial; "": it has worked.
func (a keyAnswer) obstacle(trial int) string {
	switch {
	case calls.UnknownThere(a.err):
		return "it runs a release without encryption"
	case a.err != nil:
		return "its volume manager does not answer"
	case trial >= len(a.obstacles):
		return "it has not tried"
	}
	return a.obstacles[trial]
}

// ownName is this node's, or outside of a cluster the host's.
func (m *Manager) ownName() string { return cmp.Or(m.cluster.Node(), m.Host.Name) }

// offerKeys to the other nodes of the view, and have them make some trials.
func (m *Manager) offerKeys(ctx context.Context, trials []*recordpb.Encryption) (answers []keyAnswer) {
	own, _ := m.keys.ClusterKeys() // this node's own trial reports that
	q := &keypb.OfferRequest{ClusterKeys: own.Format(), Trials: trials}
	limit := calls.DefaultTimeout
	if len(trials) > 0 {
		limit += unlocking.CommandTimeout
	}
	members := m.cluster.view.GetMembers()
	fiber.Each(m.Scheduler, members, len(members)+1, func(node *v1.ClusterMember) {
		if node.Node == m.cluster.Node() {
			return
		}
		r, err := m.cluster.Forward(ctx, node, q, limit)
		answer, _ := r.(*keypb.OfferResponse)
		answers = append(answers, keyAnswer{node.Node, answer.GetObstacles(), err})
	})
	return answers
}

// tryEverywhere has this node and all others make some trials. It also answers for the nodes that a group has disks
// on, and that are away.
func (m *Manager) tryEverywhere(ctx context.Context, hosts []string, trials []*recordpb.Encryption) []keyAnswer {
	var own, others []keyAnswer
	fiber.Each(m.Scheduler, []bool{true, false}, 2, func(here bool) {
		if here {
			own = []keyAnswer{{node: m.ownName(), obstacles: m.keys.Try(ctx, trials)}}
		} else {
			others = m.offerKeys(ctx, trials)
		}
	})
	answers := append(own, others...)
	for _, node := range hosts {
		if !slices.ContainsFunc(answers, func(a keyAnswer) bool { return a.node == node }) {
			answers = append(answers, keyAnswer{node: node, err: errAway})
		}
	}
	slices.SortFunc(answers, func(a, b keyAnswer) int { return strings.Compare(a.node, b.node) })
	return answers
}

var errAway = errors.New("the node is away")

// diskHosts are the nodes on which a shared group has disks.
func diskHosts(c *recordpb.Group, shared bool) (nodes []string) {
	for _, d := range c.Disks {
		if node := layout.HostOf(d); shared && node != "" && !d.Removed && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// A keyWrapping gives a key new ways to unlock it.
type keyWrapping struct {
	key  *keywrap.Key
	ways []string
	// dryRun stores no cluster key, and so tries only the commands.
	dryRun bool
	// former ways of the volume, or nil. Each node that could use those must be able to use the new ones.
	former *recordpb.Volume
	force  bool
}

// wrapKey returns wrappings that have worked on this node and on those that need them. The notes name other nodes.
func (g *group) wrapKey(ctx context.Context, w keyWrapping) (all []*recordpb.Wrapping, notes []string, _ error) {
	m, ways := g.m, slices.Clone(w.ways)
	if w.dryRun {
		if _, err := m.keys.ClusterKeys(); err != nil && slices.Contains(ways, terms.WayCluster) {
			return nil, nil, refused("node %s: %v", m.ownName(), err)
		}
		ways = slices.DeleteFunc(ways, func(way string) bool { return way == terms.WayCluster })
	}
	all, err := m.keys.Wrap(ctx, w.key, ways)
	if err != nil {
		return nil, nil, refused("node %s: %v", m.ownName(), err)
	}
	var trials []*recordpb.Encryption
	for _, one := range all {
		trials = append(trials, &recordpb.Encryption{KeyCheck: w.key.Check(), Wrappings: []*recordpb.Wrapping{one}})
	}
	if w.former != nil {
		trials = append(trials, w.former.Encryption)
	}
	hosts := diskHosts(g.Config(), g.Shared())
	var refusals []string
	for _, a := range m.tryEverywhere(ctx, hosts, trials) {
		obstacle := a.firstObstacle(len(all))
		if obstacle == "" {
			continue
		}
		text := fmt.Sprintf("node %s can't unlock it: %s", a.node, obstacle)
		needsKey := slices.Contains(hosts, a.node) && (w.former != nil || a.err != errAway)
		if w.former != nil {
			needsKey = needsKey || a.obstacle(len(all)) == "" || records.UserOf(w.former, a.node) != nil
		}
		if a.node == m.ownName() || needsKey && !w.force {
			refusals = append(refusals, text)
		} else {
			notes = append(notes, text)
		}
	}
	if len(refusals) > 0 {
		return nil, nil, refused("nothing was changed, because %s", strings.Join(refusals, "; "))
	}
	return all, notes, nil
}

// checkUnlocksAt refuses a next master that lacks the key of a volume whose block device or export would go with it.
func (g *group) checkUnlocksAt(ctx context.Context, node string) error {
	var names []string
	var trials []*recordpb.Encryption
	for _, v := range g.Config().Volumes {
		if v.Encryption != nil && !v.Stopped && (v.Attached || len(v.Listeners) > 0) {
			names, trials = append(names, v.Name), append(trials, v.Encryption)
		}
	}
	if len(trials) == 0 {
		return nil
	}
	for _, a := range g.m.offerKeys(ctx, trials) {
		for i, name := range names {
			if obstacle := a.obstacle(i); a.node == node && obstacle != "" {
				return refused("node %s can't unlock volume %s/%s: %s; repair that, or detach and unexport the volume",
					node, g.Config().Name, name, obstacle)
			}
		}
	}
	return nil
}

// firstObstacle among so many trials.
func (a keyAnswer) firstObstacle(trials int) string {
	if a.err != nil {
		return a.obstacle(0)
	}
	for i := range trials {
		if obstacle := a.obstacle(i); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

// OpenKey implements [core.Keys].
func (g *group) OpenKey(ctx context.Context, v *recordpb.Volume) (*keywrap.Key, error) {
	return g.m.awaitKey(ctx, g.Config(), v)
}

// WrapKey implements [core.Keys].
func (g *group) WrapKey(ctx context.Context, key *keywrap.Key, ways []string) ([]*recordpb.Wrapping, error) {
	if err := g.checkWays(ways); err != nil {
		return nil, err
	}
	w := keyWrapping{key: key, ways: ways, dryRun: key == nil}
	if w.dryRun {
		w.key = g.m.keys.NewKey()
	}
	all, _, err := g.wrapKey(ctx, w)
	return all, err
}

func (g *group) checkWays(ways []string) error {
	if g.m.keys == nil {
		return errNoKeyStore
	}
	if err := unlocking.CheckWays(ways); err != nil {
		return invalid("%v", err)
	}
	return records.NeedLevel(g.Config(), terms.EncryptionLevel, "encryption")
}
