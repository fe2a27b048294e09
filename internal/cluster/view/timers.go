package view

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

// shortenEvery is the least time between two steps down of an automatic peerinact.
const shortenEvery = time.Hour

// timers ends the wait by longer ones once all members run by the present ones. Then it may make an automatic peerinact
// shorter: one step, after an hour, and only while every member is heard and suspects nobody. One that was silent for
// longer than the new one would be evicted at once.
func (k *Keeper) timers(now time.Duration, s *pb.State, sight Sight, sooner func(time.Duration)) *pb.Command {
	longer := s.GetLongestPeerinact().AsDuration() > state.Peerinact(s)
	if !longer && !state.Auto(s) {
		return nil
	}
	if due := k.timersAt + shortenEvery; !longer && now < due { // the usual case, after every event
		sooner(due)
		return nil
	}
	if !k.allConfirmed(s, func(c confirmation) bool {
		return c.Config >= s.GetConfigRevision() && c.Timers >= s.GetTimersRevision()
	}, nil) {
		return nil
	}
	if longer {
		return &pb.Command{Format: state.Format, Change: &pb.Command_TimersSettled{TimersSettled: &pb.TimersSettled{
			ConfigRevision: s.GetConfigRevision(), TimersRevision: s.GetTimersRevision(),
		}}}
	}
	needed, _ := state.Needed(s)
	next := timers.Shorter(state.Peerinact(s))
	if next == 0 || next < needed.GetPeerinact().AsDuration() {
		return nil
	}
	for _, m := range s.GetView().GetMembers() {
		node := m.GetNode()
		if node != sight.Self && (!sight.Heard(node) || sight.Trouble(node)) || len(k.Suspecting(s, node)) > 0 {
			return nil
		}
	}
	return &pb.Command{Format: state.Format, Change: &pb.Command_Shorten{Shorten: &pb.Shorten{
		TimersRevision: s.GetTimersRevision(), Peerinact: durationpb.New(next),
	}}}
}
