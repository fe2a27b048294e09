package sitecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// election is one run of holdfast site elect. Each step can be repeated, so the command can be after a failure.
type election struct {
	*kit.App
	c           *kit.Client
	group, here string
	// holder has the ticket.
	holder string
	// losers are the other sites that may serve the group.
	losers []string
	// conflicts are the group's replicas that have a rival Primary.
	conflicts []*v1.ReplicaInfo
	// unopposed are those that were taken over provisionally, and have no other member any more.
	unopposed []*v1.ReplicaInfo
}

func electCommand(a *kit.App) *cobra.Command {
	force, named := false, []string{}
	c := a.WithOutput(&cobra.Command{
		Use: "elect GROUP [--force --conflict ID]", Short: "Choose this site after a provisional takeover",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Show what each site has written since a provisional takeover. With --force this site wins.
The other site then stops the group, keeps its own writes in snapshots, and follows this one.
Both sites must answer. You can repeat the command after a failure.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			e := &election{App: a, c: c, group: args[0]}
			if err := e.look(ctx); err != nil {
				return err
			}
			if len(e.conflicts) > 0 {
				replicacmd.WriteConflicts(a.Err, e.conflicts...)
			}
			slices.Sort(named)
			switch {
			case !force:
				return a.Did(e.group, "nothing was changed; "+e.nextCommand())
			case !slices.Equal(named, e.conflictIDs()):
				return &kit.Failure{Code: errcode.Conflict, Next: e.nextCommand(),
					Message: "nothing was changed, because --conflict does not name the present conflict"}
			}
			return e.carryOut(ctx)
		}),
	})
	c.Flags().BoolVar(&force, "force", false, "let this site win")
	c.Flags().StringSliceVar(&named, "conflict", nil, "the IDs that the command has shown, so that it decides no other")
	return c
}

func (e *election) conflictIDs() (ids []string) {
	for _, r := range e.conflicts {
		ids = append(ids, conflictID(r))
	}
	slices.Sort(ids)
	return ids
}

func conflictID(r *v1.ReplicaInfo) string { return replicacmd.Rivals(r)[0].GetConflict().GetId() }

func (e *election) nextCommand() string {
	ids := strings.Join(e.conflictIDs(), ",")
	return "at the site whose writes are to count: holdfast site elect " + e.group + " --force" +
		replicacmd.OnlyIf(ids != "", " --conflict "+ids)
}

func refusal(next, format string, args ...any) error {
	return &kit.Failure{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...), Next: next}
}

// look changes nothing, and fails if this site can't be elected.
func (e *election) look(ctx context.Context) error {
	shown, err := kit.Call(ctx, e.c, e.c.Groups.Show, &v1.ShowGroupRequest{Group: e.group})
	if err != nil {
		return err
	}
	global, err := kit.Call(ctx, e.c, e.c.Global.List, &v1.ListGlobalRequest{})
	if err != nil {
		return err
	}
	g := globalGroup(global, e.group)
	if g == nil || len(global.GetSites()) == 0 {
		return refusal("holdfast replica elect chooses for a replica", "%s is no global group", e.group)
	}
	e.here, e.holder = global.Sites[0].GetName(), g.GetHolder()
	for _, at := range g.GetSites() {
		switch {
		case at.GetSite() == e.here:
		case at.GetSite() != e.holder && !at.GetProvisional() && !at.GetActive():
		case !at.GetCurrent():
			return refusal("if it is lost for good: holdfast site takeover "+e.group,
				"an election needs site %s, which does not answer", at.GetSite())
		default:
			e.losers = append(e.losers, at.GetSite())
		}
	}
	for _, replica := range state.ReplicasOf(shown.GetConfiguration()) {
		if err := e.lookAtReplica(ctx, replica); err != nil {
			return err
		}
	}
	if len(e.conflicts) == 0 && !slices.ContainsFunc(g.GetSites(), (*v1.GroupAtSite).GetProvisional) {
		return refusal("holdfast site list shows where it runs", "%s needs no election", e.group)
	}
	servesHere := func(at *v1.GroupAtSite) bool { return at.GetSite() == e.here && len(at.GetNodes()) > 0 }
	if !slices.ContainsFunc(g.GetSites(), servesHere) {
		fmt.Fprintf(e.Err, "warning: %s is not online here. If this site wins and can't start it, it runs "+
			"nowhere: see holdfast explain group %[1]s.\n", e.group)
	}
	return nil
}

func (e *election) lookAtReplica(ctx context.Context, replica string) error {
	v, err := e.DialVolumes()
	if err != nil {
		return err
	}
	diskGroup, name, _ := strings.Cut(replica, "/")
	r, err := replicacmd.ShowReplica(ctx, v, volumecmd.ReplicaRef{Group: diskGroup, Name: name})
	isAlone := !slices.ContainsFunc(r.GetMembers(), (*v1.ReplicaMember).GetConnected)
	switch {
	case err != nil:
		return err
	case r.GetRole() != "primary":
		return refusal("run the command at site "+r.GetPrimary(), "this site is not a Primary of replica %s", replica)
	case len(replicacmd.Rivals(r)) > 0:
		e.conflicts = append(e.conflicts, r)
	case len(r.GetMembers()) == 0: // a person has given the other copy up
		if r.GetProvisional() {
			e.unopposed = append(e.unopposed, r)
		}
	case r.GetProvisional() || isAlone:
		next := fmt.Sprintf("see holdfast replica status %s; if that copy is lost for good, run holdfast replica "+
			"remove %[1]s --site %s --force, and repeat this", volumecmd.RefOf(r), r.Members[0].GetSite())
		return refusal(next, "replica %s does not reach the other site now", replica)
	}
	return nil
}

// carryOut stops the losers first, so that their snapshots have all that they have written (E2).
func (e *election) carryOut(ctx context.Context) error {
	for _, loser := range e.losers {
		if err := e.stopAt(ctx, loser); err != nil {
			return err
		}
	}
	// After a restore of all sites none has the ticket, and any might take it once the replicas agree.
	if e.holder == "" {
		if _, err := kit.Call(ctx, e.c, e.c.Global.Takeover, &v1.TakeoverGroupRequest{Group: e.group}); err != nil {
			return err
		}
	}
	v, err := e.DialVolumes()
	if err != nil {
		return err
	}
	for _, r := range e.conflicts {
		q := &v1.TakeoverReplicaRequest{Group: r.GetGroup(), Replica: r.GetName(), Conflict: conflictID(r)}
		if _, err := replicacmd.TakeOver(ctx, e.App, v, q); err != nil {
			return err
		}
		fmt.Fprintf(e.Err, "Site %s keeps its writes to %s in snapshots; holdfast replica status there names them.\n",
			replicacmd.Rivals(r)[0].GetSite(), volumecmd.RefOf(r))
	}
	for _, r := range e.unopposed {
		q := &v1.TakeoverReplicaRequest{Group: r.GetGroup(), Replica: r.GetName(), Force: true}
		if _, err := replicacmd.TakeOver(ctx, e.App, v, q); err != nil {
			return err
		}
	}
	if e.holder != e.here && e.holder != "" {
		return Switch(ctx, e.App, &v1.SwitchSiteRequest{Group: e.group, Site: e.here, Elected: true}, &kit.Waiting{})
	}
	for _, loser := range e.losers {
		there, err := e.dialSite(loser)
		if err != nil {
			return err
		}
		if _, err := kit.Call(ctx, there, there.Global.Yield, &v1.YieldGroupRequest{Group: e.group}); err != nil {
			return err
		}
	}
	return e.serve(ctx)
}

// serve here, once this site has heard that the others have yielded.
func (e *election) serve(ctx context.Context) error {
	err := e.Wait(ctx, func(*kit.Progress) (done bool, _ error) {
		global, err := kit.Call(ctx, e.c, e.c.Global.List, &v1.ListGlobalRequest{})
		unheard := func(at *v1.GroupAtSite) bool {
			return at.GetCurrent() && at.GetProvisional() && slices.Contains(e.losers, at.GetSite())
		}
		return !slices.ContainsFunc(globalGroup(global, e.group).GetSites(), unheard), err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Err, "Site %s is elected.\n", e.here)
	return bringOnline(ctx, e.App, e.c, &v1.OnlineGroupRequest{Group: e.group}, &kit.Waiting{})
}

// globalGroup of a name; nil: there is none.
func globalGroup(global *v1.ListGlobalResponse, name string) *v1.GlobalGroup {
	for _, g := range global.GetGroups() {
		if g.GetName() == name {
			return g
		}
	}
	return nil
}

func (e *election) dialSite(site string) (*kit.Client, error) {
	e.Site = site
	defer func() { e.Site = "" }()
	return e.Dial()
}

func (e *election) stopAt(ctx context.Context, loser string) error {
	there, err := e.dialSite(loser)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Err, "Taking %s offline at site %s.\n", e.group, loser)
	m, err := kit.Call(ctx, there, there.Groups.Offline, &v1.OfflineGroupRequest{Group: e.group})
	if err != nil {
		return err
	}
	p := &kit.Progress{A: e.App}
	defer p.End()
	end, err := e.Follow(ctx, there, m.GetOperation(), p, "")
	if err == nil && end.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
		return &kit.Failure{Code: errcode.Failed, Next: "holdfast site run " + loser + " status",
			Message: fmt.Sprintf("nobody is elected, because site %s says: %s", loser, end.GetMessage())}
	}
	return err
}
