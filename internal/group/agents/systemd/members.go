package systemd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A target or a oneshot service may only stand for other units, as Debian's postgresql.service does. It starts these
// members, and they are PartOf it or bound to it. systemd neither waits for them nor fails with them, so the agent
// does.

// A member is a service that does the work of such a wrapper.
type member struct {
	unit
	state unitState
	// wrapper is the unit that starts it.
	wrapper string
}

// members of a unit, through nested wrappers. Those that are resources of the group speak for themselves.
func (u unit) members(ctx context.Context) (all []member, _ error) {
	seen := []string{u.name}
	wrapperOf := map[string]string{}
	for i := 0; i < len(seen); i++ {
		next := unit{h: u.h, key: u.key, name: seen[i]}
		s, err := next.lookUp(ctx)
		if err != nil {
			return nil, err
		}
		isTarget := filepath.Ext(next.name) == ".target"
		if i > 0 && !isTarget && word(s.unit, "LoadState") == "loaded" {
			all = append(all, member{next, s, wrapperOf[next.name]})
		}
		if !isTarget && word(s.own, "Type") != "oneshot" {
			continue
		}
		for _, name := range s.related("ConsistsOf", "BoundBy") {
			started := slices.Contains(s.related("Wants", "Requires", "BindsTo"), name)
			runs := filepath.Ext(name) == ".service" || filepath.Ext(name) == ".target"
			if started && runs && !slices.Contains(seen, name) && !buses.Of(u.h).inGroup(u.key.Group, name) {
				seen = append(seen, name)
				wrapperOf[name] = next.name
			}
		}
	}
	return all, nil
}

// judgeMembers corrects what a monitor has found of their wrapper.
func (u unit) judgeMembers(ctx context.Context, r agent.Result) agent.Result {
	members, err := u.members(ctx)
	if err != nil {
		return host.Failed(err)
	}
	wrapper := r.State
	for _, m := range members {
		r.WatchedPartly = r.WatchedPartly || r.Watched
		r.Watched = false
		own := m.judge(ctx, m.state, false)
		met, _ := m.state.unit["ConditionResult"].Value().(bool)
		stays := word(m.state.own, "Type") != "oneshot"
		ended := own.State == v1.ResourceState_RESOURCE_STATE_OFFLINE && met && stays
		outlives := own.State == v1.ResourceState_RESOURCE_STATE_ONLINE && stays
		switch {
		case wrapper == v1.ResourceState_RESOURCE_STATE_ONLINE && ended:
			r.State = own.State
			r.Message = own.Message
		case wrapper == v1.ResourceState_RESOURCE_STATE_OFFLINE && outlives:
			r.State = own.State
			r.Message = fmt.Sprintf("%s runs without %s", m.name, u.name)
		}
		if why := m.unguardedMember(ctx); why != "" && r.Unguarded == "" {
			r.Unguarded = why
		}
	}
	return r
}

// startsByItself says how systemd would start a member where the cluster does not want it; empty: it would not.
func (m member) startsByItself() string {
	if restart := word(m.state.own, "Restart"); restart != "" && restart != "no" {
		return m.restarts(restart)
	}
	other := func(name string) bool { return name != m.wrapper && filepath.Ext(name) == ".target" }
	enabled := word(m.state.unit, "UnitFileState") == "enabled"
	if enabled && slices.ContainsFunc(m.state.related("WantedBy", "RequiredBy"), other) {
		return m.enabled()
	}
	return ""
}

// startsSomething fails for a target that wants only units that are masked or missing. It would be active all the same,
// and nothing marks those units as its members.
func (u unit) startsSomething(ctx context.Context, s unitState) (lacking error) {
	if filepath.Ext(u.name) != ".target" {
		return nil
	}
	for _, name := range slices.Sorted(slices.Values(s.related("Wants", "Requires", "BindsTo"))) {
		wanted := unit{h: u.h, key: u.key, name: name}
		path, err := wanted.load(ctx)
		if err != nil {
			return err
		}
		state, err := wanted.look(ctx, path, false)
		if err != nil {
			return err
		}
		load := word(state.unit, "LoadState")
		if load != "loaded" {
			lacking = fmt.Errorf("%s would start nothing: %w", u.name, wanted.notLoaded(load))
		} else if filepath.Ext(name) != ".target" || slices.Contains(s.related("ConsistsOf", "BoundBy"), name) {
			return nil // other targets, such as network-online.target, only come before it
		}
	}
	return lacking
}

// membersFit says why a member can't be left to the cluster.
func (u unit) membersFit(ctx context.Context) error {
	members, err := u.members(ctx)
	for _, m := range members {
		if why := m.startsByItself(); why != "" {
			return errors.New(why)
		}
	}
	return err
}

func (m member) unguardedMember(ctx context.Context) string {
	if why := m.startsByItself(); why != "" {
		return why
	}
	if err := m.outliveCluster(ctx, m.state); err != nil {
		return fmt.Sprintf("at a shutdown, systemd may stop %s before the cluster does: %v", m.name, err)
	}
	return ""
}

// awaitMembers that the start of their wrapper has not waited for. The next monitor judges them.
func (u unit) awaitMembers(ctx context.Context) error {
	members, err := u.members(ctx)
	for _, m := range members {
		if m.jobType(ctx, m.state) == "" {
			continue
		}
		if _, err := buses.Of(u.h).job(ctx, "StartUnit", m.name); err != nil {
			return m.wrong(err)
		}
	}
	return err
}

// withMembers does something with a unit, and then with each of its members.
func (u unit) withMembers(ctx context.Context, do func(unit, context.Context) error) error {
	if err := do(u, ctx); err != nil {
		return err
	}
	members, err := u.members(ctx)
	for _, m := range members {
		if err := do(m.unit, ctx); err != nil {
			return err
		}
	}
	return err
}

// stopWithMembers asks for the stops of all members at once, so that only systemd's order makes one wait for another.
// At a shutdown, none of them begins before it is asked for.
func (u unit) stopWithMembers(ctx context.Context, stop func(unit, context.Context) error) error {
	if err := stop(u, ctx); err != nil {
		return err
	}
	members, err := u.members(ctx)
	errs := make([]error, len(members))
	var stops sync.WaitGroup
	for i, m := range members {
		stops.Go(func() { errs[i] = stop(m.unit, ctx) })
	}
	stops.Wait()
	return errors.Join(append(errs, err)...)
}
