package keyops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// RotateAll replaces every secret after a theft. It stays on its node, whose disk groups it looks at.
var RotateAll = operation.Define("rotate-all", planRotateAll).OnItsNode()

// afterTheft is one run of it.
type afterTheft struct {
	*operation.Env
	q    *v1.RotateAllRequest
	plan *operation.Plan
	// steps are the names of those that report, and done and open the lines of the present one.
	steps      []string
	done, open string
	unanswered bool
	byHand     []string
}

func planRotateAll(ctx context.Context, e *operation.Env, q *v1.RotateAllRequest) (*operation.Plan, error) {
	t := &afterTheft{Env: e, q: q, plan: &operation.Plan{Title: "replace all secrets"}}
	before, err := operation.Ask[v1.SecurityResponse](ctx, e.Cluster, &v1.SecurityRequest{})
	if err != nil {
		return nil, err
	}
	if t.byHand, err = t.leftToPeople(ctx, before); err != nil {
		return nil, err
	}
	if err := t.planShutOut(ctx, before); err != nil {
		return nil, err
	}
	// The authority goes first: with its key, a thief could join, and read each other new secret.
	t.plan.Step("authority", "replace the authority", t.replaceAuthority)
	t.step("former", "see that the former authority has ended", func(ctx context.Context) {
		t.note("the authority and the nodes' certificates", nil)
		if err := t.withdrawTokens(ctx); err != nil { // until now, a thief could make more
			t.note("the tokens for new nodes", err)
		}
		t.checkArbiters(ctx)
	})
	t.step("heartbeat", "replace the heartbeat key", func(ctx context.Context) {
		t.note("the heartbeat key and the console's sessions", t.rotate(ctx, v1.Rotatable_ROTATABLE_HEARTBEAT_KEY))
	})
	t.step("replicas", "replace the keys of disk groups", func(ctx context.Context) {
		t.checkSharedGroups(ctx, t.rotateReplicaKeys(ctx))
	})
	if before.GetSiteKey() != nil {
		t.step("sites", "replace the key towards other sites", func(ctx context.Context) {
			t.note("the key towards other sites", t.rotate(ctx, v1.Rotatable_ROTATABLE_SITE_KEY))
		})
	}
	t.plan.Step("report", "report", func(context.Context) error { return t.report("") })
	return t.plan, nil
}

// planShutOut removes the stolen nodes, and withdraws all tokens: one may lie on such a machine.
func (t *afterTheft) planShutOut(ctx context.Context, s *v1.SecurityResponse) error {
	for _, node := range t.q.GetStolen() {
		step := "remove " + node
		switch {
		case slices.ContainsFunc(s.GetNodes(), func(n *v1.NodeSecurity) bool { return n.GetNode() == node }):
			trial := &v1.RemoveNodeRequest{Node: node, FromGroups: true, DryRun: true}
			if err := operation.Tell(ctx, t.Cluster, trial); err != nil {
				return err
			}
			t.plan.Step(step, step, func(ctx context.Context) error {
				return operation.Tell(ctx, t.Cluster, &v1.RemoveNodeRequest{Node: node, FromGroups: true})
			})
		case !t.Begun(step):
			return &failure.Error{Code: errcode.NotFound, Message: "there is no node " + node,
				Next: "if it is removed already, leave out --stolen"}
		}
	}
	t.plan.Step("tokens", "withdraw all tokens", t.withdrawTokens)
	return nil
}

func (t *afterTheft) replaceAuthority(ctx context.Context) error {
	err := t.rotate(ctx, v1.Rotatable_ROTATABLE_AUTHORITY)
	if err == nil || operation.Unanswered(err) || ctx.Err() != nil {
		return err
	}
	return t.report("  the authority, and so all other keys: " + err.Error() + "\n")
}

// mostTries of a step whose calls get no answer. A daemon that stays away must not keep the other keys as they are.
const mostTries = 4

// step adds one whose failures go into the report, and do not hold up the next.
func (t *afterTheft) step(name, title string, do func(context.Context)) {
	t.steps = append(t.steps, name)
	t.plan.Step(name, title, func(ctx context.Context) error {
		for range mostTries {
			t.done, t.open, t.unanswered = "", "", false
			if do(ctx); !t.unanswered {
				break
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		t.Remember(name+" done", t.done)
		t.Remember(name+" open", t.open)
		return nil
	})
}

func (t *afterTheft) note(what string, err error) {
	if err != nil {
		t.unanswered = t.unanswered || operation.Unanswered(err)
		t.open += "  " + what + ": " + err.Error() + "\n"
		return
	}
	t.done += "replaced " + what + "\n"
}

// report fails if anything is open.
func (t *afterTheft) report(open string) error {
	var text string
	for _, node := range t.q.GetStolen() {
		text += "removed " + node + "\n"
	}
	for _, name := range t.steps {
		if t.Done(name) {
			text += t.Remember(name+" done", "")
			open += t.Remember(name+" open", "")
		}
	}
	text = strings.TrimSpace(text + "\nReplace these yourself:\n  " + strings.Join(t.byHand, "\n  "))
	if open != "" {
		return &failure.Error{Code: errcode.WaitedTooLong, Next: "remove the cause, and repeat without --stolen",
			Message: "these may still let a thief in:\n" + open + "\n" + text}
	}
	t.Conclude(nil, "%s", text)
	return nil
}

func (t *afterTheft) rotate(ctx context.Context, what v1.Rotatable) error {
	r, timeout := &Rotation{Cluster: t.Cluster, What: what}, time.Minute
	if t.q.Timeout != nil {
		timeout = t.q.Timeout.AsDuration()
	}
	if what == v1.Rotatable_ROTATABLE_AUTHORITY {
		r.Offline = t.q.GetOfflineAuthority()
	}
	// The stolen machine may have the next secret of a rotation that is under way. So that one ends first,
	// unless an offline authority overtakes it.
	if len(r.Offline) == 0 && what != v1.Rotatable_ROTATABLE_SITE_KEY {
		if err := r.Await(ctx, t, timeout); err != nil {
			return err
		}
	}
	if err := r.Begin(ctx); err != nil {
		return err
	}
	return r.Await(ctx, t, timeout)
}

func (t *afterTheft) rotateReplicaKey(ctx context.Context, group string) error {
	m, err := operation.Ask[v1.RotateSiteKeyResponse](ctx, t.Volumes, &v1.RotateSiteKeyRequest{Group: group})
	if untold := m.GetUntold(); len(untold) > 0 {
		return errors.New("the key is replaced, but some may still accept the old one: " + strings.Join(untold, "; "))
	}
	return err
}

func (t *afterTheft) withdrawTokens(ctx context.Context) error {
	tokens, err := operation.Ask[v1.ListInvitationsResponse](ctx, t.Cluster, &v1.ListInvitationsRequest{})
	if err != nil {
		return err
	}
	for _, token := range tokens.GetInvitations() {
		q := &v1.WithdrawInvitationRequest{Id: token.GetId()}
		if err := operation.Tell(ctx, t.Cluster, q); err != nil {
			return err
		}
	}
	return nil
}

// checkArbiters names those that the nodes can't tell to drop the old authority.
func (t *afterTheft) checkArbiters(ctx context.Context) {
	quorum, err := operation.Ask[v1.ShowQuorumResponse](ctx, t.Cluster, &v1.ShowQuorumRequest{})
	if err != nil {
		t.note("the old authority at arbiters", err)
	}
	for _, p := range quorum.GetPoints() {
		if p.GetPoint().GetArbiter() == nil {
			continue
		}
		q := &v1.TryPointRequest{Point: p.GetPoint(), Register: quorum.GetRegister()}
		tried, err := operation.Ask[v1.TryPointResponse](ctx, t.Cluster, q)
		if tried.GetProblem() != "" {
			err = errors.New(tried.GetProblem())
		}
		if err != nil {
			t.note("the old authority at arbiter "+p.GetPoint().GetName(), err)
		}
	}
}

// rotateReplicaKeys returns the identities of the disk groups that this node sees.
func (t *afterTheft) rotateReplicaKeys(ctx context.Context) (seen []string) {
	// clusterd passes it on, and knows whether there should be a volume manager.
	groups, err := operation.Ask[v1.ListDiskGroupsResponse](ctx, t.Cluster, &v1.ListDiskGroupsRequest{})
	if err != nil && !operation.HasCode(err, errcode.NotFound) { // else no volume manager has run here
		t.note("the keys of disk groups", err)
	}
	for _, g := range groups.GetGroups() {
		seen = append(seen, g.GetId())
		what := "the key of disk group " + g.GetName()
		// A group that is not imported can't say whether it has one, and that is an error here.
		sites, err := operation.Ask[v1.ListSitesResponse](ctx, t.Volumes, &v1.ListSitesRequest{Group: g.GetName()})
		switch {
		case err != nil:
			t.note(what+", if it has replicas", err)
		case len(sites.GetSites()) > 0:
			t.note(what, t.rotateReplicaKey(ctx, g.GetName()))
		}
	}
	return seen
}

// checkSharedGroups names those that the cluster has a record of, and this node does not see.
func (t *afterTheft) checkSharedGroups(ctx context.Context, seen []string) {
	records, err := operation.Ask[v1.ListRecordsResponse](ctx, t.Cluster, &v1.ListRecordsRequest{})
	if err != nil {
		t.note("the keys of shared disk groups", err)
	}
	for _, r := range records.GetRecords() {
		if !slices.Contains(seen, r.GetGroup()) {
			t.note("the key of shared disk group "+r.GetGroup()+", if it has replicas",
				errors.New("this node does not see that group: run the command on one that does"))
		}
	}
}

// leftToPeople lists what a node knows, and Holdfast can't replace.
func (t *afterTheft) leftToPeople(ctx context.Context, s *v1.SecurityResponse) (list []string, _ error) {
	m, err := operation.Ask[v1.ExportResponse](ctx, t.Cluster, &v1.ExportRequest{})
	if err != nil {
		return nil, err
	}
	for _, path := range secret.Find(m.GetConfiguration()) {
		list = append(list, "the secret at "+path)
	}
	for _, path := range config.SecretFiles(m.GetConfiguration().GetCluster()) {
		list = append(list, "the secret in "+path)
	}
	if slices.ContainsFunc(s.GetCredentials(), func(c *v1.Credential) bool { return c.GetKind() == "console" }) {
		list = append(list, "console.pem; have its issuer revoke it")
	}
	users, err := operation.Ask[v1.ListUsersResponse](ctx, t.Cluster, &v1.ListUsersRequest{})
	for _, u := range users.GetUsers() {
		list = append(list, fmt.Sprintf("any certificate and password of user %s: holdfast user cert, and password",
			u.GetName()))
	}
	return append(list,
		"the passwords and keys of services, fence devices and SSH that were on that machine or its volumes",
		"the keys of disk groups that this node does not see: holdfast replica rotate-key, or unpair at their peers",
		"the authority in browsers, and your backup of the cluster"), err
}
