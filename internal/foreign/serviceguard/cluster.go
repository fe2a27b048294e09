package serviceguard

import (
	"net/netip"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

var clusterKeys = strings.Fields("cluster_name node_name heartbeat_ip stationary_ip site capacity_name " +
	"capacity_value weight_name weight_default member_timeout node_timeout")

// usualTimeout is the default of MEMBER_TIMEOUT, in microseconds.
const usualTimeout = 14_000_000

func (im *importer) cluster(lines []line) {
	if im.hasCluster {
		im.Errors.Add(lines[0].at, "there is a second cluster file", "name only the current one, from cmgetconf")
		return
	}
	im.hasCluster = true
	cfg := im.Config
	object, capacity, weight := "cluster", "", ""
	var heartbeats []string
	for _, l := range lines {
		n := last(cfg.Nodes)
		if slices.Contains([]string{"heartbeat_ip", "stationary_ip", "site", "capacity_name"}, l.key) &&
			!im.after(l, n != nil, "NODE_NAME") {
			continue
		}
		switch l.key {
		case "cluster_name":
			cfg.Cluster.Name, object = l.value, "cluster "+l.value
			im.From(protoyaml.Object("cluster", ""), l.at)
		case "node_name":
			cfg.Nodes, heartbeats, capacity = append(cfg.Nodes, &v1.Node{Name: l.value}), nil, ""
			im.From(protoyaml.Object("node", l.value), l.at)
		case "heartbeat_ip", "stationary_ip":
			if _, err := netip.ParseAddr(l.value); err != nil {
				im.Errors.Add(l.at, source.Clip(l.value)+" is no IP address", "")
				im.Broken(protoyaml.Object("node", n.Name))
			} else if l.key == "heartbeat_ip" {
				heartbeats = append(heartbeats, l.value)
				n.Links = foreign.Links(heartbeats)
			}
		case "site":
			n.Site = l.value
		case "capacity_name":
			capacity = l.value
		case "capacity_value":
			if im.after(l, capacity != "", "CAPACITY_NAME") {
				im.capacity(n, capacity, l)
			}
		case "weight_name":
			weight = l.value
		case "weight_default":
			if im.after(l, weight != "", "WEIGHT_NAME") {
				im.weights[weight] = im.thousandths(l)
			}
		case "member_timeout", "node_timeout":
			if im.number(l, 1<<40) > usualTimeout {
				im.Report.Add(l.at, object, l.String(), longTimeout)
			} else {
				im.Report.Add(l.at, object, l.String(), timeout)
			}
		default:
			im.unknown(object, l, clusterKeys, clusterTopics)
		}
	}
	if len(cfg.Nodes) == 0 {
		im.Lost = true
		im.Errors.Add(lines[0].at, "the cluster has no NODE_NAME", "name the whole file that cmgetconf writes")
	}
}

func (im *importer) capacity(n *v1.Node, name string, l line) {
	value := im.thousandths(l)
	if n.Capacity == nil {
		n.Capacity = map[string]int64{}
	}
	if n.Capacity[name] = (value + 999) / 1000; value%1000 != 0 {
		im.Report.Add(l.at, "node "+n.Name, l.String(), wholeCapacity)
	}
}

// nodesOf takes the nodes from the options and the packages, where the cluster's file is missing.
func (im *importer) nodesOf(pkgs [][]line) {
	add := func(name string, at source.Pos) {
		if name != "*" && name != "" && im.Node(name) == nil {
			im.Config.Nodes = append(im.Config.Nodes, &v1.Node{Name: name})
			im.From(protoyaml.Object("node", name), at)
		}
	}
	for _, l := range slices.Concat(pkgs...) {
		if l.key == "node_name" {
			add(l.value, l.at)
		}
	}
	for _, name := range foreign.Keys(im.Addresses) {
		add(name, source.Pos{File: "--node"})
	}
	if len(im.Config.Nodes) == 0 { // all packages run on "*": any nodes will do for the check
		im.Config.Nodes = []*v1.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}
	}
}
