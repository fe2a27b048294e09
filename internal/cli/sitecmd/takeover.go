package sitecmd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

// takeover is one run of holdfast site takeover.
type takeover struct {
	*kit.App
	c     *kit.Client
	group string
	// node is to start the group; empty: any.
	node string
	// provisional and acceptLoss are as in a replica's takeover.
	provisional, acceptLoss bool
	// replicas are those of the group whose Primary is another site.
	replicas []*v1.TakeoverReplicaRequest
	// stale are those that are Primary here, although the ticket has been elsewhere.
	stale []*v1.TakeoverReplicaRequest
	// hasTicket: this site has it already.
	hasTicket bool
	// roles counts all of its replicas.
	roles int
}

func takeoverCommand(a *kit.App) *cobra.Command {
	force, dry, t, waiting := false, false, &takeover{App: a}, &kit.Waiting{}
	c := a.WithOutput(&cobra.Command{
		Use: "takeover GROUP [--force]", Short: "Start a global group here after its site is lost", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Start a global group here after its site is lost. The command first says what is at risk,
and what is lost. With --force this site then takes the group's ticket and its replicas,
and brings the group online. You can repeat it after a failure.

A site that is only cut off goes on serving until it hears of the takeover. With
--provisional it goes on even then, and holdfast site elect chooses between the two.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			t.c, t.group, t.replicas, t.stale, t.roles = c, args[0], nil, nil, 0
			risky, err := t.showRisks(ctx)
			if err != nil {
				return err
			}
			next := t.nextCommand(risky)
			switch {
			case dry:
				return a.Did(t.group, "nothing was changed; "+next)
			case !force:
				return &kit.Failure{Code: errcode.Conflict, Message: "nothing was changed", Next: next}
			}
			return t.carryOut(ctx, waiting)
		}),
	})
	c.Flags().BoolVar(&force, "force", false, "accept the risks, and take over")
	c.Flags().BoolVar(&dry, "dry-run", false, "only check, and say what is at risk")
	c.Flags().BoolVar(&t.provisional, "provisional", false, "leave the ticket to the other site, and elect one later")
	c.Flags().BoolVar(&t.acceptLoss, "accept-loss", false, replicacmd.AcceptLossHelp)
	a.NodeFlag(c, &t.node, "node", "start it on this node")
	waiting.Flags(c)
	return c
}

func (t *takeover) nextCommand(risky bool) string {
	arguments := t.group
	if t.node != "" {
		arguments += " --node " + t.node
	}
	if risky {
		arguments += replicacmd.OnlyIf(t.provisional, " --provisional")
		arguments += replicacmd.OnlyIf(t.acceptLoss, " --accept-loss")
		return "if you accept that: holdfast site takeover " + arguments + " --force"
	}
	return "holdfast group online " + arguments + " starts it, and needs no takeover"
}

// showRisks changes nothing, and fails if any step would be refused.
func (t *takeover) showRisks(ctx context.Context) (risky bool, _ error) {
	check := &v1.TakeoverGroupRequest{Group: t.group, Node: t.node, Provisional: t.provisional, DryRun: true}
	m, err := kit.Call(ctx, t.c, t.c.Global.Takeover, check)
	if err != nil {
		return false, err
	}
	if m.GetRisk() != "" {
		fmt.Fprintln(t.Err, m.GetRisk())
	}
	group, err := kit.Call(ctx, t.c, t.c.Groups.Show, &v1.ShowGroupRequest{Group: t.group})
	if err != nil {
		return false, err
	}
	global, err := kit.Call(ctx, t.c, t.c.Global.List, &v1.ListGlobalRequest{})
	if err != nil {
		return false, err
	}
	t.hasTicket = slices.ContainsFunc(global.GetSites(), func(site *v1.GlobalSite) bool {
		return site.GetLocal() && site.GetName() == globalGroup(global, t.group).GetHolder()
	})
	for _, r := range group.GetConfiguration().GetResources() {
		if r.GetType() != "ReplicaPrimary" {
			continue
		}
		t.roles++
		if err := t.showLoss(ctx, r.GetAttributes()["DiskGroup"], r.GetAttributes()["Replica"]); err != nil {
			return false, err
		}
	}
	return m.GetRisk() != "" || len(t.replicas)+len(t.stale) > 0, nil
}

func (t *takeover) showLoss(ctx context.Context, diskGroup, replica string) error {
	v, err := t.DialVolumes()
	if err != nil {
		return err
	}
	shown, err := kit.Call(ctx, v.Client, v.Replicas.Show, &v1.ShowReplicaRequest{Group: diskGroup, Replica: replica})
	t.warnOfAwaitedSites(shown.GetReplica())
	if !t.hasTicket && mayBeDeposed(shown.GetReplica()) {
		t.stale = append(t.stale, &v1.TakeoverReplicaRequest{Group: diskGroup, Replica: replica, Force: true})
		fmt.Fprintf(t.Err, "Replica %s/%s is still the Primary here, so it LACKS ALL that %s has written at another "+
			"site since it left this one. When the two meet, holdfast site elect %[3]s shows both, and you choose.\n",
			diskGroup, shown.Replica.GetName(), t.group)
		return nil
	}
	// A role that was taken provisionally has yet to end that of the old Primary.
	confirms := shown.GetReplica().GetProvisional() && shown.Replica.GetRole() == "primary" && !t.provisional
	// A provisional takeover must never migrate the role: the replica refuses it while its Primary answers.
	rivals := t.provisional && shown.GetReplica().GetRole() != "primary"
	if err != nil || !needsTakeover(shown.GetReplica()) && !confirms && !rivals {
		return err
	}
	q := &v1.TakeoverReplicaRequest{
		Group: diskGroup, Replica: replica, Force: confirms, Provisional: t.provisional, AcceptLoss: t.acceptLoss,
		DryRun: true,
	}
	m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.Takeover, q)
	if refusal, ok := errors.AsType[*kit.Failure](err); ok && strings.Contains(refusal.Message, "with --force") {
		refusal.Next = "that means holdfast replica takeover " + path.Join(diskGroup, replica) +
			" --force; then repeat this command"
	}
	if err != nil {
		return err
	}
	q.DryRun = false
	t.replicas = append(t.replicas, q)
	fmt.Fprintf(t.Err, "Replica %s/%s becomes the Primary here", diskGroup, m.GetReplica().GetName())
	if last := m.GetLastWrite(); last != nil {
		fmt.Fprint(t.Err, ", with the writes up to ", last.AsTime().Local().Format(time.DateTime))
	}
	fmt.Fprintln(t.Err, ".")
	for _, note := range m.GetNotes() {
		fmt.Fprintln(t.Err, " ", note)
	}
	return nil
}

// warnOfAwaitedSites names those that a Primary does not go on without, even after a takeover.
func (t *takeover) warnOfAwaitedSites(r *v1.ReplicaInfo) {
	for _, m := range r.GetMembers() {
		isAwaited := m.GetSettings().GetSynchronous() == "fail" && !m.GetConnected() && m.GetState() != "stopped"
		if r.GetRole() == "primary" && isAwaited {
			fmt.Fprintf(t.Err, "warning: the link to site %s is set to synchronous fail, so %s may not start without "+
				"that site. To go on alone, first run holdfast replica stop %s --site %[1]s.\n", m.GetSite(), t.group,
				path.Join(r.GetGroup(), r.GetName()))
		}
	}
}

// mayBeDeposed says whether a replica is a Primary that might not have heard of a takeover.
func mayBeDeposed(r *v1.ReplicaInfo) bool {
	isSilent := func(m *v1.ReplicaMember) bool { return !m.GetConnected() }
	return r.GetRole() == "primary" && !r.GetProvisional() && len(replicacmd.Rivals(r)) == 0 &&
		(len(r.GetMembers()) == 0 || slices.ContainsFunc(r.GetMembers(), isSilent))
}

// needsTakeover: a Primary that answers hands its role over when the group starts, and nothing is lost.
func needsTakeover(r *v1.ReplicaInfo) bool {
	for _, member := range r.GetMembers() {
		if member.GetSite() == r.GetPrimary() && member.GetConnected() {
			return false
		}
	}
	return r.GetRole() != "primary"
}

func (t *takeover) carryOut(ctx context.Context, waiting *kit.Waiting) error {
	// With its old term, such a Primary would lose to the other site's, while this site wins the ticket. The new term
	// comes first: once the ticket is here, a repeated command can't tell that it is due.
	for _, q := range t.stale {
		if err := t.takeReplica(ctx, q); err != nil {
			return err
		}
	}
	take := &v1.TakeoverGroupRequest{Group: t.group, Node: t.node, Provisional: t.provisional}
	if _, err := kit.Call(ctx, t.c, t.c.Global.Takeover, take); err != nil {
		return err
	}
	for i, q := range t.replicas {
		if err := t.takeReplica(ctx, q); err != nil {
			t.withdraw(ctx, i)
			fmt.Fprintf(t.Err, "%s has not started. Repeat this command when the replica allows it.\n", t.group)
			return err
		}
	}
	return bringOnline(ctx, t.App, t.c, &v1.OnlineGroupRequest{Group: t.group, Node: t.node}, waiting)
}

func (t *takeover) takeReplica(ctx context.Context, q *v1.TakeoverReplicaRequest) error {
	v, err := t.DialVolumes()
	if err == nil {
		_, err = replicacmd.TakeOver(ctx, t.App, v, q)
	}
	return err
}

// withdraw ends a provisional takeover whose first replica has refused. The group has not run here, and its mark would
// keep the other site from starting it.
func (t *takeover) withdraw(ctx context.Context, taken int) {
	if !t.provisional || taken > 0 || len(t.replicas) < t.roles {
		return
	}
	if _, err := kit.Call(ctx, t.c, t.c.Global.Yield, &v1.YieldGroupRequest{Group: t.group}); err != nil {
		fmt.Fprintf(t.Err, "warning: %s stays marked as taken over: %s\n", t.group, kit.OneLine(err.Error()))
	}
}

// bringOnline first lets the group's other operations end: the site may have begun to start it by itself.
func bringOnline(ctx context.Context, a *kit.App, c *kit.Client, q *v1.OnlineGroupRequest, w *kit.Waiting) error {
	under, err := kit.Call(ctx, c, c.Operations.List, &v1.ListOperationsRequest{})
	if err != nil {
		return err
	}
	for _, op := range under.GetOperations() {
		if op.GetGroup() != q.GetGroup() {
			continue
		}
		if op.GetKind() == v1.OperationKind_OPERATION_KIND_GROUP_ONLINE {
			return a.Finish(ctx, c, op, w, "")
		}
		p := &kit.Progress{A: a}
		_, err := a.Follow(ctx, c, op, p, "")
		if p.End(); err != nil {
			return err
		}
	}
	m, err := kit.Call(ctx, c, c.Groups.Online, q)
	if err != nil {
		return err
	}
	return a.Finish(ctx, c, m.GetOperation(), w, "")
}
