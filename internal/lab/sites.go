package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const (
	replicationGroup = "replication"
	// The log is small, so that it overflows soon. Sizes in MiB.
	siteDisk, siteVolume, siteLog = 1536, 256, 16
)

// A siteLab is two clusters of two nodes with one arbiter, and a database whose volume is mirrored within each and
// replicated between them. A client commits all the time.
type siteLab struct {
	databaseLab
	// active has the database.
	active, standby siteCluster
	// global: the clusters have joined, and the database's group has a ticket.
	global bool
	// hasVault: a fifth node is a cluster of its own, for a bunker.
	hasVault bool
}

// A siteCluster is one of the clusters.
type siteCluster struct{ *databaseLab }

func (s siteCluster) name() string { return s.lab.cluster }

// bringSites makes the lab and starts the client.
func bringSites(ctx context.Context, w io.Writer, o Options, database string) (*siteLab, error) {
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: w}}}
	return l, l.bring(ctx, o, database)
}

func (l *siteLab) bring(ctx context.Context, o Options, database string) error {
	o.Nodes, o.Clusters, o.Arbiters, o.Sample = 4, []string{"east", "west"}, 1, "volumes"
	if l.hasVault {
		o.Nodes, o.Clusters = 5, append(o.Clusters, vaultSite)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if l.db, err = findDatabase(database, self); err != nil {
		return err
	}
	if old, err := Open(o.Name, o.Dir); err == nil {
		return refused("lab %s is up already: holdfast lab down --name %[1]s removes it", old.Name())
	}
	l.say("== Two sites of two nodes each: east (n1, n2) and west (n3, n4)")
	if l.hasVault {
		l.say("An arbiter decides between them, and n5 will be a bunker near east.")
	}
	if l.lab, err = Bring(ctx, o); err != nil {
		return err
	}
	l.divide()
	if err := l.create(ctx); err != nil {
		return fmt.Errorf("%w; holdfast lab down --name %s removes what has been made", err, l.lab.Name())
	}
	l.client = l.lab.startLedger(l.db, l.address())
	return l.commits(ctx)
}

func (l *siteLab) divide() {
	for i, s := range []*siteCluster{&l.active, &l.standby} {
		*s = siteCluster{&databaseLab{stage: stage{w: l.w, lab: l.lab.Clusters()[i]}, db: l.db}}
	}
}

// steps runs one after the other, until one fails.
func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// heading is a step that says what comes next.
func (l *siteLab) heading(format string, args ...any) func(context.Context) error {
	return func(context.Context) error { l.say("== "+format, args...); return nil }
}

func (l *siteLab) create(ctx context.Context) error {
	east, west := l.active, l.standby
	return steps(ctx,
		l.heading("A disk group at each site, and %s on a mirror at east", l.db.title),
		func(ctx context.Context) error { return east.share(ctx, siteDisk) },
		func(ctx context.Context) error { return west.share(ctx, siteDisk) },
		func(ctx context.Context) error { return east.createVolume(ctx, siteVolume) },
		func(ctx context.Context) error { return east.format(ctx, east.lab.Nodes()[0]) },
		east.run("volume", "detach", databaseVolume),
		l.heading("Pair the sites, and replicate the volume"),
		l.pair,
		east.run("replica", "create", databaseVolume, "--to", west.name(), "--synchronous", "override",
			"--log-size", fmt.Sprintf("%dM", siteLog), "--link-timeout", "3s"),
		l.synchronous,
		l.heading("The same two groups in both clusters"),
		east.run("dg", "deport", "data"), l.applyGroups(east), west.run("dg", "deport", "data"), l.applyGroups(west),
		l.synchronous, l.agreed, east.run("group", "online", databaseGroup),
	)
}

func (l *siteLab) pair(ctx context.Context) error {
	east, west := l.active, l.standby
	file := filepath.Join(l.lab.Dir(), "token")
	invite := []string{"replica", "pair", "data", "--name", east.name()}
	accept := []string{"replica", "pair", "data", "--name", west.name(), "--token-file", file}
	if l.global {
		invite, accept = []string{"site", "join", "--disk-group", "data"}, []string{"site", "join", "--token-file", file}
	}
	return steps(ctx, east.saveToken(file, invite...), west.run(accept...))
}

// saveToken is a step that gives the site a command which prints a token.
func (s siteCluster) saveToken(file string, invite ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		fmt.Fprintf(s.w, "\n%s$ holdfast %s >%s\n", s.node(), strings.Join(invite, " "), filepath.Base(file))
		cmd, err := s.lab.cli(ctx, s.node(), invite...)
		if err != nil {
			return err
		}
		token, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("holdfast %s: %w", strings.Join(invite, " "), err)
		}
		return os.WriteFile(file, token, 0o600)
	}
}

func (l *siteLab) applyGroups(s siteCluster) func(context.Context) error {
	return func(ctx context.Context) error {
		file, err := s.groupFile("replica.yaml")
		if err == nil && l.global {
			err = s.makeGlobal(file)
		}
		if err != nil {
			return err
		}
		return steps(ctx, s.run("apply", "-f", file), s.online(replicationGroup))
	}
}

// node is the first of the site that runs.
func (s siteCluster) node() string {
	_ = s.lab.Reload() // if the lab is gone, whoever uses the node says so
	nodes := s.lab.Nodes()
	return nodes[max(0, slices.IndexFunc(nodes, func(n string) bool { is, _ := s.lab.State(n); return is == Running }))]
}

// run is a step that gives the site a command.
func (s siteCluster) run(args ...string) func(context.Context) error {
	return func(ctx context.Context) error { return s.holdfast(ctx, s.node(), args...) }
}

// serving waits until a group is online, and returns its node.
func (s siteCluster) serving(ctx context.Context, group string) (node string, err error) {
	_, err = s.lab.AwaitStatus(ctx, func(st *v1.StatusResponse) string {
		for _, g := range st.Groups {
			if g.Name == group && g.State == v1.GroupState_GROUP_STATE_ONLINE && st.GetSource().GetQuorum() {
				node = g.Node
				return ""
			}
		}
		return group + " is not online at " + s.name()
	})
	return node, err
}

func (s siteCluster) online(group string) func(context.Context) error {
	return func(ctx context.Context) error { _, err := s.serving(ctx, group); return err }
}

// until is a step that waits for the other member to be as wanted, as this site knows it.
func (s siteCluster) until(what string, holds func(*v1.ReplicaMember) bool) func(context.Context) error {
	return func(ctx context.Context) error {
		return within(ctx, faultLimit, what, func(ctx context.Context) error {
			for {
				c, err := s.lab.Client(s.node())
				if err != nil {
					return err
				}
				info, err := c.Replica(ctx, "data")
				if len(info.GetMembers()) == 1 && holds(info.Members[0]) {
					return nil
				}
				if retry.Sleep(ctx, 2*statusPoll) != nil {
					return fmt.Errorf("%s has %v: %w", s.name(), info, errors.Join(context.Cause(ctx), err))
				}
			}
		})
	}
}

func (l *siteLab) synchronous(ctx context.Context) error {
	return l.active.until("a synchronous Secondary", func(m *v1.ReplicaMember) bool { return m.Synchronous })(ctx)
}

// cut the sites from each other, and wait until flushes go on without the Secondary.
func (l *siteLab) cut(ctx context.Context) error {
	if _, err := l.lab.Split(l.active.lab.Nodes(), l.standby.lab.Nodes(), false); err != nil {
		return err
	}
	return steps(ctx, l.active.disconnected, l.commits)
}

func (s siteCluster) disconnected(ctx context.Context) error {
	return s.until("the end of the link", func(m *v1.ReplicaMember) bool { return !m.Connected })(ctx)
}

func (l *siteLab) heal(context.Context) (err error) {
	for _, node := range l.lab.Nodes() {
		err = errors.Join(err, l.lab.Heal(node))
	}
	return err
}

// overflow the log with a file of random bytes.
func (l *siteLab) overflow(ctx context.Context) error {
	node, err := l.active.serving(ctx, databaseGroup)
	if err == nil {
		script := fmt.Sprintf("head -c %dM /dev/urandom >%s/import && sync -f %[2]s", siteLog+4, databaseMount)
		_, err = l.lab.Output(ctx, node, "sh", "-c", script)
	}
	if err != nil {
		return err
	}
	return l.active.until("an overflow", func(m *v1.ReplicaMember) bool { return m.Overflowed })(ctx)
}

// halfCaughtUp heals a slow link, and returns when the Secondary has overwritten a part of its volume.
func (l *siteLab) halfCaughtUp(ctx context.Context) error {
	return steps(ctx, l.active.run("replica", "set", databaseVolume, "--bandwidth", "8Mbit"), l.heal,
		l.standby.until("a resynchronisation", func(m *v1.ReplicaMember) bool { return m.ResyncCopied > 1<<20 }))
}

// powerOff the active site, the database's node first.
func (l *siteLab) powerOff(ctx context.Context) error {
	first, err := l.active.serving(ctx, databaseGroup)
	for _, node := range append([]string{first}, l.active.lab.Nodes()...) {
		if err == nil {
			_, err = l.lab.Kill(node)
		}
	}
	return err
}

// takeOver at the other site, which must have the first safe commits. It returns how many later ones are lost.
func (l *siteLab) takeOver(ctx context.Context, safe int) (lost int, took time.Duration, err error) {
	l.active, l.standby = l.standby, l.active
	if err := l.active.disconnected(ctx); err != nil {
		return 0, 0, err
	}
	before, began := l.client.count(), monotonic()
	if err := l.active.run("replica", "takeover", databaseVolume)(ctx); err != nil {
		return 0, 0, err
	}
	took = monotonic() - began
	if err := steps(ctx, l.active.run("group", "online", databaseGroup), l.commits); err != nil {
		return 0, 0, err
	}
	lost, err = l.client.writeOff(ctx, safe, before)
	return lost, took, err
}

// powerOn the other site, and wait until it has caught up.
func (l *siteLab) powerOn(ctx context.Context) error {
	if err := l.lab.StartAll(); err != nil {
		return err
	}
	return steps(ctx, l.standby.online(replicationGroup), l.synchronous, l.standby.settled)
}

// settled waits until both nodes are members, nothing starts or stops, and all mirrors are whole.
func (s siteCluster) settled(ctx context.Context) error {
	_, err := s.lab.AwaitStatus(ctx, func(st *v1.StatusResponse) string {
		st.Groups = slices.DeleteFunc(st.Groups, func(g *v1.GroupInfo) bool {
			return g.Name == databaseGroup &&
				(g.State == v1.GroupState_GROUP_STATE_OFFLINE || g.State == v1.GroupState_GROUP_STATE_FAULTED)
		})
		return settled(s.lab.Nodes())(st)
	})
	if err != nil {
		return err
	}
	return steps(ctx, func(ctx context.Context) error {
		return s.await(ctx, s.node(), v1.VolumeState_VOLUME_STATE_HEALTHY)
	},
		s.quietly("task", "watch"))
}

func (s siteCluster) quietly(args ...string) func(context.Context) error {
	return siteCluster{&databaseLab{stage: stage{w: io.Discard, lab: s.lab}}}.run(args...)
}

// switchOver moves the database to the other site. Its group brings the role along.
func (l *siteLab) switchOver(ctx context.Context) error {
	l.active, l.standby = l.standby, l.active
	return steps(ctx, l.standby.run("group", "offline", databaseGroup), l.active.run("group", "online", databaseGroup),
		l.commits)
}

// verify that no commit is lost, and that both sites have the same bytes.
func (l *siteLab) verify(ctx context.Context) (commits int, err error) {
	l.client.stop()
	if commits, err = l.client.check(ctx); err != nil {
		return 0, err
	}
	return commits, l.active.run("replica", "verify", databaseVolume)(ctx)
}
