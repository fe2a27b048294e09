package lab

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// A keeper runs the copies of a copiesLab: Holdfast, or Patroni with etcd.
type keeper interface {
	// start returns when all copies follow a leader, and so does whole after a node was lost. Both return that one.
	start(ctx context.Context) (leader string, err error)
	whole(ctx context.Context) (leader string, err error)
	switchOver(ctx context.Context, from, to string) error
}

// PatroniBench measures how long nothing is committed in a failover and in a switch, under Holdfast and then under
// Patroni. Both have their default timers and replicate asynchronously. It writes a table in Markdown.
func PatroniBench(ctx context.Context, w io.Writer, o Options, runs int) error {
	for _, program := range []string{"patroni", "patronictl", "etcd"} {
		if _, err := exec.LookPath(program); err != nil {
			return bad("%s is not installed: apt-get install patroni etcd-server python3-etcd", program)
		}
	}
	o.Nodes = 3
	ours, err := measureKeeper(ctx, o, runs, func(c *copiesLab) keeper { return holdfastKeeper{c} })
	if err != nil {
		return fmt.Errorf("under Holdfast: %w", err)
	}
	theirs, err := measureKeeper(ctx, o, runs, func(c *copiesLab) keeper { return &patroniKeeper{copiesLab: c} })
	if err != nil {
		return fmt.Errorf("under Patroni: %w", err)
	}
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintln(t, "| time without a commit, median (worst)\t| Holdfast\t| Patroni\t| ratio\t|")
	fmt.Fprintln(t, "| ---\t| ---\t| ---\t| ---\t|")
	for i, what := range []string{"switch", "the leader's node loses its power"} {
		a, b := ours[i], theirs[i]
		fmt.Fprintf(t, "| %s\t| %.2f s (%.2f s)\t| %.2f s (%.2f s)\t| %.2f\t|\n", what,
			a.Median.Seconds(), a.Max.Seconds(), b.Median.Seconds(), b.Max.Seconds(),
			a.Median.Seconds()/b.Median.Seconds())
	}
	return t.Flush()
}

// measureKeeper returns the outages of switches and of failovers, in a lab of their own.
func measureKeeper(
	ctx context.Context, o Options, runs int, keeperOf func(*copiesLab) keeper,
) (s [2]Summary, err error) {
	c, err := makeCopiesLab(ctx, o)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, c.remove()) }()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(runs+1)*faultLimit)
	defer cancel()
	k := keeperOf(c)
	leader, err := k.start(ctx)
	if err != nil {
		return s, err
	}
	client := c.commitAnywhere()
	defer client.stop()
	faults := [2]func() error{
		func() error { return k.switchOver(ctx, leader, c.follower(leader)) },
		func() error { _, err := c.lab.Kill(leader); return err },
	}
	for i, fault := range faults {
		var outages []time.Duration
		for range runs {
			if err := client.more(ctx, 200); err != nil {
				return s, err
			}
			client.pause()
			if err := errors.Join(fault(), client.more(ctx, 50)); err != nil {
				return s, err
			}
			outages = append(outages, client.pause())
			o.Progress(fmt.Sprintf("%.2f s without a commit", outages[len(outages)-1].Seconds()))
			if leader, err = k.whole(ctx); err != nil {
				return s, err
			}
		}
		if s[i], err = summarize(outages); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (c *copiesLab) follower(leader string) string {
	nodes := c.lab.Nodes()
	if nodes[0] == leader {
		return nodes[1]
	}
	return nodes[0]
}

func (c *copiesLab) nodeAddress(node string) string {
	p, _ := c.lab.rec.Plan.node(node) // it is one of the lab's
	return p.Ports[0].Address.Addr().String()
}

const commitIfPrimary = `SELECT 'DELETE FROM ledger; INSERT INTO ledger VALUES (1) RETURNING n'
	WHERE NOT pg_is_in_recovery() \gexec` + "\n"

// commitAnywhere keeps a session with each node, and commits on whichever is the primary. So neither an address nor a
// proxy is part of the result.
func (c *copiesLab) commitAnywhere() *ledger {
	ctx, cancel := context.WithCancel(context.Background())
	g := &ledger{lab: c.lab, last: monotonic(), changed: make(chan struct{}), cancel: cancel,
		ended: make(chan struct{})}
	var sessions sync.WaitGroup
	for _, node := range c.lab.Nodes() {
		one := &ledger{lab: c.lab, server: c.nodeAddress(node)}
		one.client = postgresql(c.bin, false).client(one.server)
		sessions.Go(func() {
			for retry.Sleep(ctx, 2*commitPace) == nil {
				if one.reachable() {
					one.commitWhilePrimary(ctx, g)
				}
			}
		})
	}
	go func() {
		sessions.Wait()
		close(g.ended)
	}()
	return g
}

func (g *ledger) commitWhilePrimary(ctx context.Context, all *ledger) {
	cmd, start := g.command(ctx)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if errors.Join(err1, err2, start()) != nil {
		return
	}
	go func() {
		for retry.Sleep(ctx, commitPace) == nil {
			if _, err := io.WriteString(in, commitIfPrimary); err != nil {
				return
			}
		}
	}()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		all.heard(0)
	}
	_ = cmd.Wait() // it ends with its connection
}

type holdfastKeeper struct{ *copiesLab }

func (k holdfastKeeper) start(ctx context.Context) (string, error) {
	if err := k.copiesLab.start(ctx, "asynchronous"); err != nil {
		return "", err
	}
	return k.whole(ctx)
}

func (k holdfastKeeper) whole(ctx context.Context) (string, error) { return k.awaitWhole(ctx) }

func (k holdfastKeeper) switchOver(ctx context.Context, from, to string) error {
	return k.holdfast(ctx, from, "group", "switch", leaderGroup, "--to", to)
}

type patroniKeeper struct{ *copiesLab }

const patroniConfig = `scope: bench
name: %[1]s
restapi: {listen: "%[2]s:8008", connect_address: "%[2]s:8008"}
etcd3: {host: "127.0.0.1:2379"}
bootstrap: {dcs: {postgresql: {use_pg_rewind: true}}}
postgresql:
  listen: "0.0.0.0:5432"
  connect_address: "%[2]s:5432"
  data_dir: %[3]s/data
  bin_dir: %[4]s
  pgpass: %[3]s/pgpass
  parameters: {unix_socket_directories: %[3]s}
  authentication: {superuser: {username: postgres}, replication: {username: postgres}}
`

func (k *patroniKeeper) config(node string) string { return filepath.Join(k.dir, node, "patroni.yaml") }

func (k *patroniKeeper) start(ctx context.Context) (string, error) {
	for _, node := range k.lab.Nodes() {
		text := fmt.Sprintf(patroniConfig, node, k.nodeAddress(node), filepath.Join(k.dir, node), k.bin)
		if err := os.WriteFile(k.config(node), []byte(text), 0o644); err != nil {
			return "", err
		}
		if err := k.run(node, "etcd", k.etcdOptions(node)...); err != nil {
			return "", err
		}
	}
	// The node with the database must be the first that Patroni knows.
	first := k.lab.Nodes()[0]
	if err := k.run(first, "patroni", k.config(first)); err != nil {
		return "", err
	}
	if _, err := k.awaitFollowers(ctx, 0); err != nil {
		return "", err
	}
	for _, node := range k.lab.Nodes()[1:] {
		if err := k.run(node, "patroni", k.config(node)); err != nil {
			return "", err
		}
	}
	return k.awaitFollowers(ctx, 2)
}

func (k *patroniKeeper) etcdOptions(node string) []string {
	peer := func(node string) string { return "http://" + k.nodeAddress(node) + ":2380" }
	var members []string
	for _, n := range k.lab.Nodes() {
		members = append(members, n+"="+peer(n))
	}
	return []string{"--name", node, "--data-dir", filepath.Join(k.dir, node, "etcd"),
		"--initial-cluster", strings.Join(members, ","), "--listen-peer-urls", peer(node),
		"--initial-advertise-peer-urls", peer(node), "--listen-client-urls", "http://0.0.0.0:2379",
		"--advertise-client-urls", "http://" + k.nodeAddress(node) + ":2379"}
}

// run starts a daemon on a node. It ends with the node.
func (k *patroniKeeper) run(node, program string, args ...string) error {
	cmd := k.lab.Command(context.Background(), slices.Concat(asPostgres, []string{program}, args)...)
	if err := k.lab.StartOn(node, cmd); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }()
	return nil
}

func (k *patroniKeeper) whole(ctx context.Context) (string, error) {
	for _, node := range k.lab.Nodes() {
		if s, _ := k.lab.State(node); s == Running {
			continue
		}
		err := errors.Join(k.lab.Start(node), k.run(node, "etcd", k.etcdOptions(node)...),
			k.run(node, "patroni", k.config(node)))
		if err != nil {
			return "", err
		}
	}
	soon, cancel := context.WithTimeout(ctx, followPatience)
	defer cancel()
	if leader, err := k.awaitFollowers(soon, 2); err == nil {
		return leader, nil
	}
	// A follower may stay in the old timeline for good. Patroni leaves that to a person, who clones it again.
	first := k.lab.Nodes()[0]
	reinit := slices.Concat([]string{"patronictl", "-c", k.config(first), "reinit", "--force", "bench"}, k.lab.Nodes())
	if _, err := k.lab.Output(ctx, first, reinit...); err != nil {
		return "", err
	}
	later, cancel := context.WithTimeout(ctx, 2*followPatience)
	defer cancel()
	return k.awaitFollowers(later, 2)
}

// followPatience is how long Patroni's copies get to follow a new leader.
const followPatience = 45 * time.Second

// awaitFollowers waits until Patroni lists a leader and so many followers in its timeline.
func (k *patroniKeeper) awaitFollowers(ctx context.Context, count int) (leader string, err error) {
	first := k.lab.Nodes()[0]
	for {
		// It fails while etcd starts.
		out, _ := k.lab.Output(ctx, first, "patronictl", "-c", k.config(first), "list", "-f", "tsv")
		leader, timelines := "", map[string]int{}
		for line := range strings.Lines(string(out)) {
			const member, role, state, timeline = 1, 3, 4, 5
			f := strings.Split(line, "\t")
			if len(f) <= timeline || f[state] != "running" && f[state] != "streaming" {
				continue
			}
			if timelines[f[timeline]]++; f[role] == "Leader" {
				leader = f[member]
			}
		}
		for _, members := range timelines {
			if leader != "" && members > count {
				return leader, nil
			}
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return "", fmt.Errorf("its copies do not follow one leader: %w: %s", err, out)
		}
	}
}

func (k *patroniKeeper) switchOver(ctx context.Context, from, to string) error {
	_, err := k.lab.Output(ctx, from, "patronictl", "-c", k.config(from), "switchover", "--leader", from,
		"--candidate", to, "--force")
	return err
}
