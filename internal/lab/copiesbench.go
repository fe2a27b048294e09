package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A copyFault strikes one node of a database that replicates by itself. It may find nothing to strike, as an earlier
// fault has been there first.
type copyFault struct {
	name string
	// planned faults lose no commit in any mode.
	planned bool
	// strike returns what ends the fault; nil: it ends by itself, or when its node is started.
	strike func(ctx context.Context, c *copiesLab, node, other string) (mend func() error, err error)
}

var copyFaults = []copyFault{
	{"kill", false, func(_ context.Context, c *copiesLab, node, _ string) (func() error, error) {
		_, _, err := c.lab.KillProcesses(node, func(argv []string) bool {
			return strings.HasSuffix(argv[0], "/postgres") && slices.Contains(argv, c.data(node))
		})
		return nil, err
	}},
	{"power", false, func(_ context.Context, c *copiesLab, node, _ string) (func() error, error) {
		_, err := c.lab.Kill(node)
		return func() error { return c.lab.Start(node) }, err
	}},
	{"cut", false, func(_ context.Context, c *copiesLab, node, _ string) (func() error, error) {
		_, err := c.lab.Cut(node)
		return func() error { return c.lab.Heal(node) }, err
	}},
	{"cut-pair", false, func(_ context.Context, c *copiesLab, node, other string) (func() error, error) {
		if s, _ := c.lab.State(other); s != Running {
			return nil, nil
		}
		return func() error { return c.lab.Heal(node) }, c.lab.CutPair(node, other, false)
	}},
	{"slow", true, func(_ context.Context, c *copiesLab, node, _ string) (func() error, error) {
		return func() error { return c.signalReceiver(node, unix.SIGCONT) }, c.signalReceiver(node, unix.SIGSTOP)
	}},
	{"stop", true, func(ctx context.Context, c *copiesLab, node, _ string) (func() error, error) {
		c.ask(ctx, node, "node", "stop", node, "--evacuate")
		return nil, nil
	}},
	{"switch", true, func(ctx context.Context, c *copiesLab, node, other string) (func() error, error) {
		c.ask(ctx, node, "group", "switch", leaderGroup, "--to", other)
		return nil, nil
	}},
}

// ask begins an operation. The cluster may refuse it, or have no quorum.
func (c *copiesLab) ask(ctx context.Context, node string, args ...string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_ = c.holdfast(ctx, node, append(args, "--no-wait")...)
}

func (c *copiesLab) signalReceiver(node string, signal unix.Signal) error {
	pids, err := c.lab.find(node, func(argv []string) bool {
		return strings.Contains(strings.Join(argv, " "), " walreceiver")
	})
	for _, pid := range pids {
		_ = unix.Kill(pid, signal) // it may have ended
	}
	return err
}

// CopiesOptions of a bench.
type CopiesOptions struct {
	// Faults in all; they come in rounds of one to three.
	Faults int
	// Replication is the attribute of the Leader.
	Replication string
	Seed        uint64
}

// The client of the bench commits once in commitPace at most. An asynchronous failover may lose the commits of
// LossLimit and of the time between two reports; no commit takes less than leastCommit bytes of log.
const (
	commitPace  = 10 * time.Millisecond
	leastCommit = 128
	mostLost    = state.LossLimit/leastCommit + int(13*time.Second/commitPace)
)

// CopiesBench takes a database that replicates by itself through random faults that overlap, while a client commits.
// After each round the database must become whole without a person, and lack nothing that its mode promises. The lab
// is removed if that is so, and is left for those who look into it if not.
func CopiesBench(ctx context.Context, w io.Writer, o Options, b CopiesOptions) error {
	mode, known := state.Replications[b.Replication]
	if !known || b.Faults < 1 || o.Nodes < 2 {
		return bad("the bench needs two nodes, one fault, and asynchronous, synchronous or strict replication")
	}
	c, err := makeCopiesLab(ctx, o)
	if err != nil {
		return err
	}
	run := &copiesRun{copiesLab: c, rand: rand.New(rand.NewPCG(b.Seed, 0)), lossless: state.Synchronous(mode)}
	if err := run.all(ctx, b, o.Progress); err != nil {
		return fmt.Errorf("%w; the lab and %s are left as they are: holdfast lab down --name %s",
			err, c.dir, c.lab.Name())
	}
	s, _ := summarize(run.outages) // there has been a round
	fmt.Fprintf(w, "%s on %d nodes, seed %d: %d faults in %d rounds, and nobody was needed.\n"+
		"%d commits were acknowledged, and %d of them were lost, as the mode allows.\n"+
		"The longest time without a commit in a round: median %.1f s, worst %.1f s.\n",
		b.Replication, o.Nodes, b.Seed, b.Faults, s.N, run.client.count()+run.lost, run.lost, s.Median.Seconds(),
		s.Max.Seconds())
	return c.remove()
}

type copiesRun struct {
	*copiesLab
	rand     *rand.Rand
	lossless bool
	client   *ledger
	leader   string
	outages  []time.Duration
	lost     int
}

func (r *copiesRun) all(ctx context.Context, b CopiesOptions, progress func(string)) error {
	err := within(ctx, faultLimit, "the start", func(ctx context.Context) error { return r.start(ctx, b.Replication) })
	if err != nil {
		return err
	}
	db := postgresql(r.bin, false)
	db.pace = commitPace
	r.client = r.lab.startLedger(db, r.address())
	defer r.client.stop()
	for done := 0; done < b.Faults; {
		count := min(1+r.rand.IntN(3), b.Faults-done)
		var story []string
		err := within(ctx, faultLimit, "the round", func(ctx context.Context) error {
			return r.round(ctx, count, &story)
		})
		if err != nil {
			return fmt.Errorf("after %s: %w", strings.Join(story, ", "), err)
		}
		done += count
		r.outages = append(r.outages, r.client.pause())
		progress(fmt.Sprintf("%d of %d: %s; %s leads, %.1f s without a commit, %d lost so far", done, b.Faults,
			strings.Join(story, ", "), r.leader, r.outages[len(r.outages)-1].Seconds(), r.lost))
	}
	return nil
}

// round makes so many faults, ends them in any order, and judges the outcome.
func (r *copiesRun) round(ctx context.Context, count int, story *[]string) error {
	if err := r.client.more(ctx, 10); err != nil {
		return err
	}
	r.client.pause()
	nodes, planned := r.lab.Nodes(), true
	mends := map[string][]func() error{}
	for range count {
		f, order := copyFaults[r.rand.IntN(len(copyFaults))], r.rand.Perm(len(nodes))
		node, other := nodes[order[0]], nodes[order[1]]
		if r.rand.IntN(3) == 0 && other != r.leader {
			node = cmp.Or(r.leader, node)
		}
		if s, _ := r.lab.State(node); s != Running { // the power comes back, and the next fault with it
			if err := r.lab.Start(node); err != nil {
				return err
			}
		}
		*story = append(*story, f.name+" "+node)
		mend, err := f.strike(ctx, r.copiesLab, node, other)
		if err != nil {
			return err
		}
		if f.name == "power" {
			mends[node] = nil
		}
		if mend != nil {
			mends[node] = append(mends[node], mend)
		}
		planned = planned && f.planned
		if err := r.linger(ctx, 2500*time.Millisecond); err != nil {
			return err
		}
	}
	for _, i := range r.rand.Perm(len(nodes)) {
		for _, mend := range mends[nodes[i]] {
			if err := errors.Join(r.linger(ctx, 2*time.Second), mend()); err != nil {
				return err
			}
		}
	}
	for _, node := range nodes { // a cut between two nodes outlives the power of one
		if err := errors.Join(r.lab.Start(node), r.lab.Heal(node)); err != nil {
			return err
		}
	}
	return r.judge(ctx, planned)
}

// linger lets a fault work for a random time.
func (r *copiesRun) linger(ctx context.Context, most time.Duration) error {
	return retry.Sleep(ctx, time.Duration(r.rand.Int64N(int64(most))))
}

func (r *copiesRun) judge(ctx context.Context, planned bool) (err error) {
	for {
		if r.leader, err = r.awaitWhole(ctx); err != nil {
			return err
		}
		if err := r.client.more(ctx, 10); err != nil {
			return err
		}
		lost, err := r.client.forgetLost(ctx)
		switch {
		case err != nil: // a fault has only now taken effect
			continue
		case len(lost) > 0 && (r.lossless || planned), len(lost) > mostLost:
			return fmt.Errorf("%d acknowledged commits are lost, from %d to %d", len(lost), lost[0], lost[len(lost)-1])
		}
		r.lost += len(lost)
		return nil
	}
}
