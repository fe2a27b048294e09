package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var nicKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "NIC", Operations: v1.Operations_OPERATIONS_NONE, Bundled: true,
		Description: "A network card, which is only monitored. A change of its link is noticed at once; hosts that " +
			"must answer through it are asked at each monitor.",
		Attributes: []*v1.Attribute{
			{Name: "Device", Kind: attr.Text, Required: true, Description: "Name of the network card: eth0, bond0."},
			{Name: "CheckCarrier", Kind: attr.Boolean, Default: "true",
				Description: "Whether it must have a carrier, or only be up."},
			{Name: "NetworkHosts", Kind: attr.List,
				Description: "Addresses, separated by blanks, that are asked by ICMP echo through the card. It is " +
					"offline if none answers. Without any its link decides."},
			{Name: "NetworkTimeout", Kind: attr.Duration, Default: "1s",
				Description: "Time within which one of them must answer; each is asked three times."},
		},
		Limits: &v1.Limits{MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(10),
			MonitorTimeout: attr.Seconds(30)},
	},
	Check: func(a map[string]string) []error {
		errs := checkDevice(a["Device"])
		if _, err := hosts(a["NetworkHosts"]); err != nil {
			errs = append(errs, attr.FaultOf("NetworkHosts", "%w", err))
		}
		return errs
	},
	Run: func(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
		if c.Entry != agent.Monitor {
			return agent.Result{}
		}
		return monitorNIC(ctx, h, c)
	},
}

func checkDevice(name string) []error {
	if len(name) >= unix.IFNAMSIZ || name == "." || name == ".." {
		return []error{attr.FaultOf("Device", "%q can't be the name of a network card", name)}
	}
	for _, r := range name {
		if r == '/' || r == ':' || r <= ' ' {
			return []error{attr.FaultOf("Device", "%q can't be the name of a network card", name)}
		}
	}
	return nil
}

func monitorNIC(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	targets, err := hosts(c.Attributes["NetworkHosts"])
	if err != nil {
		return host.Failed(err)
	}
	told := netWatches.Of(h).device(c.Watch, host.KeyOf(c), c.Attributes["Device"])
	why, err := wrongWithNIC(ctx, c.Attributes, targets)
	if err != nil {
		return host.Failed(err)
	}
	// Whether a host still answers is not told by anybody.
	r := host.Found(why == "", told && len(targets) == 0, why)
	r.WatchedPartly = told && !r.Watched
	return r
}

// wrongWithNIC says why a network card does not work; empty: it does.
func wrongWithNIC(ctx context.Context, a map[string]string, targets []netip.Addr) (string, error) {
	name := a["Device"]
	link, err := netlink.LinkByName(name)
	var missing netlink.LinkNotFoundError
	switch {
	case errors.As(err, &missing):
		return fmt.Sprintf("there is no network card %s", name), nil
	case err != nil:
		return "", err
	}
	flags := link.Attrs().RawFlags
	switch {
	case flags&unix.IFF_UP == 0:
		return fmt.Sprintf("%s is switched off", name), nil
	case a["CheckCarrier"] != "false" && !linkUp(flags):
		return fmt.Sprintf("%s has no carrier", name), nil
	}
	return silent(ctx, name, targets, attr.ParseDuration(a["NetworkTimeout"]))
}
