package kinds

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

var keyScenarios = []scenario{
	{"rotate-all", &v1.RotateAllRequest{Stolen: []string{"n2"}}, func(t *testing.T) model {
		return &theft{t: t, token: true, replaced: map[v1.Rotatable]bool{}}
	}},
}

// theft is a cluster whose node n2 is stolen.
type theft struct {
	t                          *testing.T
	removed, token, replicaKey bool
	replaced                   map[v1.Rotatable]bool
}

func (s *theft) reached() bool  { return !s.token && s.replicaKey && len(s.replaced) == 2 }
func (s *theft) endanger() bool { return false }

func (s *theft) answer(_ operation.Target, request proto.Message) (proto.Message, error) {
	const authority = v1.Rotatable_ROTATABLE_AUTHORITY
	switch q := request.(type) {
	case *v1.SecurityRequest:
		if !s.removed {
			return &v1.SecurityResponse{Nodes: []*v1.NodeSecurity{{Node: "n2"}}}, nil
		}
	case *v1.RemoveNodeRequest:
		if s.removed {
			return nil, errMissing
		}
		s.removed = !q.DryRun
	case *v1.ListInvitationsRequest:
		if s.token {
			return &v1.ListInvitationsResponse{Invitations: []*v1.InvitationInfo{{Id: "a"}}}, nil
		}
	case *v1.WithdrawInvitationRequest:
		s.token = false
	case *v1.RotateRequest:
		if !s.removed || q.What != authority && !s.replaced[authority] {
			s.t.Fatalf("the thief gets the new %v", q.What)
		}
		s.replaced[q.What] = true
		s.token = s.token || q.What == authority // the thief's last deed
	case *v1.ListDiskGroupsRequest:
		return &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{{Name: "data"}}}, nil
	case *v1.ListSitesRequest:
		return &v1.ListSitesResponse{Sites: []*v1.SiteInfo{{Name: "west"}}}, nil
	case *v1.RotateSiteKeyRequest:
		s.replicaKey = s.replaced[authority]
	}
	return emptyAnswer(request)
}

func TestEachKindHasAPhrase(t *testing.T) {
	for _, c := range scenarios {
		request, _ := anypb.New(c.request)
		const start = "RunService/Start"
		if audit.Describe("", "", start, &v1.StartRunRequest{Request: request}).Action == audit.Purpose(start) {
			t.Errorf("%T has no row among the operations of internal/base/audit", c.request)
		}
	}
}
