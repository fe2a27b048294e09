package state

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Each change of the configuration keeps the objects that it replaces. So an earlier revision is the present one with
// the later changes taken back, and the history costs what has changed, not a hundred configurations.

// HistoryProtocol is the first protocol whose programs all keep that history.
const HistoryProtocol = 4

const (
	keepVersions = 100
	// keepVersionBytes bounds what each snapshot carries. The last change stays even if it is larger.
	keepVersionBytes = 8 << 20
)

// mayConfigure lists the commands that can call configChanged.
func mayConfigure(c *pb.Command) bool {
	switch c.GetChange().(type) {
	case *pb.Command_Configure, *pb.Command_SetFrozen, *pb.Command_Enable, *pb.Command_Enroll, *pb.Command_RemoveNode:
		return true
	}
	return false
}

// written is the configuration without the types that are part of Holdfast.
func written(s *pb.State) *v1.Configuration {
	c := Configuration(s)
	c.Types = slices.DeleteFunc(c.Types, (*v1.ResourceType).GetBundled)
	return c
}

// beforeChange returns what keepVersion needs; nil: the command adds nothing to the history.
func (a *applier) beforeChange() *v1.Configuration {
	if a.s.GetProtocol() < HistoryProtocol || !mayConfigure(a.c) {
		return nil
	}
	return written(a.s)
}

// keepVersion adds the command to the history, if it has changed the configuration.
func (a *applier) keepVersion(old *v1.Configuration) {
	if old == nil || old.Revision == a.s.ConfigRevision {
		return
	}
	now := written(a.s)
	v := &pb.ConfigVersion{Revision: now.Revision, TimeMs: a.c.GetTimeMs()}
	if by := a.c.GetAudit(); by != nil {
		v.By = &pb.Audit{Who: by.Who, From: by.From, Procedure: by.Procedure}
	}
	before := &v1.Configuration{}
	if !proto.Equal(old.Cluster, now.Cluster) {
		before.Cluster = old.Cluster
	}
	before.Nodes, v.AddedNodes = replaced(old.Nodes, now.Nodes)
	before.Types, v.AddedTypes = replaced(old.Types, now.Types)
	before.Groups, v.AddedGroups = replaced(old.Groups, now.Groups)
	v.Before = Marshal(before)
	a.s.ConfigHistory = newestVersions(append(a.s.ConfigHistory, v))
}

func newestVersions(all []*pb.ConfigVersion) []*pb.ConfigVersion {
	size := 0
	for i, v := range slices.Backward(all) {
		size += proto.Size(v)
		if count := len(all) - i; count > keepVersions || count > 1 && size > keepVersionBytes {
			return slices.Delete(all, 0, i+1)
		}
	}
	return all
}

type object interface {
	proto.Message
	GetName() string
}

func byName[T object](list []T) map[string]T {
	m := make(map[string]T, len(list))
	for _, o := range list {
		m[o.GetName()] = o
	}
	return m
}

// replaced returns the old objects that are changed or gone, and the names of the new ones.
func replaced[T object](old, now []T) (before []T, added []string) {
	rest := byName(now)
	for _, o := range old {
		if !proto.Equal(o, rest[o.GetName()]) {
			before = append(before, o)
		}
		delete(rest, o.GetName())
	}
	return before, SortedKeys(rest)
}

// takeBack undoes replaced. It also returns the objects that it has taken out.
func takeBack[T object](now, before []T, added []string) (old, after []T) {
	all := byName(now)
	for _, name := range slices.Concat(SortedKeys(byName(before)), added) {
		if o, ok := all[name]; ok {
			after = append(after, o)
			delete(all, name)
		}
	}
	maps.Copy(all, byName(before))
	return slices.Collect(values(all)), after
}

// A Version is a change of the configuration. Old and New have only the objects that it has touched.
type Version struct {
	*pb.ConfigVersion
	Old, New *v1.Configuration
}

// OldestRevision is as far as Rewind goes.
func OldestRevision(s *pb.State) uint64 {
	if len(s.GetConfigHistory()) == 0 {
		return s.GetConfigRevision()
	}
	return s.ConfigHistory[0].GetRevision() - 1
}

// Rewind returns the configuration of a revision, without the types that are part of Holdfast, and the changes since
// then, oldest first.
func Rewind(s *pb.State, revision uint64) (*v1.Configuration, []Version, error) {
	if revision < OldestRevision(s) || revision > s.GetConfigRevision() {
		return nil, nil, fmt.Errorf("there is no revision %d of the configuration: the cluster has %d to %d",
			revision, OldestRevision(s), s.GetConfigRevision())
	}
	c := written(s)
	var since []Version
	for _, kept := range slices.Backward(s.GetConfigHistory()) {
		if kept.GetRevision() <= revision {
			break
		}
		v := Version{kept, &v1.Configuration{}, &v1.Configuration{}}
		if err := proto.Unmarshal(kept.GetBefore(), v.Old); err != nil {
			return nil, nil, fmt.Errorf("revision %d of the configuration is damaged: %w", kept.GetRevision(), err)
		}
		if v.Old.Cluster != nil {
			v.New.Cluster = c.Cluster
			c.Cluster = v.Old.Cluster
		}
		c.Nodes, v.New.Nodes = takeBack(c.Nodes, v.Old.Nodes, kept.GetAddedNodes())
		c.Types, v.New.Types = takeBack(c.Types, v.Old.Types, kept.GetAddedTypes())
		c.Groups, v.New.Groups = takeBack(c.Groups, v.Old.Groups, kept.GetAddedGroups())
		since = append(since, v)
	}
	c.Revision = revision
	slices.Reverse(since)
	return c, since, nil
}
