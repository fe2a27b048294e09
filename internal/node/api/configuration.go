package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// attempts of a change that names no base revision, when others change the
// configuration at the same moment.
const attempts = 5

// How far a change goes.
type howFar int

const (
	compare howFar = iota // only say what differs
	tryOut                // also ask whether it would be refused now
	commit
)

// change checks a new configuration made from the present one and has it
// committed in its place. Nothing is committed when nothing differs.
func (s *server) change(ctx context.Context, base uint64, far howFar, make func(*look) (*v1.Configuration, []config.Fault)) (*v1.ApplyResponse, error) {
	for attempt := 1; ; attempt++ {
		l, err := s.look(ctx)
		if err != nil {
			return nil, err
		}
		if base != 0 && base != l.GetConfigRevision() {
			return nil, fail(CodeStale,
				"get the current one with holdfast export, repeat your change on it, and apply that",
				"the change was made from revision %d of the configuration, and somebody has changed it since: it is at revision %d", base, l.GetConfigRevision())
		}
		if far == compare {
			l.hideFromUsers(ctx)
		}
		cfg, faults := make(l)
		old, types := state.Configuration(l.State), catalog.Types()
		cfg = config.Complete(cfg, types)
		faults = append(faults, config.CheckContext(ctx, cfg, types, catalog.Check)...)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		faults = append(faults, l.unknownContainers(cfg)...)
		faults = append(faults, l.unknownType(cfg, "ReplicaSnapshot", state.SitesProtocol, "ReplicaSnapshot")...)
		faults = append(faults, l.unknownReplication(cfg)...)
		faults = append(faults, l.checkGlobalGroups(cfg)...)
		faults = append(faults, l.unknownTriggerSettings(cfg)...)
		faults = append(faults, l.unknownHints(cfg)...)
		faults = append(faults, l.unknownGuestState(old, cfg)...)
		faults = append(faults, l.unknownCFSShares(cfg)...)
		faults = append(faults, l.unknownPointZones(cfg)...)
		newClashes, oldClashes := l.clashes(cfg)
		faults = append(faults, newClashes...)
		faults = append(faults, l.unsafeLinkChanges(cfg)...)
		if faults = slices.Concat(faults, typeFiles(old, cfg), l.tooNew(cfg.GetCluster())); len(faults) > 0 {
			return nil, badConfig(faults)
		}
		if far != compare && !callerOf(ctx).administrator {
			if faults := config.Forbidden(old, cfg); len(faults) > 0 {
				return nil, forbidden(faults)
			}
		}
		notes := append(config.LintQuorum(cfg, len(l.GetWitness().GetPoints())),
			config.Lint(cfg, types, storage.Together)...)
		notes = slices.Concat(notes, oldClashes, unsupportedAgents(cfg), l.absentFromLinkChange(cfg), l.zoneNotes(cfg))
		resp := &v1.ApplyResponse{
			Changes: config.DiffHidden(old, cfg), Notes: wireFaults(notes), ConfigRevision: l.GetConfigRevision(),
		}
		resp.Notes = append(resp.Notes, atNextStart(l.State, cfg)...)
		if far == compare || len(resp.Changes) == 0 {
			return resp, nil
		}
		c := &statepb.Command{Change: &statepb.Command_Configure{
			Configure: &statepb.Configure{BaseRevision: l.GetConfigRevision(), Configuration: cfg}}}
		if far == tryOut {
			return resp, tryOn(l.State, c)
		}
		err = s.submit(withChanges(ctx, resp.GetChanges()), c)
		var refused *connect.Error
		if base == 0 && attempt < attempts && errors.As(err, &refused) && refused.Code() == connect.CodeAborted {
			continue
		}
		if err != nil {
			return nil, err
		}
		after, err := s.b.State(ctx)
		if err != nil {
			return nil, Answered(err)
		}
		resp.ConfigRevision = after.GetConfigRevision()
		return resp, nil
	}
}

// hideFromUsers takes the secrets out of the state unless an administrator calls. Documents are then compared with what
// their sender may see: neither a fault nor "no difference" gives a secret away.
func (l *look) hideFromUsers(ctx context.Context) {
	if !callerOf(ctx).administrator {
		l.State = secret.Hide(l.State)
	}
}

// tooNew refuses settings that a member with an older program would ignore.
func (l *look) tooNew(cl *v1.Cluster) (faults []config.Fault) {
	check := func(path, value string, has func(*v1.Cluster) bool) {
		if has(cl) && !has(l.GetCluster()) && l.GetProtocol() < state.AutoProtocol {
			faults = append(faults, config.Fault{Path: path,
				Problem: "can't " + value + " while a member runs an older release",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	check("cluster, timers.peerinact", "be auto", func(c *v1.Cluster) bool { return c.GetTimers().GetPeerinactAuto() })
	check("cluster, restrictGroupAdministrators", "be true", (*v1.Cluster).GetRestrictGroupAdministrators)
	check("cluster, console", "be set", func(c *v1.Cluster) bool { return c.GetConsole() != nil })
	check("cluster, notifiers", "have a urlFile", func(c *v1.Cluster) bool {
		return slices.ContainsFunc(c.GetNotifiers(), func(n *v1.Notifier) bool {
			return n.GetWebhook().GetUrlFile() != ""
		})
	})
	return faults
}

func forbidden(faults []config.Fault) error {
	var all []string
	for _, f := range faults {
		all = append(all, f.Path+": "+f.Problem)
	}
	return fail(CodeRole, "an administrator of the cluster can apply it, or allow it under groupGrants of the cluster",
		"an administrator of a group may not configure this: %s", atMost(all, 5))
}

// atNextStart says what runs with attributes that are changed: it keeps those with which it was started.
func atNextStart(s *statepb.State, cfg *v1.Configuration) (out []*v1.Fault) {
	types, groups := map[string]*v1.ResourceType{}, map[string]*v1.Group{}
	for _, t := range cfg.GetTypes() {
		types[t.GetName()] = t
	}
	for _, g := range cfg.GetGroups() {
		groups[g.GetName()] = g
	}
	for _, k := range state.StartedOtherwise(s, types, groups) {
		if len(k.Changed) > 0 {
			out = append(out, &v1.Fault{
				Note: true, Path: fmt.Sprintf("group %s, resource %s", k.Group, k.Resource),
				Problem: fmt.Sprintf("runs on %s and keeps %s as it was started with until it is offline", k.Node, strings.Join(k.Changed, ", ")),
				Fix:     "to apply the new values, take it offline and online again",
			})
		}
	}
	return out
}

// tryOn applies a command to a copy.
func tryOn(s *statepb.State, c *statepb.Command) error {
	trial, err := state.Unmarshal(state.Marshal(s))
	if err != nil {
		return Answered(err)
	}
	c.Format = state.Format
	if r := state.Apply(trial, c).Refused; r != nil {
		return Answered(&Refusal{Code: r.Code, Message: r.Message})
	}
	return nil
}

func wireFaults(faults []config.Fault) (out []*v1.Fault) {
	for _, f := range faults {
		out = append(out, &v1.Fault{Path: f.Path, Problem: f.Problem, Fix: f.Fix, Note: f.Note})
	}
	return out
}

func badConfig(faults []config.Fault) error {
	what := fmt.Sprintf("the configuration has %s; nothing was changed", human.Count(len(faults), "fault"))
	return failWith(&v1.ErrorDetail{Code: CodeBadConfig, Faults: wireFaults(faults)}, what)
}

type configServer struct{ *server }

func (s *configServer) Apply(ctx context.Context, req *connect.Request[v1.ApplyRequest]) (*connect.Response[v1.ApplyResponse], error) {
	m := req.Msg
	if faults := config.TooLarge(m.GetDocuments()); faults != nil {
		return nil, badConfig(faults)
	}
	far := commit
	if m.GetDryRun() {
		far = tryOut
	}
	resp, err := s.change(ctx, m.GetBaseRevision(), far, func(l *look) (*v1.Configuration, []config.Fault) {
		return config.Merge(state.Configuration(l.State), m.GetDocuments(), m.GetPrune())
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(resp), nil
}

func (s *configServer) Diff(ctx context.Context, req *connect.Request[v1.DiffRequest]) (*connect.Response[v1.DiffResponse], error) {
	if faults := config.TooLarge(req.Msg.GetDocuments()); faults != nil {
		return nil, badConfig(faults)
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := s.change(ctx, 0, compare, func(l *look) (*v1.Configuration, []config.Fault) {
		return config.Merge(state.Configuration(l.State), req.Msg.GetDocuments(), req.Msg.GetPrune())
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.DiffResponse{Source: l.source(), Changes: resp.GetChanges(), Notes: resp.GetNotes(), ConfigRevision: resp.GetConfigRevision()}), nil
}

func (s *configServer) Export(ctx context.Context, req *connect.Request[v1.ExportRequest]) (
	*connect.Response[v1.ExportResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	cfg := state.Configuration(l.State)
	if revision := req.Msg.GetRevision(); revision != 0 {
		if cfg, _, err = l.rewind(revision); err != nil {
			return nil, err
		}
	}
	if req.Msg.GetHideSecrets() || !callerOf(ctx).administrator {
		cfg = secret.Hide(cfg)
	} else if found := secret.Find(cfg); len(found) > 0 {
		s.noteSecret(ctx, procedureName(req.Spec()), strings.Join(found, ", "))
	}
	return connect.NewResponse(&v1.ExportResponse{Source: l.source(), Configuration: cfg}), nil
}

type typeServer struct{ *server }

func (s *typeServer) List(ctx context.Context, _ *connect.Request[v1.ListTypesRequest]) (*connect.Response[v1.ListTypesResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ListTypesResponse{Source: l.source(), Types: sortedValues(l.GetTypes())}), nil
}

func (s *typeServer) Show(ctx context.Context, req *connect.Request[v1.ShowTypeRequest]) (*connect.Response[v1.ShowTypeResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	t := l.GetTypes()[req.Msg.GetType()]
	if t == nil {
		return nil, notFound("type", req.Msg.GetType(), l.GetTypes())
	}
	return connect.NewResponse(&v1.ShowTypeResponse{Source: l.source(), Type: t, EffectiveLimits: config.EffectiveLimits(t, nil)}), nil
}
