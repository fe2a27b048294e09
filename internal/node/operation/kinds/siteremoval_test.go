package kinds

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

var removeEast = &v1.RemoveClusterRequest{Name: "east"}

// partingSites is west, which shares one replica with east. Exactly the changes of the goal must happen, in order.
type partingSites struct {
	replica   *v1.ReplicaInfo
	did, goal []string
}

func parting(primary string, connected, usable bool, goal ...string) func(*testing.T) model {
	r := &v1.ReplicaInfo{Group: "a", Name: "db", Site: "west", Role: states.RoleSecondary, Primary: primary,
		Usable: usable, Members: []*v1.ReplicaMember{{Site: "east", Connected: connected}}}
	if primary == r.Site {
		r.Role = states.RolePrimary
	}
	goal = append(goal, "distrust")
	return func(*testing.T) model { return &partingSites{replica: r, goal: goal} }
}

func (s *partingSites) reached() bool  { return slices.Equal(s.did, s.goal) }
func (s *partingSites) endanger() bool { return false }

func (s *partingSites) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ListGlobalRequest:
		return &v1.ListGlobalResponse{Sites: []*v1.GlobalSite{{Name: "west", Local: true}, {Name: "east"}}}, nil
	case *v1.ListSitesRequest:
		return &v1.ListSitesResponse{Sites: s.pairings()}, nil
	case *v1.ShowReplicaRequest:
		return &v1.ShowReplicaResponse{Replica: s.replica}, nil
	case *v1.RemoveSecondaryRequest:
		if to.Site != "" {
			return &v1.RemoveSecondaryResponse{}, s.do(to.Site+" removes "+q.Site, q.Group == "theirs")
		}
		return &v1.RemoveSecondaryResponse{}, s.do("remove "+q.Site, q.Force)
	case *v1.DeleteReplicaRequest:
		return &v1.DeleteReplicaResponse{}, s.do("delete", q.Force && !q.Abandon)
	case *v1.UnpairSiteRequest:
		return &v1.UnpairSiteResponse{}, s.do("unpair", q.Force)
	case *v1.RemoveClusterRequest:
		return &v1.RemoveClusterResponse{}, s.do("distrust", true)
	}
	return nil, fmt.Errorf("west expects no %T", request)
}

func (s *partingSites) pairings() []*v1.SiteInfo {
	north := &v1.SiteInfo{Group: "b", Name: "north"}
	east := &v1.SiteInfo{Group: "a", Name: "east", RemoteGroup: "theirs"}
	if slices.Contains(s.did, "unpair") {
		return []*v1.SiteInfo{north}
	}
	if len(s.did) == 0 {
		east.Replicas = []string{"db"}
	}
	return []*v1.SiteInfo{north, east}
}

func (s *partingSites) do(what string, isValid bool) error {
	if !isValid {
		return errRefused
	}
	if slices.Contains(s.did, what) {
		return operation.Refuse(errcode.NotFound, "", "it is gone")
	}
	s.did = append(s.did, what)
	return nil
}
