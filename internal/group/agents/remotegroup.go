package agents

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var remoteGroupSetting = setting{
	name: "RemoteGroup", description: "A group of another Holdfast cluster that this group needs, and may control.",
	notes: "It is online on the node that has brought it online, while the remote group is online or moves. A " +
		"cluster that cannot be asked is no fault: the resource stays online with a confidence of 50%. Only offline " +
		"takes the remote group offline; a clean never does, so a lost cluster blocks no failover here.",
	attributes: []*v1.Attribute{
		{Name: "IpAddress", Kind: list, Required: required,
			Description: "HOST:PORT of the other cluster's API. Of several, the first that answers counts."},
		{Name: "GroupName", Kind: text, Required: required, Description: "The group there."},
		{Name: "CredentialsDir", Kind: path, Required: required,
			Description: "Directory with a client certificate of that cluster, from `holdfast cluster client`."},
		{Name: "VCSSysName", Kind: text,
			Description: "Node on which it must be online. If not given, or `ANY`, any node."},
		{Name: "ControlMode", Kind: text, Default: "MonitorOnly", Words: []string{"MonitorOnly", "OnlineOnly", "OnOff"},
			Description: "Whether online only waits for it, also starts it, or offline stops it as well."},
	},
	check: checkBy(func(r *rules) {
		r.each("IpAddress", func(s string) bool { return isEndpoint(s) && withPort(s, "1") == s }, "a host with a port")
	}),
	look: lookRemote, up: remoteOnline,
}

func remoteGroupKind() kind {
	s := remoteGroupSetting
	s.down = func(_ context.Context, r subject) error { return r.forgetRecord() }
	k := s.kind()
	k.run = func(ctx context.Context, h *Host, c agent.Call) agent.Result {
		r := subject{h.placeOf(c), c.Attributes}
		if c.Entry == agent.Offline && r.a["ControlMode"] == "OnOff" && r.isHere() {
			if err := remoteOffline(ctx, r); err != nil {
				return failed(err)
			}
		}
		return s.run(ctx, h, c)
	}
	k.drill = func(ctx context.Context, a map[string]string, d *findings) {
		if _, _, err := reachRemote(ctx, a); err != nil {
			d.missing("%v", err)
			return
		}
		d.ok("the other cluster answers, and has the group %s", a["GroupName"])
	}
	return k
}

// remote is a node of another cluster.
type remote struct {
	groups     v1.GroupServiceClient
	operations v1.OperationServiceClient
}

// reachRemote returns the first node that tells the state of the group.
func reachRemote(ctx context.Context, a map[string]string) (c remote, g *v1.GroupInfo, err error) {
	credentials, err := identity.LoadClient(a["CredentialsDir"])
	if err != nil {
		return c, nil, final{err}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: credentials, ForceAttemptHTTP2: true,
		DisableKeepAlives: true}}
	for _, address := range listed(a["IpAddress"]) {
		url := "https://" + address
		c = remote{v1.NewGroupServiceClient(client, url), v1.NewOperationServiceClient(client, url)}
		err = promptly(ctx, checkTime, func(ctx context.Context) error {
			shown, err := c.groups.Show(ctx, connect.NewRequest(&v1.ShowGroupRequest{Group: a["GroupName"]}))
			if err == nil {
				g = shown.Msg.GetGroup()
			}
			return err
		})
		if err == nil {
			return c, g, nil
		}
		if err = fmt.Errorf("the cluster at %s: %w", address, err); connect.CodeOf(err) == connect.CodeNotFound {
			return c, nil, final{err}
		}
	}
	return c, nil, err
}

func remoteNode(a map[string]string) string {
	if a["VCSSysName"] == "ANY" {
		return ""
	}
	return a["VCSSysName"]
}

// remoteHas: one of the nodes that count has the group in one of these states.
func remoteHas(a map[string]string, g *v1.GroupInfo, states ...v1.GroupState) bool {
	return slices.ContainsFunc(g.GetNodes(), func(n *v1.GroupOnNodeInfo) bool {
		return (remoteNode(a) == "" || n.GetNode() == remoteNode(a)) && slices.Contains(states, n.GetState())
	})
}

func lookRemote(ctx context.Context, r subject) (agent.Result, error) {
	if !r.isHere() {
		return isDown(notHere)
	}
	_, g, err := reachRemote(ctx, r.a)
	switch {
	case connect.CodeOf(err) == connect.CodeNotFound:
		return isFailing("%v", err)
	case err != nil:
		return isImpaired("%v", err)
	case remoteHas(r.a, g, v1.GroupState_GROUP_STATE_ONLINE):
		return isUp()
	case remoteHas(r.a, g, v1.GroupState_GROUP_STATE_STARTING, v1.GroupState_GROUP_STATE_STOPPING,
		v1.GroupState_GROUP_STATE_PARTIAL, v1.GroupState_GROUP_STATE_UNKNOWN), g.GetOperation() != 0:
		return isImpaired("%s is on its way in the other cluster", g.GetName())
	}
	return isFailing("%s is not online in the other cluster", g.GetName())
}

func remoteOnline(ctx context.Context, r subject) error {
	err := persist(ctx, func(ctx context.Context) error {
		c, g, err := reachRemote(ctx, r.a)
		switch {
		case err != nil || remoteHas(r.a, g, v1.GroupState_GROUP_STATE_ONLINE):
			return err
		case r.a["ControlMode"] == "MonitorOnly" || g.GetOperation() != 0:
			return fmt.Errorf("%s is not online in the other cluster", g.GetName())
		}
		begun, err := c.groups.Online(ctx,
			connect.NewRequest(&v1.OnlineGroupRequest{Group: g.GetName(), Node: remoteNode(r.a)}))
		if err != nil {
			return final{err}
		}
		return c.finish(ctx, begun.Msg.GetOperation())
	})
	if err != nil {
		return err
	}
	return r.markHere()
}

func remoteOffline(ctx context.Context, r subject) error {
	c, g, err := reachRemote(ctx, r.a)
	if err != nil {
		return err
	}
	begun, err := c.groups.Offline(ctx,
		connect.NewRequest(&v1.OfflineGroupRequest{Group: g.GetName(), Node: remoteNode(r.a)}))
	if err != nil {
		return err
	}
	return c.finish(ctx, begun.Msg.GetOperation())
}

// finish waits for the end of an operation.
func (c remote) finish(ctx context.Context, op *v1.Operation) error {
	news, err := c.operations.Watch(ctx, connect.NewRequest(&v1.WatchOperationRequest{Id: op.GetId()}))
	if err != nil {
		return err
	}
	defer news.Close()
	for news.Receive() {
		op = news.Msg().GetOperation()
	}
	switch op.GetState() {
	case v1.OperationState_OPERATION_STATE_DONE:
		return nil
	case v1.OperationState_OPERATION_STATE_FAILED:
		return final{errors.New("the other cluster says: " + op.GetMessage())}
	}
	return errors.Join(errors.New("the other cluster has not told how it ended"), news.Err())
}
