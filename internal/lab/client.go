package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

// A Client asks one node of a lab over its API socket.
type Client struct {
	node      string
	cluster   apiclient.ClusterService
	quorum    apiclient.QuorumService
	groups    apiclient.GroupService
	nodes     apiclient.NodeService
	explain   apiclient.ExplainService
	events    apiclient.EventService
	operation apiclient.OperationService
	clusterFS apiclient.ClusterFSService
	volumes   apiclient.VolumeService
	replicas  apiclient.ReplicaService
}

// Client of a node. The node need not run yet; a connection is made per call.
func (l *Lab) Client(node string) (*Client, error) {
	p, err := l.rec.Plan.node(node)
	if err != nil {
		return nil, err
	}
	h, vold := overSocket(p.APISocket()), overSocket(filepath.Join(p.RunDir(), "vold.sock"))
	const base = "http://holdfast" // the name is not looked up
	return &Client{
		node:      node,
		cluster:   apiclient.NewClusterService(h, base, apiclient.Uncompressed),
		quorum:    apiclient.NewQuorumService(h, base),
		groups:    apiclient.NewGroupService(h, base),
		nodes:     apiclient.NewNodeService(h, base),
		explain:   apiclient.NewExplainService(h, base),
		events:    apiclient.NewEventService(h, base),
		operation: apiclient.NewOperationService(h, base),
		clusterFS: apiclient.NewClusterFSService(h, base),
		volumes:   apiclient.NewVolumeService(vold, base),
		replicas:  apiclient.NewReplicaService(vold, base),
	}, nil
}

func overSocket(path string) *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
}

// callLimit is how long a node may take for one answer.
const callLimit = 5 * time.Second

// Status of the cluster as the node knows it.
func (c *Client) Status(ctx context.Context) (*v1.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.cluster.Status(ctx, &v1.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r, nil
}

// Quorum as the node sees it: the coordination points and what the cluster survives.
func (c *Client) Quorum(ctx context.Context) (*v1.ShowQuorumResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.quorum.Show(ctx, &v1.ShowQuorumRequest{})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r, nil
}

// Explain says why a group is where it is.
func (c *Client) Explain(ctx context.Context, group string) (*v1.ExplainGroupResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.explain.Group(ctx, &v1.ExplainGroupRequest{Group: group})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r, nil
}

// Events that the cluster keeps, newer than the given number.
func (c *Client) Events(ctx context.Context, after uint64) ([]*v1.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.events.List(ctx, &v1.ListEventsRequest{After: after})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r.Events, nil
}

// Volume, GROUP/NAME, as the node's vold knows it.
func (c *Client) Volume(ctx context.Context, name string) (*v1.VolumeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.volumes.Show(ctx, &v1.ShowVolumeRequest{Volume: name})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r.Volume, nil
}

// ClusterFS is the cluster file system on a volume.
func (c *Client) ClusterFS(ctx context.Context, volume string) (*v1.ClusterFS, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.clusterFS.List(ctx, &v1.ListClusterFSRequest{})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	for _, fs := range r.GetFileSystems() {
		if fs.GetVolume() == volume {
			return fs, nil
		}
	}
	return nil, fmt.Errorf("node %s knows no file system %s", c.node, volume)
}

// Replica is the only one of a disk group, as the node's site knows it.
func (c *Client) Replica(ctx context.Context, group string) (*v1.ReplicaInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	r, err := c.replicas.Show(ctx, &v1.ShowReplicaRequest{Group: group})
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", c.node, err)
	}
	return r.Replica, nil
}

// Switch moves a group and waits until that is done.
func (c *Client) Switch(ctx context.Context, group, to string) error {
	r, err := c.groups.Switch(ctx, &v1.SwitchGroupRequest{Group: group, Node: to})
	if err != nil {
		return fmt.Errorf("switch %s to %s: %w", group, to, err)
	}
	return c.follow(ctx, r.Operation)
}

// Clear takes a group's faults off on all nodes.
func (c *Client) Clear(ctx context.Context, group string) error {
	_, err := c.groups.Clear(ctx, &v1.ClearGroupRequest{Group: group})
	return err
}

// StopNode lets a node leave the cluster cleanly, its groups moved away first.
func (c *Client) StopNode(ctx context.Context, node string) error {
	r, err := c.nodes.Stop(ctx, &v1.StopNodeRequest{Node: node, Evacuate: true})
	if err != nil {
		return fmt.Errorf("stop node %s: %w", node, err)
	}
	return c.follow(ctx, r.Operation)
}

func (c *Client) follow(ctx context.Context, op *v1.Operation) error {
	for op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING || op.GetState() == v1.OperationState_OPERATION_STATE_UNSPECIFIED {
		stream, err := c.operation.Watch(ctx, &v1.WatchOperationRequest{Id: op.GetId()})
		if err != nil {
			return err
		}
		for stream.Receive() {
			op = stream.Msg().Operation
		}
		err = stream.Err()
		stream.Close()
		if err != nil {
			return fmt.Errorf("operation %d: %w", op.GetId(), err)
		}
	}
	if op.GetState() != v1.OperationState_OPERATION_STATE_DONE {
		return fmt.Errorf("operation %d failed: %s", op.GetId(), op.GetMessage())
	}
	return nil
}

// statusPoll is how often a node is asked while something is waited for.
const statusPoll = 25 * time.Millisecond

// pauseAfter a look that began then. It is at least twice as long as the look, or to wait would take a whole processor
// from the nodes.
func pauseAfter(began time.Time) time.Duration {
	const longest = 500 * time.Millisecond // a look may have waited for a node that hangs
	return min(max(statusPoll, 2*time.Since(began)), longest)
}

// AwaitStatus asks the running nodes in turn until one gives a status that ok
// accepts; ok returns what is still missing, for people, or "".
func (l *Lab) AwaitStatus(ctx context.Context, ok func(*v1.StatusResponse) string) (*v1.StatusResponse, error) {
	return l.awaitStatus(ctx, ok, func(string) {})
}

// awaitStatus tells note whenever something else is missing.
func (l *Lab) awaitStatus(ctx context.Context, ok func(*v1.StatusResponse) string, note func(string)) (*v1.StatusResponse, error) {
	missing, noted := "no node has answered", ""
	for {
		var errs []error
		asked, began := 0, time.Now()
		for _, name := range l.Nodes() {
			if s, err := l.State(name); err != nil || s != Running {
				continue
			}
			asked++
			c, err := l.Client(name)
			if err != nil {
				return nil, err
			}
			st, err := c.Status(ctx)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			if missing = ok(st); missing == "" {
				return st, nil
			}
		}
		if asked > 0 && len(errs) == asked {
			missing = errs[0].Error()
		}
		if missing != noted {
			note(missing)
			noted = missing
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%s: %w", missing, context.Cause(ctx))
		case <-time.After(pauseAfter(began)):
		}
		if err := l.Reload(); err != nil {
			return nil, err
		}
	}
}

// settled says what is missing until all of these nodes are members that hear
// each other and every group is online with nothing under way.
func settled(nodes []string) func(*v1.StatusResponse) string {
	return func(s *v1.StatusResponse) string {
		if !s.GetSource().GetQuorum() {
			return "no quorum yet"
		}
		for _, name := range nodes {
			i := slices.IndexFunc(s.Nodes, func(n *v1.NodeInfo) bool { return n.Name == name })
			switch {
			case i < 0:
				return "the cluster has no node " + name
			case s.Nodes[i].Phase != v1.NodePhase_NODE_PHASE_RUNNING:
				return fmt.Sprintf("%s is %s", name, word(s.Nodes[i].Phase.String(), "NODE_PHASE_"))
			case s.Nodes[i].LinkState != v1.LinkState_LINK_STATE_UP:
				return fmt.Sprintf("%s is heard over %s links", name, word(s.Nodes[i].LinkState.String(), "LINK_STATE_"))
			case s.Nodes[i].EngineDown:
				return "the engine of " + name + " is down"
			}
		}
		for _, g := range s.Groups {
			if g.State != v1.GroupState_GROUP_STATE_ONLINE {
				return strings.TrimSuffix(fmt.Sprintf("%s is %s: %s", g.Name, word(g.State.String(), "GROUP_STATE_"), g.Message), ": ")
			}
			for _, x := range g.Instances { // of a parallel group one on each node
				if slices.Contains(nodes, x.Instance) && x.State != v1.GroupState_GROUP_STATE_ONLINE {
					return fmt.Sprintf("%s is %s on %s", g.Name, word(x.State.String(), "GROUP_STATE_"), x.Instance)
				}
			}
			for _, n := range g.Nodes {
				if slices.Contains(nodes, n.Node) && !n.Probed {
					return fmt.Sprintf("%s is not probed on %s", g.Name, n.Node)
				}
			}
		}
		if len(s.Operations) > 0 {
			return "an operation is under way: " + s.Operations[0].Message
		}
		return ""
	}
}

// word is an enum value as people read it.
func word(name, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(name, prefix))
}

// AwaitSettled waits until the running nodes are members and all groups are online.
func (l *Lab) AwaitSettled(ctx context.Context) (*v1.StatusResponse, error) {
	var running []string
	for _, n := range l.Nodes() {
		if s, err := l.State(n); err == nil && s == Running {
			running = append(running, n)
		}
	}
	if len(running) == 0 {
		return nil, errors.New("no node of the lab runs: holdfast lab start NODE")
	}
	return l.AwaitStatus(ctx, settled(running))
}
