package process

import (
	"context"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var phantomKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Phantom", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "Nothing but a state: online from the order to go online to the order to go offline. It gives a " +
			"group a state that otherwise holds " +
			"only resources that are not brought online and offline, which do not count for the state of their group.",
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(60), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(30), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "Its state survives a restart of the cluster's daemons and ends with a reboot. Use it in parallel groups " +
		"of network cards, signals, proxies and the like.",
	Run: func(_ context.Context, h *host.Host, c agent.Call) agent.Result {
		p := h.Place(host.KeyOf(c))
		var err error
		switch c.Entry {
		case agent.Monitor:
			return host.Found(p.Record().Stage == host.Started, false, "")
		case agent.Online:
			err = p.Save(host.Record{Stage: host.Started})
		case agent.Offline, agent.Clean:
			err = p.ForgetRecord()
		}
		if err != nil {
			return host.Failed(err)
		}
		return agent.Result{}
	},
	Drill: func(_ context.Context, _ map[string]string, d *host.Findings) { d.OK("it needs nothing") },
}
