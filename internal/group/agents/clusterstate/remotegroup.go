package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var remoteGroupSetting = host.Setting{
	Name: "RemoteGroup", Description: "A group of another Holdfast cluster that this group needs, and may control.",
	Notes: "It is online on the node that has brought it online, while the remote group is online or moves. A " +
		"cluster that cannot be asked is no fault: the resource stays online with a confidence of 50%. Only offline " +
		"takes the remote group offline; a clean never does, so a lost cluster blocks no failover here.",
	Attributes: []*v1.Attribute{
		{Name: "IpAddress", Kind: attr.List, Required: true,
			Description: "HOST:PORT of the other cluster's API. Of several, the first that answers counts."},
		{Name: "GroupName", Kind: attr.Text, Required: true, Description: "The group there."},
		{Name: "CredentialsDir", Kind: attr.Path, Required: true,
			Description: "Directory with a client certificate of that cluster, from `holdfast cluster client`."},
		{Name: "VCSSysName", Kind: attr.Text,
			Description: "Node on which it must be online. If not given, or `ANY`, any node."},
		{Name: "ControlMode", Kind: attr.Text, Default: "MonitorOnly",
			Words:       []string{"MonitorOnly", "OnlineOnly", "OnOff"},
			Description: "Whether online only waits for it, also starts it, or offline stops it as well."},
	},
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Each("IpAddress", func(s string) bool { return attr.IsEndpoint(s) && attr.WithPort(s, "1") == s },
			"a host with a port")
	}),
	Look: lookRemote, Up: remoteOnline,
}

func remoteGroupKind() host.Kind {
	s := remoteGroupSetting
	s.Down = func(_ context.Context, r host.Subject) error { return r.ForgetRecord() }
	k := s.Kind()
	k.Run = func(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
		r := host.Subject{Place: h.PlaceOf(c), Attributes: c.Attributes}
		if c.Entry == agent.Offline && r.Attributes["ControlMode"] == "OnOff" && r.IsHere() {
			if err := remoteOffline(ctx, r); err != nil {
				return host.Failed(err)
			}
		}
		return s.Run(ctx, h, c)
	}
	k.Drill = func(ctx context.Context, a map[string]string, d *host.Findings) {
		if _, _, err := reachRemote(ctx, a); err != nil {
			d.Missing("%v", err)
			return
		}
		d.OK("the other cluster answers, and has the group %s", a["GroupName"])
	}
	return k
}

// remote is a node of another cluster.
type remote struct {
	groups     apiclient.GroupService
	operations apiclient.OperationService
}

// reachRemote returns the first node that tells the state of the group.
func reachRemote(ctx context.Context, a map[string]string) (c remote, g *v1.GroupInfo, err error) {
	credentials, err := identity.LoadClient(a["CredentialsDir"])
	if err != nil {
		return c, nil, host.Final{Err: err}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: credentials, ForceAttemptHTTP2: true,
		DisableKeepAlives: true}}
	for _, address := range attr.Words(a["IpAddress"]) {
		url := "https://" + address
		c = remote{apiclient.NewGroupService(client, url), apiclient.NewOperationService(client, url)}
		err = host.Promptly(ctx, host.CheckTime, func(ctx context.Context) error {
			shown, err := c.groups.Show(ctx, &v1.ShowGroupRequest{Group: a["GroupName"]})
			if err == nil {
				g = shown.GetGroup()
			}
			return err
		})
		if err == nil {
			return c, g, nil
		}
		if err = fmt.Errorf("the cluster at %s: %w", address, err); connect.CodeOf(err) == connect.CodeNotFound {
			return c, nil, host.Final{Err: err}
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

func lookRemote(ctx context.Context, r host.Subject) (agent.Result, error) {
	if !r.IsHere() {
		return host.IsDown(host.NotHere)
	}
	_, g, err := reachRemote(ctx, r.Attributes)
	switch {
	case connect.CodeOf(err) == connect.CodeNotFound:
		return host.IsFailing("%v", err)
	case err != nil:
		return host.IsImpaired("%v", err)
	case remoteHas(r.Attributes, g, v1.GroupState_GROUP_STATE_ONLINE):
		return host.IsUp()
	case remoteHas(r.Attributes, g, v1.GroupState_GROUP_STATE_STARTING, v1.GroupState_GROUP_STATE_STOPPING,
		v1.GroupState_GROUP_STATE_PARTIAL, v1.GroupState_GROUP_STATE_UNKNOWN), g.GetOperation() != 0:
		return host.IsImpaired("%s is on its way in the other cluster", g.GetName())
	}
	return host.IsFailing("%s is not online in the other cluster", g.GetName())
}

func remoteOnline(ctx context.Context, r host.Subject) error {
	err := host.Persist(ctx, func(ctx context.Context) error {
		c, g, err := reachRemote(ctx, r.Attributes)
		switch {
		case err != nil || remoteHas(r.Attributes, g, v1.GroupState_GROUP_STATE_ONLINE):
			return err
		case r.Attributes["ControlMode"] == "MonitorOnly" || g.GetOperation() != 0:
			return fmt.Errorf("%s is not online in the other cluster", g.GetName())
		}
		begun, err := c.groups.Online(ctx,
			&v1.OnlineGroupRequest{Group: g.GetName(), Node: remoteNode(r.Attributes)})
		if err != nil {
			return host.Final{Err: err}
		}
		return c.finish(ctx, begun.GetOperation())
	})
	if err != nil {
		return err
	}
	return r.MarkHere()
}

func remoteOffline(ctx context.Context, r host.Subject) error {
	c, g, err := reachRemote(ctx, r.Attributes)
	if err != nil {
		return err
	}
	begun, err := c.groups.Offline(ctx,
		&v1.OfflineGroupRequest{Group: g.GetName(), Node: remoteNode(r.Attributes)})
	if err != nil {
		return err
	}
	return c.finish(ctx, begun.GetOperation())
}

// finish waits for the end of an operation.
func (c remote) finish(ctx context.Context, op *v1.Operation) error {
	news, err := c.operations.Watch(ctx, &v1.WatchOperationRequest{Id: op.GetId()})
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
		return host.Final{Err: errors.New("the other cluster says: " + op.GetMessage())}
	}
	return errors.Join(errors.New("the other cluster has not reported the result"), news.Err())
}
