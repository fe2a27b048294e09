package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func rotateAllCommand(a *kit.App) *cobra.Command {
	t := &afterTheft{a: a}
	c := a.WithOutput(&cobra.Command{
		Use: "rotate-all [--stolen NODE]", Short: "Replace every secret after a machine was stolen",
		Args: kit.Args(0, 0),
		Long: `Remove a stolen node, and replace every secret of Holdfast that it had: the authority,
all certificates, the heartbeat key, and the keys towards other sites and replicas. Arbiters
and sites are told. Services go on. At the end the command lists what you must replace yourself.

Run it on a node. It fails if anybody may still accept an old key. You can repeat it
without --stolen.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			t.c = c
			return t.run(ctx)
		}),
	})
	c.Flags().StringSliceVar(&t.stolen, "stolen", nil, "remove these `nodes` first, also from their groups")
	c.Flags().StringVar(&t.dir, "authority", "", nextAuthorityHelp)
	c.Flags().DurationVar(&t.timeout, "timeout", time.Minute, "how long to wait for each step")
	return c
}

// afterTheft is one run of rotate-all.
type afterTheft struct {
	a       *kit.App
	c       *kit.Client
	stolen  []string
	dir     string
	timeout time.Duration
	// done and open are the lines of the report.
	done, open []string
}

func (t *afterTheft) run(ctx context.Context) error {
	volumes, err := t.a.DialVolumes() // it refuses another machine, whose certificate would end halfway
	if err != nil {
		return err
	}
	before, err := kit.Call(ctx, t.c, t.c.Cluster.Security, &v1.SecurityRequest{})
	if err != nil {
		return err
	}
	byHand, err := t.leftToPeople(ctx, before)
	if err != nil {
		return err
	}
	if err := t.shutOut(ctx, before); err != nil {
		return err
	}
	// The authority goes first: with its key, a thief could join, and read each other new secret.
	if err := t.rotate(ctx, v1.Rotatable_ROTATABLE_AUTHORITY); err != nil {
		t.open = append(t.open, "the authority, and so all other keys: "+err.Error())
		return t.report(byHand)
	}
	t.note("the authority and the nodes' certificates", nil)
	if err := t.withdrawTokens(ctx); err != nil { // until now, a thief could make more
		t.note("the tokens for new nodes", err)
	}
	t.checkArbiters(ctx)
	t.note("the heartbeat key and the console's sessions", t.rotate(ctx, v1.Rotatable_ROTATABLE_HEARTBEAT_KEY))
	seen := t.rotateReplicaKeys(ctx, volumes)
	t.checkSharedGroups(ctx, seen)
	if before.GetSiteKey() != nil {
		t.note("the key towards other sites", t.rotate(ctx, v1.Rotatable_ROTATABLE_SITE_KEY))
	}
	return t.report(byHand)
}

// shutOut removes the stolen nodes, and withdraws all tokens: one may lie on such a machine.
func (t *afterTheft) shutOut(ctx context.Context, s *v1.SecurityResponse) error {
	for _, node := range t.stolen {
		if !slices.ContainsFunc(s.GetNodes(), func(n *v1.NodeSecurity) bool { return n.GetNode() == node }) {
			return &kit.Failure{Code: errcode.NotFound, Message: "there is no node " + node,
				Next: "if it is removed already, leave out --stolen"}
		}
	}
	for _, node := range t.stolen {
		q := &v1.RemoveNodeRequest{Node: node, FromGroups: true}
		if _, err := kit.Call(ctx, t.c, t.c.Nodes.Remove, q); err != nil {
			return err
		}
		t.done = append(t.done, "removed "+node)
	}
	return t.withdrawTokens(ctx)
}

func (t *afterTheft) withdrawTokens(ctx context.Context) error {
	tokens, err := kit.Call(ctx, t.c, t.c.Nodes.ListInvitations, &v1.ListInvitationsRequest{})
	if err != nil {
		return err
	}
	for _, token := range tokens.GetInvitations() {
		q := &v1.WithdrawInvitationRequest{Id: token.GetId()}
		if _, err := kit.Call(ctx, t.c, t.c.Nodes.Withdraw, q); err != nil {
			return err
		}
	}
	return nil
}

func (t *afterTheft) rotate(ctx context.Context, what v1.Rotatable) error {
	r := &rotation{a: t.a, c: t.c, what: what, timeout: t.timeout}
	if what == v1.Rotatable_ROTATABLE_AUTHORITY {
		r.dir = t.dir
	}
	// The stolen machine may have the next secret of a rotation that is under way. So that one ends first,
	// unless an offline authority overtakes it.
	if r.dir == "" && what != v1.Rotatable_ROTATABLE_SITE_KEY {
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	return r.await(ctx)
}

// checkArbiters names those that the nodes can't tell to drop the old authority.
func (t *afterTheft) checkArbiters(ctx context.Context) {
	quorum, err := kit.Call(ctx, t.c, t.c.Quorum.Show, &v1.ShowQuorumRequest{})
	if err != nil {
		t.note("the old authority at arbiters", err)
	}
	for _, p := range quorum.GetPoints() {
		if p.GetPoint().GetArbiter() == nil {
			continue
		}
		q := &v1.TryPointRequest{Point: p.GetPoint(), Register: quorum.GetRegister()}
		tried, err := kit.Call(ctx, t.c, t.c.Quorum.TryPoint, q)
		if tried.GetProblem() != "" {
			err = errors.New(tried.GetProblem())
		}
		if err != nil {
			t.note("the old authority at arbiter "+p.GetPoint().GetName(), err)
		}
	}
}

// rotateReplicaKeys returns the identities of the disk groups that this node sees.
func (t *afterTheft) rotateReplicaKeys(ctx context.Context, v *kit.VolumeClient) (seen []string) {
	if !t.a.HasVolumes() {
		return nil
	}
	groups, err := kit.Call(ctx, v.Client, v.Groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil {
		t.note("the keys of disk groups", err)
	}
	for _, g := range groups.GetGroups() {
		seen = append(seen, g.GetId())
		what := "the key of disk group " + g.GetName()
		// A group that is not imported can't say whether it has one, and that is an error here.
		sites, err := kit.Call(ctx, v.Client, v.Sites.List, &v1.ListSitesRequest{Group: g.GetName()})
		switch {
		case err != nil:
			t.note(what+", if it has replicas", err)
		case len(sites.GetSites()) > 0:
			t.note(what, v.RotateSiteKey(ctx, g.GetName()))
		}
	}
	return seen
}

// checkSharedGroups names those that the cluster has a record of, and this node does not see.
func (t *afterTheft) checkSharedGroups(ctx context.Context, seen []string) {
	records, err := kit.Call(ctx, t.c, t.c.Monitor.Records, &v1.ListRecordsRequest{})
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

func (t *afterTheft) note(what string, err error) {
	if err != nil {
		t.open = append(t.open, what+": "+err.Error())
		return
	}
	t.done = append(t.done, "replaced "+what)
}

// leftToPeople lists what a node knows, and Holdfast can't replace.
func (t *afterTheft) leftToPeople(ctx context.Context, s *v1.SecurityResponse) (list []string, _ error) {
	m, err := kit.Call(ctx, t.c, t.c.Config.Export, &v1.ExportRequest{})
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
	users, err := kit.Call(ctx, t.c, t.c.Users.List, &v1.ListUsersRequest{})
	for _, u := range users.GetUsers() {
		list = append(list, fmt.Sprintf("any certificate and password of user %s: holdfast user cert, and password",
			u.GetName()))
	}
	return append(list,
		"the passwords and keys of services, fence devices and SSH that were on that machine or its volumes",
		"the keys of disk groups that this node does not see: holdfast replica rotate-key, or unpair at their peers",
		"the authority in browsers, and your backup of the cluster"), err
}

func (t *afterTheft) report(byHand []string) error {
	text := strings.Join(t.done, "\n") + "\n\nReplace these yourself:\n  " + strings.Join(byHand, "\n  ")
	if len(t.open) > 0 {
		return &kit.Failure{Code: errcode.WaitedTooLong, Next: "remove the cause, and repeat without --stolen",
			Message: "these may still let a thief in:\n  " + strings.Join(t.open, "\n  ") + "\n\n" +
				strings.TrimSpace(text)}
	}
	return t.a.Did("cluster", text)
}
