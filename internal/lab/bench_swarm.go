package lab

import (
	"context"
	"fmt"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// SwarmResources of type Process that one node has in the swarm bench, in groups of a hundred.
const SwarmResources = 5000

// SwarmResult is how a node copes with many processes.
type SwarmResult struct {
	Node      string `json:"node"`
	Resources int    `json:"resources"`
	// Of one core, by guard and clusterd of the node, while nothing happens.
	IdlePercent float64 `json:"idle_percent"`
	// From the first SIGKILL until another node has told of half, and of the last, of the deaths.
	Median time.Duration `json:"median"`
	Last   time.Duration `json:"last"`
	// CPU time that clusterd of the node has used from the first SIGKILL until then.
	CPU time.Duration `json:"cpu"`
}

// swarmProgram does nothing; its argument names the resource.
const swarmProgram = "/bin/sleep"

// swarmGroups are resources of type Process in groups that run on one node only.
func swarmGroups(b *strings.Builder, node string, resources int) {
	const each = 100
	for i := range resources {
		if i%each == 0 {
			fmt.Fprintf(b, "---\nkind: Group\nname: swarm-%d\nsystemList: [%s]\nautoStartList: [%s]\nresources:\n", i/each, node, node)
		}
		fmt.Fprintf(b, "- {name: swarm-%d-%d, type: Process, attributes: {PathName: %s, Arguments: infinity}, critical: false, limits: {restartLimit: 0}}\n", i/each, i, swarmProgram)
	}
}

func isSwarm(argv []string) bool { return argv[0] == swarmProgram }

// swarm needs a lab of its own, as idle does.
func (b *bench) swarm(ctx context.Context, r *BenchResult) error {
	b.close()
	o := b.o
	o.Options.Tune.Swarm = SwarmResources
	mine := &bench{o: o, rand: b.rand, patience: startingLimit}
	defer mine.close()
	b.o.Progress(fmt.Sprintf("swarm: starting %d processes", SwarmResources))
	if err := mine.open(ctx, ""); err != nil {
		return err
	}
	if err := mine.prober.Close(); err != nil {
		return err
	}
	mine.prober = nil
	node, witness := mine.lab.Nodes()[0], mine.lab.Nodes()[1]
	settle, measure := b.o.idleTimes()
	if err := retry.Sleep(ctx, settle); err != nil {
		return err
	}
	b.o.Progress(fmt.Sprintf("swarm: measuring the idle node for %v", measure))
	before, _, err := mine.lab.daemonUsage(node)
	if err != nil {
		return err
	}
	begin := monotonic()
	if err := retry.Sleep(ctx, measure); err != nil {
		return err
	}
	idle, each, err := mine.lab.daemonUsage(node)
	if err != nil {
		return err
	}
	r.Swarm = &SwarmResult{Node: node, Resources: SwarmResources, IdlePercent: 100 * float64(idle.cpu-before.cpu) / float64(monotonic()-begin)}
	return within(ctx, outageLimit, "telling of all deaths", func(ctx context.Context) error {
		c, err := mine.lab.Client(witness)
		if err != nil {
			return err
		}
		killed := make(chan error, 1)
		var at time.Duration
		seen := map[string]bool{}
		return c.Follow(ctx, &v1.ListEventsRequest{Codes: []string{"resource.faulted"}, Limit: 1}, func(events []*v1.Event, first bool) (bool, error) {
			if first {
				go func() {
					n, when, err := mine.lab.KillProcesses(node, isSwarm)
					if at = when; err == nil && n != SwarmResources {
						err = fmt.Errorf("node %s runs %d of %d processes", node, n, SwarmResources)
					}
					killed <- err
				}()
				return false, nil
			}
			for _, e := range events {
				seen[e.GetResource()] = true
			}
			now := monotonic()
			if len(seen) >= SwarmResources/2 && r.Swarm.Median == 0 {
				r.Swarm.Median = now
			}
			if len(seen) < SwarmResources {
				return false, nil
			}
			if err := <-killed; err != nil {
				return true, err
			}
			_, after, err := mine.lab.daemonUsage(node)
			r.Swarm.Median, r.Swarm.Last, r.Swarm.CPU = r.Swarm.Median-at, now-at, after["clusterd"].cpu-each["clusterd"].cpu
			return true, err
		})
	})
}

// Follow hands events to each as they happen, until that wants no more. The first call has what is there already.
func (c *Client) Follow(ctx context.Context, filter *v1.ListEventsRequest, each func(events []*v1.Event, first bool) (enough bool, err error)) error {
	stream, err := c.events.Follow(ctx, &v1.FollowEventsRequest{Filter: filter})
	if err != nil {
		return fmt.Errorf("node %s: %w", c.node, err)
	}
	defer stream.Close()
	for first := true; stream.Receive(); first = false {
		if enough, err := each(stream.Msg().GetEvents(), first); enough || err != nil {
			return err
		}
	}
	return fmt.Errorf("node %s tells no more events: %w", c.node, stream.Err())
}
