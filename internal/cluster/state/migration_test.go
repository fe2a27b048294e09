package state

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestNoHoldDuringMigration(t *testing.T) {
	holds := map[string]func(*pb.State) *pb.Command{
		"freeze": func(*pb.State) *pb.Command {
			return &pb.Command{Change: &pb.Command_SetFrozen{SetFrozen: &pb.SetFrozen{Group: "web", Frozen: true}}}
		},
		"maintenance": func(s *pb.State) *pb.Command {
			s.GroupStatus["web"].SwitchingOff = "for the maintenance"
			begin := &pb.SetMaintenance{Group: "web", Node: "n1"}
			return &pb.Command{Change: &pb.Command_SetMaintenance{SetMaintenance: begin}}
		},
		"configuration": func(s *pb.State) *pb.Command {
			change := &pb.Configure{BaseRevision: s.ConfigRevision, Configuration: Configuration(s)}
			change.Configuration.Groups[0].Frozen = true
			return &pb.Command{Change: &pb.Command_Configure{Configure: change}}
		},
	}
	steps := []pb.MigrationStep{
		pb.MigrationStep_MIGRATION_STEP_AWAIT,
		pb.MigrationStep_MIGRATION_STEP_SEND,
		pb.MigrationStep_MIGRATION_STEP_RECEIVE,
	}
	for name, hold := range holds {
		for _, step := range steps {
			t.Run(name+"/"+step.String(), func(t *testing.T) {
				s := three(t)
				s.Protocol = CancelProtocol
				order := &pb.Order{Group: "web", Node: "n3", Want: v1.Want_WANT_ONLINE}
				order.Migration = &pb.Migration{Step: step, Peer: "n2"}
				must(t, s, planned(s, &pb.Plan{Orders: []*pb.Order{order}}))
				refused(t, s, hold(s), CodeConflict)

				lost(t, s) // the order of a lost node stays, and must not count for ever
				must(t, s, hold(s))
			})
		}
	}
}
