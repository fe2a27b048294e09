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
)

const (
	copiesGroup = "copies"
	leaderGroup = "leader"
)

// A copiesLab runs a copy of PostgreSQL on each node. The leader has the lab's service address.
type copiesLab struct {
	stage
	// bin has PostgreSQL's programs. dir has a directory for each node; the lab's own is closed to the user postgres.
	bin, dir string
}

// makeCopiesLab makes the lab, and a database on its first node. Two nodes get an arbiter.
func makeCopiesLab(ctx context.Context, o Options) (c *copiesLab, err error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is a good one
	if len(found) == 0 {
		return nil, bad("PostgreSQL is not installed: apt-get install postgresql")
	}
	c = &copiesLab{stage: stage{w: io.Discard}, bin: found[len(found)-1]}
	o.Sample = "volumes" // it has no service
	if o.Nodes == 2 {
		o.Arbiters = 1
	}
	if c.lab, err = Make(ctx, o); err != nil {
		return nil, err
	}
	if c.dir, err = os.MkdirTemp("", "holdfast-copies"); err != nil {
		return nil, errors.Join(err, c.lab.Down())
	}
	if err := c.makeDatabase(ctx); err != nil {
		return nil, errors.Join(err, c.remove())
	}
	return c, nil
}

func (c *copiesLab) makeDatabase(ctx context.Context) error {
	if _, err := c.lab.AwaitSettled(ctx); err != nil {
		return err
	}
	first := c.lab.Nodes()[0]
	script := fmt.Sprintf(`cd %[1]s; mkdir %[2]s; chown -R postgres .; cd %[3]s
		%[4]s %[5]s/initdb -A trust --wal-segsize=1 data
		printf 'host all all all trust\nhost replication all all trust\n' >>data/pg_hba.conf
		printf "listen_addresses='*'\nshared_buffers=16MB\n" >>data/postgresql.conf
		echo 'CREATE TABLE ledger (n integer PRIMARY KEY)' | %[4]s %[5]s/postgres --single -D data postgres`,
		c.dir, strings.Join(c.lab.Nodes(), " "), first, strings.Join(asPostgres, " "), c.bin)
	_, err := c.lab.Output(ctx, first, "sh", "-ec", script)
	return err
}

func (c *copiesLab) remove() error { return errors.Join(c.lab.Down(), os.RemoveAll(c.dir)) }

func (c *copiesLab) data(node string) string { return filepath.Join(c.dir, node, "data") }

func (c *copiesLab) address() string { return c.lab.rec.Plan.service().Addr().String() }

// The faults come faster than any that a person should hear of, so restarts have no practical limit.
const copiesGroups = `kind: Group
name: copies
parallel: true
systemList: [%[1]s]
autoStartList: [%[1]s]
resources:
- name: pg
  type: PostgreSQL
  attributes: {LeaderHosts: %[2]s, Rewind: true, Reclone: true}
  nodeAttributes: {%[3]s}
  limits: {restartLimit: 1000}
---
kind: Group
name: leader
systemList: [%[1]s]
autoStartList: [%[1]s]
dependsOn: [{group: copies}]
resources:
- {name: role, type: Leader, attributes: {Resource: pg, Replication: %[4]s}}
- {name: address, type: IP, attributes: {Address: %[5]s/24, Device: eth0}, requires: [role]}
`

// start has the cluster run the copies, and waits until all follow the first leader.
func (c *copiesLab) start(ctx context.Context, replication string) error {
	nodes := c.lab.Nodes()
	var own []string
	for _, node := range nodes {
		sockets := filepath.Join(c.dir, node)
		own = append(own, fmt.Sprintf("%s: {DataDir: %s, SocketDir: %s}", node, c.data(node), sockets))
	}
	file := filepath.Join(c.lab.Dir(), "copies.yaml")
	text := fmt.Sprintf(copiesGroups, strings.Join(nodes, ", "), strings.Join(nodes, " "), strings.Join(own, ", "),
		replication, c.address())
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if err := c.holdfast(ctx, nodes[0], "apply", "-f", file); err != nil {
		return err
	}
	_, err := c.awaitWhole(ctx)
	return err
}

// awaitWhole waits until a copy leads and all others keep up with it, and returns its node. It starts the nodes that
// are off or stopped, and does nothing else that a person would.
func (c *copiesLab) awaitWhole(ctx context.Context) (leader string, err error) {
	for {
		for _, node := range c.lab.Nodes() {
			if err := c.lab.Start(node); err != nil {
				return "", err
			}
		}
		moment, cancel := context.WithTimeout(ctx, time.Second)
		_, err := c.lab.AwaitStatus(moment, func(s *v1.StatusResponse) (missing string) {
			leader, missing = wholeCopies(s)
			return missing
		})
		cancel()
		if err == nil || ctx.Err() != nil {
			return leader, err
		}
	}
}

// wholeCopies returns the leader's node, or says what is missing.
func wholeCopies(s *v1.StatusResponse) (leader, missing string) {
	i := slices.IndexFunc(s.GetGroups(), func(g *v1.GroupInfo) bool { return g.GetName() == leaderGroup })
	if i < 0 || s.GetHealth() != v1.Health_HEALTH_HEALTHY || len(s.GetOperations()) > 0 {
		return "", s.GetVerdict()
	}
	g := s.GetGroups()[i]
	if len(g.GetLeadership().GetFollowers()) == 0 {
		return "", "the leader has not told who follows it"
	}
	for _, f := range g.GetLeadership().GetFollowers() {
		if f.GetState() != v1.Follower_STATE_CURRENT {
			return "", "the copy on " + f.GetNode() + " does not keep up"
		}
	}
	return g.GetNode(), ""
}
