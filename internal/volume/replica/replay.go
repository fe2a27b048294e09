package replica

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A takeover through a bunker records its term first. The bunker then learns that term, acknowledges nothing more to
// the old Primary, and tells its end: B2. The member becomes the Primary when it has the log up to there, also after a
// crash: B3. Only a person ends that earlier: B4.

// A replayer is what a member keeps in memory of its replay.
type replayer struct {
	// replayStalled is true while the bunker has more, and has sent nothing at the last try.
	replayStalled bool
	// replayHolds counts the orders that wait to end the replay.
	replayHolds int
}

// checkBunker notes whether the takeover replays a bunker's log, or does without one.
func (t *takeoverCheck) checkBunker() error {
	r := t.replica
	t.bunker, t.withoutBunker = nil, ""
	name := r.reliedOn()
	if name == "" || t.provisional {
		return nil
	}
	switch obstacle := t.bunkerObstacle(name); {
	case obstacle == "":
		t.bunker = r.link(name)
	case t.byTicket:
		return fmt.Errorf("it could lose flushed writes: %s", obstacle)
	case t.force || t.acceptLoss:
		t.withoutBunker = obstacle
		return nil
	default:
		return fmt.Errorf("this copy may lack flushed writes, and %s: repair that, or give them up with "+
			"--accept-loss", obstacle)
	}
	if t.bunker.condition.GetBunker().GetFollowing() && !t.force && !t.byTicket {
		return fmt.Errorf("the Primary %s is still connected to its bunker %s: make sure that it has stopped, and "+
			"repeat this, or first run holdfast replica takeover %s --force", t.bunker.hello.Primary, name, r.ref())
	}
	t.heardLoss = t.bunker.hello.Loss
	return nil
}

// beginReplay durably decides the takeover. The caller has r.changing.
func (t *takeoverCheck) beginReplay() bool {
	r, next := t.replica, t.nextTerm()
	saved := r.save(func(h *replicapb.Header) {
		claim(h, next)
		h.Replay = &replicapb.Replay{Bunker: t.bunker.name, Forced: t.force, Primary: t.bunker.member.BunkerOf}
	})
	if saved {
		r.replayStalled = false
		r.announce("replica.replaying", "this site takes over, and first replays the log of bunker %s", t.bunker.name)
		r.greetAll()
	}
	return saved
}

// describeReplay from a bunker.
func (r *replica) describeReplay(bunker string) *replicapb.ReplayState {
	s := &replicapb.ReplayState{Bunker: bunker}
	if l := r.link(bunker); l != nil && l.known.GetEnd() > r.Head().Offset {
		s.Missing = l.known.End - r.Head().Offset
		s.MissingMilliseconds = max(0, time.Duration(l.known.Time-r.Head().Time).Milliseconds())
	}
	return s
}

// replayState describes the replay that is under way, or returns nil.
func (r *replica) replayState() *replicapb.ReplayState {
	replay := r.Header().Replay
	if replay == nil {
		return nil
	}
	t := &takeoverCheck{replica: r}
	if r.replayStalled {
		t.silent = []*link{r.link(replay.Bunker)}
	}
	s := r.describeReplay(replay.Bunker)
	s.Obstacle = t.replayObstacle()
	return s
}

// replayObstacle says why the replay can't go on, or returns "".
func (t *takeoverCheck) replayObstacle() string {
	replay := t.replica.Header().Replay
	if obstacle := t.sealObstacle(replay.Bunker); obstacle != "" && !t.primaryStandsIn() {
		return obstacle
	}
	source, _ := t.newerMembers()
	if fitness := t.answer(source).Fitness; fitness.Verdict == impossible || fitness.Verdict != fit && !replay.Forced {
		return "this copy is not usable: " + strings.Join(fitness.Reasons, "; ")
	}
	return ""
}

// sealObstacle says why this member can't get all that another one will ever have of the old term, or returns "".
func (t *takeoverCheck) sealObstacle(name string) string {
	if obstacle := t.bunkerObstacle(name); obstacle != "" {
		return obstacle
	}
	if r := t.replica; !terms.Of(r.link(name).hello).Is(r.Term()) {
		return fmt.Sprintf("bunker %s has not accepted this site's term", name)
	}
	return ""
}

// primaryStandsIn reports whether the old Primary has returned, and can give all flushes that it has answered.
func (t *takeoverCheck) primaryStandsIn() bool {
	return t.sealObstacle(t.replica.Header().Replay.Primary) == ""
}

func (r *replica) mayReplay() bool {
	return r.Header().Replay != nil && r.replayHolds == 0 && !r.outranked()
}

func (r *replica) keepReplaying() {
	t := &takeoverCheck{replica: r}
	due := func() bool {
		return r.mayReplay() && r.session == nil && (len(t.silent) > 0 || t.replayObstacle() == "")
	}
	for r.wait(func() bool { return !r.changing.Held() && due() }) {
		unlock := r.Lock(&r.changing)
		if due() && t.replayObstacle() == "" {
			t.replaySome()
		}
		unlock()
		// Members that send nothing are passed over. If the replay can't do without them, it tries them again.
		if r.Header().Replay == nil || len(t.silent) > 0 && t.replayObstacle() != "" {
			r.replayStalled = slices.Contains(t.silent, r.link(r.Header().Replay.GetBunker()))
			t.silent = nil
			r.waitFor(tick, parts.Never)
		}
	}
}

// replaySome fetches from the member that has most, or ends the replay if none has more. The caller has r.changing.
func (t *takeoverCheck) replaySome() {
	r := t.replica
	source, _ := t.newerMembers()
	if source == nil {
		r.promote(r.Term(), nil)
		return
	}
	began := r.Head().Offset
	f := &fetch{takeoverCheck: t, source: source}
	f.wanted = func() bool {
		r.replayStalled = r.replayStalled && r.Head().Offset == began
		return r.mayReplay()
	}
	f.run()
}

// answerDuringReplay is the answer to another order to take over, and to its dry run.
func (t *takeoverCheck) answerDuringReplay() (*replicapb.Answer, error) {
	r := t.replica
	answer := t.answer(nil)
	state := r.replayState()
	if !t.acceptLoss {
		answer.Replay = state
		return answer, nil
	}
	answer.WithoutBunker = cmp.Or(state.Obstacle, "the replay of bunker "+state.Bunker+" has not ended")
	if state.Missing > 0 {
		answer.WithoutBunker += fmt.Sprintf(", and %d KiB of its log are missing here", state.Missing>>10)
	}
	return answer, t.checkFitness(answer.Fitness)
}

// endReplay early, because a person accepts the loss.
func (t *takeoverCheck) endReplay() (*replicapb.Answer, error) {
	r := t.replica
	r.replayHolds++
	defer func() { r.replayHolds-- }()
	defer r.Lock(&r.changing)()
	switch {
	case r.primary():
		return t.answer(nil), nil
	case r.Header().Replay == nil || r.outranked():
		return nil, r.errOvertaken()
	}
	answer, err := t.answerDuringReplay()
	if err != nil {
		return nil, err
	}
	if !r.promote(r.Term(), nil) {
		return nil, cmp.Or(r.failure, errStopped)
	}
	return answer, r.overtaken()
}
