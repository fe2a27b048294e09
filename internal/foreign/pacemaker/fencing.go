package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// fencing makes fence devices of stonith resources, and levels of the topology.
func (im *importer) fencing() {
	// A resource that switches several plugs of a node becomes several devices.
	devices := map[string][]*v1.FenceDevice{}
	var ids []string
	for _, r := range im.primitives {
		if agent, is := strings.CutPrefix(r.agent(), "stonith:"); is && len(im.Config.Nodes) > 0 {
			ids, devices[r.id()] = append(ids, r.id()), im.devices(r, agent)
		}
	}
	levels := im.cfg.section("fencing-topology").all("fencing-level")
	slices.SortStableFunc(levels, func(a, b *element) int {
		return cmp.Compare(im.number(a.value("index")), im.number(b.value("index")))
	})
	im.reportTargets(levels)
	partial := im.partialDevices()
	for _, n := range im.Config.Nodes {
		// level adds one, unless a device of it cannot switch this node off.
		level := func(ids ...string) bool {
			l := &v1.FenceLevel{}
			for _, id := range ids {
				before := len(l.Devices)
				for _, d := range devices[id] {
					if d.Plugs[n.Name] != "" {
						l.Devices = append(l.Devices, d.Name)
					}
				}
				if len(l.Devices) == before {
					return false
				}
			}
			n.FenceLevels = append(n.FenceLevels, l)
			return true
		}
		own := im.levelsOf(n.Name, levels)
		var named []string
		for i, e := range own {
			for id := range strings.SplitSeq(e.attrs["devices"], ",") {
				if named = append(named, id); !slices.Contains(ids, id) && id != "watchdog" && !im.Lost {
					im.Errors.Add(e.at, "there is no stonith resource "+id, similar(id, ids))
				}
			}
			if i+1 < len(own) && im.number(own[i+1].value("index")) == im.number(e.value("index")) {
				continue // they are one level, and all their devices must succeed
			}
			if !level(named...) {
				im.Report.Add(e.at, "node "+n.Name, "level "+e.attrs["index"]+": "+strings.Join(named, ","), lostLevel)
			}
			named = nil
		}
		for i := 0; len(own) == 0 && i < len(ids); i++ {
			switches := func(d *v1.FenceDevice) bool { return d.Plugs[n.Name] != "" }
			if e := partial[ids[i]]; e == nil {
				level(ids[i])
			} else if slices.ContainsFunc(devices[ids[i]], switches) {
				im.Report.Add(e.at, "node "+n.Name, ids[i], partialDevice)
			}
		}
	}
}

// targetOf is what a level says of its nodes.
func targetOf(level *element) string {
	a := level.attrs
	return cmp.Or(a["target"], a["target-pattern"], a["target-attribute"]+"="+a["target-value"])
}

// reportTargets tells of the levels that are for no node.
func (im *importer) reportTargets(levels []*element) {
	for _, e := range levels {
		applies := func(node string) bool { return len(im.levelsOf(node, []*element{e})) > 0 }
		if !slices.ContainsFunc(im.NodeNames(), applies) {
			im.Report.Add(e.at, "target "+targetOf(e), "level "+e.attrs["index"], lostTarget)
		}
	}
}

// partialDevices are those that some level needs together with another one, each with such a level. One of them may
// switch just one of two power supplies, so it is never a level by itself unless the topology says so.
func (im *importer) partialDevices() map[string]*element {
	partial, named := map[string]*element{}, map[string][]string{}
	im.cfg.walk(func(e *element) {
		if e.name != "fencing-level" {
			return
		}
		key := fmt.Sprint(strings.ToLower(targetOf(e)), " ", im.number(e.value("index")))
		if named[key] = append(named[key], ports(e.attrs["devices"])...); len(named[key]) > 1 {
			for _, id := range named[key] {
				partial[id] = cmp.Or(partial[id], e)
			}
		}
	})
	return partial
}

// levelsOf are a node's levels: those that name it, else those whose pattern matches, else those by attribute.
func (im *importer) levelsOf(node string, levels []*element) []*element {
	var found [3][]*element
	for _, e := range levels {
		re, err := regexp.Compile(e.attrs["target-pattern"])
		im.asked[e.attrs["target-attribute"]] = true
		switch name := e.attrs["target-attribute"]; {
		case err != nil:
			im.Errors.Add(e.at, "the pattern is no regular expression: "+err.Error(), "")
		case strings.EqualFold(e.attrs["target"], node):
			found[0] = append(found[0], e)
		case e.attrs["target-pattern"] != "" && re.MatchString(node):
			found[1] = append(found[1], e)
		case name != "" && im.attributes[node][name].text == e.attrs["target-value"]:
			found[2] = append(found[2], e)
		}
	}
	return found[max(0, slices.IndexFunc(found[:], func(l []*element) bool { return len(l) > 0 }))]
}

// usualDeviceSetting matches what becomes plugs and the timeout, and what Holdfast does in any case.
var usualDeviceSetting = regexp.MustCompile(`^((plug|port|provides|stonith-timeout|pcmk_host_(list|map)|` +
	`pcmk_\w+_timeout|pcmk_(monitor|list)_(action|retries))=|` +
	`((action|option|pcmk_reboot_action)=(off|reboot)|pcmk_host_check=static-list|pcmk_\w+_retries=2)$)`)

// offTooEarly are parameters with which an agent reports a machine as off that may still run.
const offTooEarly = "missing_as_off missing-as-off network_fencing network-fencing earlyexit"

const longestFencing = 10 * time.Minute

func (im *importer) devices(r *resource, agent string) (devices []*v1.FenceDevice) {
	switch {
	case !strings.HasPrefix(agent, "fence_") || slices.Contains([]string{"fence_sbd", "fence_watchdog"}, agent):
		im.report(r, value{}, agent, otherFencing)
		return nil
	case im.disabled(r):
		im.report(r, value{}, agent, stoppedDevice)
		return nil
	}
	for _, list := range r.sets("operations") { // Holdfast checks all devices every five minutes
		for _, op := range im.resolve(list).all("op") {
			im.settings(r.object(), im.operation(r, op), operationTopics, lostOperationSetting)
		}
	}
	byNode := im.parameters(r)
	p := byNode[im.Config.Nodes[0].Name]
	if slices.ContainsFunc(im.NodeNames(), func(n string) bool { return !maps.Equal(byNode[n], p) }) {
		im.report(r, value{}, "", ruledSet)
	}
	parameters := map[string]string{}
	for _, name := range foreign.Keys(p) {
		switch {
		case secret.Name(name):
			file := "/etc/holdfast/" + foreign.Name(r.id()+"-"+name) + ".secret"
			parameters[strings.Replace(name, "password", "passwd", 1)+"_file"] = file
			im.report(r, value{}, file, fencePassword)
		case listed(offTooEarly, name):
			if !isFalse(p[name]) {
				im.report(r, value{}, name+"="+p[name], earlyOff)
			}
		case name == "pcmk_delay_base":
			im.report(r, value{}, name+"="+p[name], fixedDelay)
		case name == "pcmk_delay_max":
			im.report(r, value{}, name+"="+p[name], fenceDelay)
		case usualDeviceSetting.MatchString(name + "=" + p[name]):
		case strings.HasPrefix(name, "pcmk_") || listed("action option nodename priority", name):
			im.report(r, value{}, name+"="+p[name], lostParameter)
		default:
			parameters[name] = p[name]
		}
	}
	timeout := im.duration(value{r.at, cmp.Or(p["pcmk_off_timeout"], p["pcmk_reboot_timeout"], p["stonith-timeout"],
		im.properties["stonith-timeout"].text)})
	plugs := im.plugs(r, agent, p)
	for _, node := range foreign.Keys(plugs) {
		for i, plug := range plugs[node] {
			if i == len(devices) {
				d := &v1.FenceDevice{Name: foreign.Name(r.id()), Agent: agent, Parameters: maps.Clone(parameters),
					Plugs: map[string]string{}}
				if i > 0 {
					d.Name = foreign.Name(fmt.Sprintf("%s-%d", r.id(), i+1))
				}
				if timeout > 0 {
					d.Timeout = span(max(time.Second, min(timeout, longestFencing)))
				}
				devices = append(devices, d)
			}
			devices[i].Plugs[node] = plug
		}
	}
	if agent == "fence_scsi" && parameters["key"] == "" && len(devices) > 0 {
		devices = im.withKeys(devices[0])
		im.report(r, value{}, agent, ownKeys)
	}
	for _, d := range devices {
		im.From(protoyaml.Object("cluster", "").Object("fenceDevice", d.Name), r.at)
		im.Optional(protoyaml.Object("cluster", "").Object("fenceDevice", d.Name), func(problem string) {
			im.removeDevice(d)
			im.report(r, value{}, agent, refusedDevice.With(problem))
		})
	}
	im.Config.Cluster.FenceDevices = append(im.Config.Cluster.FenceDevices, devices...)
	if len(devices) > 0 {
		im.report(r, value{}, agent, untestedDevice)
	}
	if len(devices) > 0 && timeout > longestFencing {
		im.report(r, value{}, "timeout "+timeout.String(), longFencing)
	}
	return devices
}

// withKeys makes a device of fence_scsi for each node. Without a key, that agent would ask Corosync for one.
func (im *importer) withKeys(common *v1.FenceDevice) (devices []*v1.FenceDevice) {
	const firstKey = 0xa1
	for i, node := range im.NodeNames() {
		if plug := common.Plugs[node]; plug != "" {
			d := proto.CloneOf(common)
			d.Name, d.Plugs = foreign.Name(common.Name+"-"+node), map[string]string{node: plug}
			if d.Parameters == nil {
				d.Parameters = map[string]string{}
			}
			d.Parameters["key"] = fmt.Sprintf("%x", firstKey+i)
			devices = append(devices, d)
		}
	}
	return devices
}

// removeDevice takes a device out, with each level that it is in: all devices of a level must succeed.
func (im *importer) removeDevice(d *v1.FenceDevice) {
	cl := im.Config.Cluster
	cl.FenceDevices = slices.DeleteFunc(cl.FenceDevices, func(other *v1.FenceDevice) bool { return other == d })
	for _, n := range im.Config.Nodes {
		n.FenceLevels = where(n.FenceLevels, func(l *v1.FenceLevel) bool { return !slices.Contains(l.Devices, d.Name) })
	}
}
