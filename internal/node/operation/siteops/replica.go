package siteops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// ReplicaTakeover is holdfast replica takeover and elect.
var ReplicaTakeover = operation.Define("replica-takeover", planReplicaTakeover).OnItsNode()

// clusterPatience is short, because a replica needs no cluster, and its takeover must work without one.
const clusterPatience = 3 * time.Second

func planReplicaTakeover(ctx context.Context, e *operation.Env, q *v1.TakeoverReplicaRequest) (*operation.Plan, error) {
	const stepTake = "take"
	name := path.Join(q.Group, q.Replica)
	p := &operation.Plan{Title: "take replica " + name + " over"}
	r, err := showReplica(ctx, e, name)
	if err != nil {
		return nil, err
	}
	standing := fmt.Sprint(r.GetRole(), r.GetTerm(), r.GetProvisional())
	hasChanged := e.Remember("standing", standing) != standing
	if e.Begun(stepTake) && hasChanged && r.GetRole() == states.RolePrimary {
		e.Conclude(&v1.TakeoverReplicaResponse{Replica: r}, "this site is the Primary of %s", name)
		return p, nil
	}
	if q.Conflict == "" {
		if err := requireTicket(ctx, e, p, name, q.Force); err != nil {
			return nil, err
		}
	}
	if p.Preview, err = foresee(ctx, e, p, r, q); err != nil {
		return nil, err
	}
	p.Step(stepTake, "make this site the Primary", func(ctx context.Context) error {
		m, err := takeReplica(ctx, e, q)
		if err == nil {
			e.Conclude(m, "this site is the Primary of %s", name)
		}
		return err
	})
	return p, nil
}

// foresee adds what the takeover of a replica risks, and fails if it would be refused.
func foresee(
	ctx context.Context, e *operation.Env, p *operation.Plan, r *v1.ReplicaInfo, q *v1.TakeoverReplicaRequest,
) (*v1.TakeoverReplicaResponse, error) {
	dry := proto.CloneOf(q)
	dry.DryRun = true
	m, err := operation.Ask[v1.TakeoverReplicaResponse](ctx, e.Volumes, dry)
	if err != nil {
		return nil, err
	}
	text := "Replica " + nameOf(r) + " becomes the Primary here"
	if last := m.GetLastWrite(); last != nil {
		text += ", with the writes up to " + last.AsTime().Local().Format(time.DateTime)
	}
	p.Risk(RiskWritesLost, nameOf(r), strings.Join(append([]string{text + "."}, m.GetNotes()...), "\n  "),
		"primary", r.GetPrimary(), "term", fmt.Sprint(r.GetTerm()), "answers", fmt.Sprint(primaryAnswers(r)),
		"conflict", apiview.ConflictID(r), "usable", fmt.Sprint(r.GetUsable()),
		"synchronous", fmt.Sprint(m.GetSynchronous()), "reverts", fmt.Sprint(m.GetReverted()))
	return m, nil
}

func primaryAnswers(r *v1.ReplicaInfo) bool {
	return slices.ContainsFunc(r.GetMembers(), func(m *v1.ReplicaMember) bool {
		return m.GetSite() == r.GetPrimary() && m.GetConnected()
	})
}

// requireTicket refuses to take a replica away from under a global group at another site. That site would restart the
// group on this copy when the two meet. With force it only warns.
func requireTicket(ctx context.Context, e *operation.Env, p *operation.Plan, replica string, force bool) error {
	g := groupElsewhere(ctx, e, replica)
	if g == nil {
		return nil
	}
	why := fmt.Sprintf("this replica belongs to the global group %s, and site %s has its ticket", g.Name, g.Holder)
	if !force {
		return refusal("holdfast site takeover "+g.Name+" takes both", "%s", why)
	}
	p.Note("warning: %s. Run holdfast site takeover %s next. Otherwise that site goes on with the data of this copy "+
		"when the two meet.", why, g.Name)
	return nil
}

// groupElsewhere is the global group of a replica, if this cluster says that another one has its ticket.
func groupElsewhere(ctx context.Context, e *operation.Env, replica string) *v1.GlobalGroup {
	ctx, cancel := context.WithTimeout(ctx, clusterPatience)
	defer cancel()
	global, err := operation.Ask[v1.ListGlobalResponse](ctx, e.Cluster, &v1.ListGlobalRequest{})
	if err != nil || len(global.GetSites()) == 0 {
		return nil
	}
	here := global.Sites[0].GetName()
	same := func(other string) bool { return state.SameReplica(replica, other) }
	for _, g := range global.GetGroups() {
		if g.Holder != "" && g.Holder != here && slices.ContainsFunc(g.Replicas, same) {
			return g
		}
	}
	return nil
}
