package kinds

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// unforeseen are the changes whose refusal may come after another change, each with the reason why that is bearable.
var unforeseen = map[string]string{
	"OnlineGroup":         "all is made, and the group can be started later",
	"SwitchSite":          "the other site judges it only once the replicas agree",
	"YieldGroup":          "a site that has stopped the group has no reason to refuse it",
	"SetVolume":           "it takes the run's own tag off",
	"MakePlainFS":         "its failure is only a note",
	"ExamineFS":           "it needs the replayed log, and changes nothing",
	"CreateSnapshots":     "the run deletes the volumes that it has made",
	"CreateGuestState":    "the run deletes the volumes that it has made",
	"DissociateSnapshots": "the guest works without it",
	"WithdrawInvitation":  "after a theft, each secret that can be replaced is",
	"Rotate":              "after a theft, each secret that can be replaced is",
	"RotateSiteKey":       "after a theft, each secret that can be replaced is",
	"RemoveSecondary":     "no disk group may keep the trust in a site alive; the result names what is left",
	"DeleteReplica":       "no disk group may keep the trust in a site alive; the result names what is left",
	"UnpairSite":          "no disk group may keep the trust in a site alive; the result names what is left",
	"RemoveCluster":       "it has no dry run, so the plan makes the same checks itself",
	// These are for single scenarios.
	"election after a restore: TakeoverGroup": "it can be judged only once the other site has stopped",
	"add a held group: OfflineGroup":          "the group does not exist before",
}

// subjectOf a request is the change that it makes, or asks about.
func subjectOf(request proto.Message) string {
	name := proto.MessageName(request).Name()
	switch q := request.(type) {
	case *v1.RehearseCommandRequest:
		name = q.Command.MessageName().Name()
	case *v1.RehearseOperationsRequest:
		return "OfflineGroup"
	case *v1.DiffRequest:
		return "Apply"
	case *v1.ListSitesRequest:
		return "PairSite"
	}
	return strings.TrimSuffix(string(name), "Request")
}

// refusing daemons never make one kind of change, and say so if they are asked.
type refusing struct {
	model
	subject string
	made    []string
}

func (r *refusing) answer(to operation.Target, q proto.Message) (proto.Message, error) {
	if _, is := q.(*v1.RestoreSnapshotsRequest); is && subjectOf(q) == r.subject {
		return nil, errRefused // without its effect, which only another restore could undo
	}
	m, err := r.model.answer(to, q)
	if err == nil && subjectOf(q) == r.subject {
		return nil, errRefused
	}
	if isChange(q) && !slices.Contains(r.made, subjectOf(q)) {
		r.made = append(r.made, subjectOf(q))
	}
	return m, err
}

func changesDespite(t *testing.T, c scenario, refused string) []string {
	s, request := newSimulation(t, c)
	daemons := &refusing{model: s.model, subject: refused}
	s.model = daemons
	_ = s.command(request) // the plan refuses, or the run
	if m, ok := daemons.model.(pausing); ok && refused != "" && m.leftover() == "" {
		return nil
	}
	return daemons.made
}

func TestARefusalComesBeforeAnyChange(t *testing.T) {
	for _, c := range scenarios {
		for _, change := range changesDespite(t, c, "") {
			if unforeseen[change] != "" || unforeseen[c.name+": "+change] != "" {
				continue
			}
			if made := changesDespite(t, c, change); len(made) > 0 {
				t.Errorf("%s: %s is refused after %v", c.name, change, made)
			}
		}
	}
}

// olderMaster has no dry run of a deletion, and replicates one volume.
type olderMaster struct {
	model
	replicated string
}

func (m olderMaster) answer(to operation.Target, q proto.Message) (proto.Message, error) {
	switch q.(type) {
	case *v1.RehearseCommandRequest:
		return nil, operation.Refuse(errcode.Invalid, "", "no dry run")
	case *v1.ListReplicasRequest:
		r := &v1.ReplicaInfo{Volumes: []*v1.ReplicaVolume{{Name: m.replicated}}}
		return &v1.ListReplicasResponse{Replicas: []*v1.ReplicaInfo{r}}, nil
	}
	return m.model.answer(to, q)
}

func TestDeletionAtAnOlderMaster(t *testing.T) {
	c := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == "fs delete" })]
	for replicated, goes := range map[string]bool{"idle": false, "home": true} {
		s, request := newSimulation(t, c)
		s.model = olderMaster{s.model, replicated}
		if err := s.command(request); s.model.reached() != goes || !goes && s.changes > 0 {
			t.Errorf("%s is replicated: %d changes, %v", replicated, s.changes, err)
		}
	}
}
