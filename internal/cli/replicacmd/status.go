package replicacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// TimeOf writes a time in the local zone; unset is "".
func TimeOf(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Local().Format(time.DateTime)
}

func yesNo(b bool) string { return cmp.Or(kit.Yes(b), "no") }

// overReplicas makes a command that looks at one replica, those of a group, or all.
func overReplicas(a *kit.App, use, short string, write func(io.Writer, []*v1.ReplicaInfo)) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: use + " [REPLICA]", Short: short, Args: kit.Args(0, 1), ValidArgsFunction: a.CompleteVolumes(replicaNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			all, err := ChooseReplicas(ctx, v, args)
			if err != nil {
				return err
			}
			return a.Show("replicas/1", &v1.ListReplicasResponse{Replicas: all}, func(w io.Writer) { write(w, all) })
		}),
	})
}

// eachReplica writes them with an empty line between.
func eachReplica(a *kit.App, write func(*kit.App, io.Writer, *v1.ReplicaInfo)) func(io.Writer, []*v1.ReplicaInfo) {
	return func(w io.Writer, all []*v1.ReplicaInfo) {
		if len(all) == 0 {
			fmt.Fprintln(w, "there is no replica; holdfast replica pair and holdfast replica create make one")
		}
		for i, r := range all {
			fmt.Fprint(w, OnlyIf(i > 0, "\n"))
			write(a, w, r)
		}
	}
}

func replicaStatus(a *kit.App) *cobra.Command {
	return overReplicas(a, "status", "Show who is Primary, which copies are usable, and how far behind",
		eachReplica(a, writeReplicaStatus))
}

func replicaList(a *kit.App) *cobra.Command {
	return overReplicas(a, "list", "List replicas", func(w io.Writer, all []*v1.ReplicaInfo) {
		rows := [][]string{{"REPLICA", "STATE", "ROLE", "PRIMARY", "OTHER SITES", "VOLUMES"}}
		for _, r := range all {
			var sites []string
			for _, m := range allMembers(r) {
				sites = append(sites, m.GetSite())
			}
			rows = append(rows, []string{volumecmd.RefOf(r).String(), r.GetState(), r.GetRole(), r.GetPrimary(),
				strings.Join(sites, ","), strings.Join(kit.NamesOf(r.GetVolumes()), ",")})
		}
		kit.Fit(rows, a.Width)
		kit.Table(w, rows...)
	})
}

func describeMode(m *v1.ReplicaMember) string {
	switch {
	case m.GetSynchronous():
		return "synchronous"
	case wantsSynchronous(m.GetSettings()):
		return "not synchronous"
	case isCovered(m):
		return "through bunker " + m.GetReliesOn()
	}
	return "asynchronous"
}

// isCovered says whether a Secondary and its bunker together have every flushed write. Only the Primary knows.
func isCovered(m *v1.ReplicaMember) bool { return m.GetReliesOn() != "" && m.GetWhyNotCovered() == "" }

func allMembers(r *v1.ReplicaInfo) []*v1.ReplicaMember {
	return slices.Concat(r.GetMembers(), r.GetBunkers())
}

func describeBehind(m *v1.ReplicaMember) string {
	lag := m.GetBehind().AsDuration()
	switch {
	case m.GetState() == states.LinkConflict: // the two histories have no distance
		return ""
	case m.GetState() == states.LinkResynchronising && m.GetResyncBytes() > 0:
		return fmt.Sprintf("%d %% of %s done", int(100*float64(m.GetResyncDone())/float64(m.GetResyncBytes())),
			kit.Size(m.GetResyncBytes()))
	case m.GetBehindBytes() == 0 && m.GetState() != states.LinkReplicating,
		m.GetRole() == states.RoleUnknown && m.GetOverflowed():
		return ""
	case m.GetOverflowed() && m.GetResyncBytes() > 0:
		return listed(OnlyIf(lag > 0, roughly(lag)), kit.Size(m.GetResyncBytes())+" by the change map")
	case m.GetBehindBytes() == 0:
		return "nothing"
	}
	return listed(OnlyIf(lag > 0, roughly(lag)), kit.Size(m.GetBehindBytes()))
}

func describeRest(m *v1.ReplicaMember) string {
	return OnlyIf(m.GetRemaining().AsDuration() >= time.Second, roughly(m.GetRemaining().AsDuration())+" left")
}

func describeLog(r *v1.ReplicaInfo) string {
	return listed(fmt.Sprintf("%s of %s in use", kit.Size(r.GetLogUsed()), kit.Size(r.GetLogSize())),
		"takes "+kit.Size(r.GetWriteRate())+"/s",
		OnlyIf(r.GetLogFullIn() != nil, "full in "+roughly(r.GetLogFullIn().AsDuration())+" at this rate"))
}

func writeReplicaStatus(a *kit.App, w io.Writer, r *v1.ReplicaInfo) {
	a.WriteNotes(w, fmt.Sprintf("%s (%s): %s", volumecmd.RefOf(r), r.GetState(), r.GetSummary()))
	rows := [][]string{{"SITE", "ROLE", "USABLE", "LINK", "MODE", "BEHIND"},
		{r.GetSite() + " (here)", r.GetRole(), yesNo(r.GetUsable()), "", "", ""}}
	for _, m := range allMembers(r) {
		row := []string{m.GetSite(), m.GetRole(), yesNo(m.GetUsable()), m.GetState(), "", ""}
		switch age := m.GetFitness().GetAge(); {
		case age != nil:
			row[2] += " (" + roughly(age.AsDuration()) + " ago)"
		case !m.GetConnected() && m.GetRole() == states.RoleUnknown:
			row[2] = "unknown"
		}
		link := []string{m.GetState(), describeMode(m), listed(describeBehind(m), describeRest(m))}
		if m.GetBunkerOf() != "" {
			row[1], row[2] = "bunker of "+m.GetBunkerOf(), ""
		}
		switch {
		case !slices.Contains(LinksOf(r), m) && !slices.Contains(bunkersOf(r), m):
		case r.GetRole() == states.RolePrimary:
			copy(row[3:], link)
		default: // it is this site that is behind
			row[3] = ""
			copy(rows[1][3:], link)
		}
		rows = append(rows, row)
	}
	if r.GetBunkerOf() != "" {
		rows[1][1], rows[1][2] = "bunker of "+r.GetBunkerOf(), ""
	}
	kit.Table(w, rows...)
	kit.Pairs(w, [2]string{"Log", describeLog(r)},
		[2]string{"Newest write", OnlyIf(r.GetRole() != states.RolePrimary, TimeOf(r.GetLastWrite()))})
	for _, condition := range r.GetConditions() {
		a.WriteNotes(w, "! "+condition)
	}
}

func replicaShow(a *kit.App) *cobra.Command {
	return onReplica(a, "show REPLICA", "Show a replica with its volumes, links and settings", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, ref volumecmd.ReplicaRef, _ []string) error {
			r, err := ShowReplica(ctx, v, ref)
			if err != nil {
				return err
			}
			return a.Show("replica/1", r, func(w io.Writer) { writeReplica(w, r) })
		})
}

func writeReplica(w io.Writer, r *v1.ReplicaInfo) {
	b := r.GetBranch()
	kit.Pairs(w, [2]string{"Replica", volumecmd.RefOf(r).String()},
		[2]string{"State", r.GetState() + ": " + r.GetSummary()},
		[2]string{"Site", listed(r.GetSite(), r.GetRole(), OnlyIf(r.GetPaused(), "paused here"))},
		[2]string{"Primary", fmt.Sprintf("%s, in term %d", r.GetPrimary(), r.GetTerm())},
		[2]string{"Usable", yesNo(r.GetUsable()) +
			OnlyIf(whyUnfit(r.GetFitness()) != "", ": "+whyUnfit(r.GetFitness())) +
			OnlyIf(r.GetKept() != nil, "; a takeover goes back to "+TimeOf(r.GetKept())) +
			OnlyIf(r.GetFitness().GetLoss() == "term", "; a takeover "+losesTerm(r))},
		[2]string{"Log", listed(r.GetLog(), describeLog(r))},
		[2]string{"Position", fmt.Sprintf("%d, after %s; %s not yet applied", r.GetPosition(),
			human.Count(int(r.GetWrites()), "write"), kit.Size(r.GetPosition()-r.GetApplied()))},
		[2]string{"Newest write", TimeOf(r.GetLastWrite())}, [2]string{"Writes", r.GetThrottle()},
		[2]string{"Frozen for", r.GetFrozen()},
		[2]string{"Lost branch",
			OnlyIf(b != nil, fmt.Sprintf("%s written up to %s, kept in %s", kit.Size(b.GetWritten()),
				TimeOf(b.GetLastWrite()), cmp.Or(strings.Join(b.GetSnapshots(), ", "), "no snapshot")))},
		[2]string{"Conditions", strings.Join(r.GetConditions(), "\n\t")})
	rows := [][]string{{"VOLUME", "SIZE", "TO COPY"}}
	for _, v := range r.GetVolumes() {
		rows = append(rows, []string{v.GetName(), kit.Size(v.GetSize()),
			OnlyIf(v.GetUncopied() > 0, kit.Size(v.GetUncopied()))})
	}
	kit.Section(w, "Volumes", rows...)
	kit.Section(w, "Checkpoints", CheckpointRows(r.GetCheckpoints()...)...)
	for _, m := range allMembers(r) {
		fmt.Fprintln(w)
		writeMember(w, m)
	}
}

func writeMember(w io.Writer, m *v1.ReplicaMember) {
	s, t := m.GetSettings(), m.GetTraffic()
	kit.Pairs(w, [2]string{"Site", listed(m.GetSite(), m.GetRole(), OnlyIf(m.GetUsable(), "usable"))},
		[2]string{"Addresses", strings.Join(m.GetAddresses(), ", ")},
		[2]string{"Link", m.GetState() + ": " + m.GetSummary()}, [2]string{"Next", m.GetNext()},
		[2]string{"Behind", listed(describeBehind(m), OnlyIf(m.GetBehindWrites() > 0,
			human.Count(int(m.GetBehindWrites()), "write")), describeRest(m))},
		[2]string{"Synchronous", listed(s.GetSynchronous(), OnlyIf(s.GetEveryWrite(), "every write"),
			OnlyIf(wantsSynchronous(s) && !m.GetSynchronous(), "not now: "+m.GetWhyNotSynchronous()))},
		[2]string{"Log protection", s.GetLogProtection()}, [2]string{"Latency protection", describeLatency(s)},
		[2]string{"Log failure", s.GetLogFailure()}, [2]string{"Bandwidth", DescribeLimits(s)},
		[2]string{"Compression", listed(s.GetCompression(), OnlyIf(m.GetConnected() && s.GetCompression() == "auto" &&
			t.GetCompression() != "", "now "+t.GetCompression()))},
		[2]string{"Connections", fmt.Sprintf("%d of %d, ended by %s of silence", t.GetConnections(), s.GetConnections(),
			kit.Span(s.GetTimeout()))},
		[2]string{"Round trip", OnlyIf(m.GetConnected(), kit.Span(t.GetRoundTrip()))},
		[2]string{"Verification", OnlyIf(m.GetVerification() != nil, describeVerification(m.GetVerification()))})
}

func ReplicaExplain(a *kit.App, verb string) *cobra.Command {
	return overReplicas(a, verb, "Explain why a link is not synchronous, and what a failure would cost",
		eachReplica(a, explainReplica))
}

func explainReplica(a *kit.App, w io.Writer, r *v1.ReplicaInfo) {
	a.WriteNotes(w, fmt.Sprintf("%s (%s): %s", volumecmd.RefOf(r), r.GetState(), r.GetSummary()))
	if r.GetThrottle() != "" {
		a.WriteNotes(w, "! "+r.GetThrottle())
	}
	if r.GetBunkerOf() != "" {
		return
	}
	for _, m := range LinksOf(r) {
		from, to, s := r.GetSite(), m.GetSite(), m.GetSettings()
		if r.GetRole() != states.RolePrimary {
			from, to = to, from
		}
		fmt.Fprintf(w, "\nThe link from %s to %s is %s.\n", from, to, describeMode(m))
		why, next := m.GetWhyNotSynchronous(), m.GetNext()
		if m.GetSynchronous() {
			why = "it has caught up, and " + map[bool]string{false: "flushes", true: "all writes"}[s.GetEveryWrite()] +
				" wait for it"
		} else if isCovered(m) {
			why = "flushes wait for the bunker, whose log reaches back to the last write that " + to + " has"
		} else if m.GetReliesOn() != "" {
			why = "bunker " + m.GetReliesOn() + " does not cover it now: " + m.GetWhyNotCovered()
		} else if !wantsSynchronous(s) {
			why = "its setting synchronous is off"
			next = cmp.Or(next,
				fmt.Sprintf("to change that, at %s: holdfast replica set %s --site %s --synchronous override",
					from, volumecmd.RefOf(r), to))
		}
		kit.Pairs(w, [2]string{"  Why", why}, [2]string{"  Now", m.GetSummary()},
			[2]string{"  Last error", OnlyIf(!m.GetConnected(), m.GetTraffic().GetError())},
			[2]string{"  If " + from + " is lost", explainLoss(r, m)},
			[2]string{"  While the link is down", explainCut(m)}, [2]string{"  Next", next})
	}
}

// IfSiteIsLost says what the loss of a site means for a replica, with a line for each link that it concerns.
func IfSiteIsLost(r *v1.ReplicaInfo, lost string) (lines []string) {
	for _, m := range LinksOf(r) {
		secondary := kit.Either(r.GetRole() == states.RolePrimary, m.GetSite(), r.GetSite())
		switch lost {
		case cmp.Or(m.GetReliesOn(), r.GetReliesOn()):
			lines = append(lines, "a takeover at "+secondary+" then loses the writes that have not arrived there")
		case r.GetPrimary():
			lines = append(lines, "at "+secondary+", "+explainLoss(r, m))
		case secondary:
			lines = append(lines, "at "+r.GetPrimary()+", "+explainCut(m))
		}
	}
	if len(lines) == 0 {
		return []string{"this site knows no link to " + lost + "; ask the replica's Primary"}
	}
	return lines
}

// explainLoss words the judgement of a link's Secondary.
func explainLoss(r *v1.ReplicaInfo, m *v1.ReplicaMember) string {
	f := secondaryFitness(r, m)
	heard := OnlyIf(f.GetAge() != nil, ", as last heard "+roughly(f.GetAge().AsDuration())+" ago")
	switch verdict := f.GetVerdict(); {
	case f.GetLoss() == "term":
		return "a takeover " + losesTerm(r)
	case verdict == "goes back" && r.GetKept() != nil:
		return "a takeover goes back to the state of " + TimeOf(r.GetKept())
	case verdict == "goes back":
		return "a takeover goes back to the state before the resynchronisation" + heard
	case verdict == "unfit":
		return "a takeover needs --force: " + whyUnfit(f) + heard
	case verdict == "impossible":
		return "no takeover is possible: " + whyUnfit(f) + heard
	case !SecondaryUsable(r, m):
		return "it is not known here whether a takeover is possible"
	case isCovered(m):
		return "a takeover loses nothing that was flushed, if bunker " + m.GetReliesOn() + " survives" + heard
	case r.GetReliesOn() != "" && r.GetBunkerObstacle() == "":
		return "a takeover gets all that bunker " + r.GetReliesOn() + " has, if that survives. The Primary knows " +
			"whether that is every flushed write"
	case f.GetLoss() == "unflushed" && r.GetRole() != states.RolePrimary && !m.GetConnected():
		return "a takeover loses nothing that was flushed while the link was up. Later writes are lost if somebody " +
			"there has stopped the link, changed its setting or deleted the replica"
	case f.GetLoss() == "unflushed" || m.GetSynchronous():
		return "a takeover loses nothing that was flushed" + heard
	case r.GetRole() != states.RolePrimary:
		return "a takeover loses what was written after " + cmp.Or(TimeOf(r.GetLastWrite()), "the first copy")
	case m.GetState() == states.LinkResynchronising:
		return "a takeover loses all that was written since that site was last current"
	case describeBehind(m) == "":
		return "a takeover loses the writes that have not arrived; it is not known how many"
	case m.GetBehindBytes() == 0:
		return "a takeover loses what is on its way, which is nothing now"
	}
	return "a takeover loses the newest writes: " + describeBehind(m)
}

func losesTerm(r *v1.ReplicaInfo) string {
	return "loses all that " + r.GetPrimary() + " has written since it became the Primary"
}

func explainCut(m *v1.ReplicaMember) string {
	switch s := m.GetSettings(); {
	case m.GetState() == states.LinkStopped:
		return "writes go on: no protection counts while the link is stopped"
	case s.GetSynchronous() == "fail" && !m.GetSynchronous():
		return "writes fail (synchronous is fail), but only if the link has been synchronous since the last " +
			"takeover or stop"
	case s.GetSynchronous() == "fail":
		return "writes wait for the link's time-out, and then fail (synchronous is fail)"
	case s.GetLatencyProtection() == "fail":
		return "writes go on up to a high mark, then fail (latency protection is fail)"
	case s.GetLogProtection() == "fail":
		return "writes go on until the log is full, then fail (log protection is fail)"
	case s.GetLogProtection() == "off" || s.GetLogProtection() == "override":
		return "writes go on; after a full log the link is stale until it is resumed"
	}
	return "writes go on; after a full log the change map says what to copy"
}
