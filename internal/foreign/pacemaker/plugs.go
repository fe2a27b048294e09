package pacemaker

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// A wrong plug switches a healthy machine off, and passes for proof that the lost one is down. So nothing is guessed.

var (
	// findsByName matches the agents that look a machine up by its name, and fail if there is none.
	findsByName = regexp.MustCompile(`^fence_(xvm|virt|virsh|vbox|vmware\w*|rhevm|pve|xenapi|kubevirt|docker|aws|gce|` +
		`azure_arm|aliyun|openstack|compute|lpar|zvm\w*|scsi|kdump|heuristics_ping)$`)
	// switchesOne matches the agents of management boards. They ignore the plug.
	switchesOne = regexp.MustCompile(`^fence_(ipmi\w*|idrac|ilo\w*|imm|redfish|amt\w*|irmc|rsa|rsb|alom)$`)
	// hostMapEntry ends at a separator without a backslash.
	hostMapEntry = regexp.MustCompile(`(\\.|[^; \t])+`)
)

// nodeCalled finds a node as the fencer does, in any letter case. Empty: there is none.
func (im *importer) nodeCalled(host string) string {
	for _, node := range im.NodeNames() {
		if strings.EqualFold(node, host) {
			return node
		}
	}
	return ""
}

// plugs are what a device calls each node that it can switch off.
func (im *importer) plugs(r *resource, agent string, p map[string]string) map[string][]string {
	fixed := cmp.Or(p["plug"], p["port"])
	if strings.EqualFold(fixed, "dynamic") {
		fixed = ""
	}
	hosts := strings.FieldsFunc(p["pcmk_host_list"], func(r rune) bool { return strings.ContainsRune(",; \t\n", r) })
	if len(hosts) == 0 && p["pcmk_host_map"] == "" {
		switch {
		case im.nodeCalled(fixed) != "":
			hosts = []string{fixed}
		case fixed == "" && findsByName.MatchString(agent):
			hosts = im.NodeNames()
		default:
			im.report(r, value{}, agent, unclearPlugs)
			return nil
		}
		im.report(r, value{}, "", guessedPlugs)
	}
	plugs := im.hostMap(r, p["pcmk_host_map"])
	for _, host := range hosts {
		if node := im.nodeCalled(host); node == "" {
			im.report(r, value{}, host, lostHost)
		} else if plugs[node] == nil {
			plugs[node] = ports(cmp.Or(fixed, node))
		}
	}
	oneMachine := fixed != "" || switchesOne.MatchString(agent) && !isTrue(p["port_as_ip"])
	for _, own := range plugs {
		// With a port beside another one of the map, the agent chose.
		if oneMachine && len(plugs) > 1 || fixed != "" && !slices.Equal(own, ports(fixed)) {
			im.report(r, value{}, agent, unclearPlugs)
			return nil
		}
	}
	if len(plugs) == 0 {
		im.report(r, value{}, "", noPlugs)
	}
	return plugs
}

func ports(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// hostMap reads pcmk_host_map. It leaves doubtful entries out.
func (im *importer) hostMap(r *resource, text string) map[string][]string {
	plugs, previous := map[string][]string{}, ""
	for _, entry := range hostMapEntry.FindAllString(text, -1) {
		host, plug := cutEntry(entry)
		node := im.nodeCalled(host)
		own := ports(strings.ReplaceAll(plug, `\`, ""))
		switch {
		case plug == "": // it may be the rest of a name with a blank
			delete(plugs, previous)
			im.report(r, value{}, entry, lostHost)
		case node == "" || slices.ContainsFunc(own, im.isEntry):
			im.report(r, value{}, entry, lostHost)
		default:
			plugs[node] = own
		}
		previous = node
	}
	return plugs
}

func cutEntry(entry string) (host, plug string) {
	if i := strings.IndexAny(entry, ":="); i >= 0 {
		return entry[:i], entry[i+1:]
	}
	return entry, ""
}

// isEntry finds another node's entry among the ports, where somebody has separated entries by commas.
func (im *importer) isEntry(port string) bool {
	host, plug := cutEntry(port)
	return plug != "" && im.nodeCalled(host) != ""
}
