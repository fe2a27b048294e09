package pacemaker

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// locations adds up the scores of each part on each node.
func (im *importer) locations() {
	for _, e := range im.cfg.section("constraints").all("rsc_location") {
		if v := e.value("resource-discovery"); cmp.Or(v.text, "always") != "always" && !isExclusive(e) {
			im.Report.Add(e.at, constraint(e), "resource-discovery="+v.text, discovery)
		}
		for _, s := range im.located(e) {
			for _, r := range s.members {
				if !r.isFenceDevice() && im.afford(e, 1) { // any member may run a fence device
					im.locate(e, r, cmp.Or(s.word, e.attrs["role"]))
				}
			}
		}
	}
}

// located are the resources of a location constraint.
func (im *importer) located(e *element) []set {
	pattern, ok := e.attrs["rsc-pattern"]
	if !ok {
		return im.sets(e, "role", "rsc", "role")
	}
	pattern, inverted := strings.CutPrefix(pattern, "!")
	re, err := regexp.Compile(pattern)
	if err != nil {
		im.Errors.Add(e.at, "the pattern is no regular expression: "+err.Error(), "")
		return nil
	}
	var s set
	for _, r := range im.top {
		if re.MatchString(r.id()) != inverted {
			s.members = append(s.members, r)
		}
	}
	return []set{s}
}

func (im *importer) locate(e *element, r *resource, role string) {
	for _, p := range r.leaves() {
		p.exclusive = p.exclusive || isExclusive(e)
	}
	rules := e.all("rule")
	if len(rules) == 0 {
		node := e.attrs["node"]
		switch {
		case node == "" || e.attrs["score"] == "":
			im.Errors.Add(e.at, "this location has neither a rule nor a node with a score", "")
		case im.Node(node) == nil:
			im.lost(e, r, node, unknownNode)
		default:
			im.prefer(e, r, role, node, im.score(e.value("score")))
		}
	}
	for _, rule := range rules {
		rule = im.resolve(rule)
		role, by := cmp.Or(rule.attrs["role"], role), rule.attrs["score-attribute"]
		score := im.score(rule.value("score"))
		for _, node := range im.NodeNames() {
			v := im.evaluate(rule, node, 0)
			if by != "" && !im.permanent(by) {
				v.open = by
			}
			switch {
			case v.open != "":
				im.atRunTime(e, r, role, v.open, score, func(value int) verdict {
					return im.evaluateWith(rule, node, v.open, value)
				})
			case v.holds && by != "":
				im.prefer(e, r, role, node, im.score(im.attributes[node][by]))
			case v.holds:
				im.prefer(e, r, role, node, score)
			}
		}
	}
}

func (im *importer) prefer(e *element, r *resource, role, node string, score int) {
	isBan := strings.HasPrefix(e.id(), "cli-ban-") || strings.HasPrefix(e.id(), "cli-standby-") ||
		strings.HasPrefix(e.id(), "drbd-fence-by-handler-")
	for _, p := range im.ends(r, role, "collocated", head) {
		switch {
		case p.allPromoted && promoted(role) && score < 0:
			im.lost(e, r, r.id()+" not promoted on "+node, manyPromoted)
			continue
		case isBan:
			p.banned = append(p.banned, node)
			im.lost(e, r, r.id()+" not on "+node, leftoverBan)
			continue
		case strings.HasPrefix(e.id(), "cli-prefer-"):
			p.moved = true
			im.lost(e, r, r.id()+" on "+node, leftoverMove)
		case p.isLeader() && score != -infinity && score != 0:
			im.lost(e, r, r.id(), promotionPreference)
		}
		if p.scores == nil {
			p.scores = map[string]int{}
		}
		p.scores[node] = add(p.scores[node], score)
	}
	if !isBan {
		r.allow(role, node)
	}
	if isExclusive(e) {
		for _, p := range r.leaves() {
			p.probed = append(p.probed, node)
		}
	}
}

// isExclusive: the resource runs only on the nodes of such constraints, since Pacemaker looks for it on no others.
func isExclusive(e *element) bool { return e.attrs["resource-discovery"] == "exclusive" }

// allow opens a node to a resource in a cluster that is not symmetric.
func (r *resource) allow(role, node string) {
	for _, p := range r.inRole(role) {
		if p.allowed == nil {
			p.allowed = map[string]bool{}
		}
		p.allowed[node] = true
	}
}

// atRunTime handles a rule that cannot be judged now. One that keeps a resource off nodes without a network becomes a
// resource that watches the network. at judges the rule for a value of the open attribute.
func (im *importer) atRunTime(e *element, r *resource, role, open string, score int, at func(int) verdict) {
	parts, what := im.ends(r, role, "collocated", head), r.id()+" by "+open
	check, aboutNetwork := im.networkCheck(open)
	allows := func(value int) bool { return at(value) == verdict{} }
	switch {
	case score > 0 && len(parts) == 1 && im.followEnqueueReplica(e, parts[0], open):
	case check != nil && score == -infinity && (at(0) != verdict{holds: true} || !allows(check.all)):
		im.lost(e, r, what, mandatoryRule) // it does not mean what the check would
	case check != nil && score == -infinity:
		if !allows(check.one) {
			im.lost(e, r, what, oneHostSuffices)
		}
		for _, p := range parts {
			own := proto.CloneOf(check.Resource)
			own.Name = r.id() + "-" + open
			p.checks, p.monitors = append(p.checks, own), append(p.monitors, check.monitor)
		}
		im.lost(e, r, what, networkRule.With(check.Type))
	case aboutNetwork:
		im.lost(e, r, what, lostNetworkRule)
	case open == "#is_dc" && !slices.ContainsFunc(parts, func(p *resource) bool { return p.many }):
		im.lost(e, r, what, coordinatorRule)
	case score == -infinity && !strings.HasPrefix(e.id(), "cli-"):
		im.lost(e, r, what, mandatoryRule)
	default:
		im.lost(e, r, what, advisoryRule)
	}
}

// A watcher stands for a monitor of the network. That gave its attribute these values when one host answered, and when
// all did.
type watcher struct {
	*v1.Resource
	one, all int
	monitor  *resource
}

// networkCheck finds the resource that sets a node attribute, and what would watch the same.
func (im *importer) networkCheck(attribute string) (check *watcher, aboutNetwork bool) {
	for _, r := range im.primitives {
		agent := r.agent()
		if agent != "ocf:heartbeat:ethmonitor" && withoutEqual[agent] != ping {
			continue
		}
		p := im.values(r.object(), "", r.sets("instance_attributes"))
		one, _ := strconv.Atoi(cmp.Or(p["multiplier"].text, "1"))
		if card := p["interface"].text; card != "" && cmp.Or(p["name"].text, "ethmonitor-"+card) == attribute {
			return &watcher{&v1.Resource{Type: "NIC", Attributes: map[string]string{"Device": card}}, one, one, r}, true
		}
		hosts := strings.Fields(p["host_list"].text)
		if len(hosts) > 0 && cmp.Or(p["name"].text, "pingd") == attribute {
			if subnet, ok := im.subnetOf(hosts); ok {
				a := map[string]string{"Subnets": subnet.String(), "NetworkHosts": strings.Join(hosts, " ")}
				check = &watcher{&v1.Resource{Type: "Subnet", Attributes: a}, one, one * len(hosts), r}
			}
			return check, true
		}
	}
	return nil, attribute == "pingd" // Heartbeat ran that daemon without a resource
}

// subnetOf finds the network of a service address that has all hosts.
func (im *importer) subnetOf(hosts []string) (netip.Prefix, bool) {
	for _, r := range im.primitives {
		a := r.out.Attributes
		p, err := netip.ParsePrefix(cmp.Or(a["Address"], a["ip"]+"/"+a["cidr_netmask"]))
		if err == nil && !slices.ContainsFunc(hosts, func(host string) bool {
			addr, _ := netip.ParseAddr(host)
			return !p.Contains(addr)
		}) {
			return p.Masked(), true
		}
	}
	return netip.Prefix{}, false
}
