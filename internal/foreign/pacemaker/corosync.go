package pacemaker

import (
	"net/netip"
	"regexp"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

var corosyncHeading = regexp.MustCompile(`(?m)^\s*(totem|nodelist)\s*\{`)

// A ring is what corosync.conf says that a CIB does not: the cluster's name, and its nodes' addresses.
type ring struct {
	name      string
	nodes     []string
	addresses map[string][]string
	// device is the place of a quorum device, if there is one.
	device source.Pos
}

var ringAddress = regexp.MustCompile(`^ring\d_addr$`)

func (im *importer) readCorosync(file, text string) *ring {
	r, errs := &ring{addresses: map[string][]string{}}, &im.Errors
	var open, addresses []string
	at, name := source.Pos{File: file, Column: 1}, ""
	for line := range strings.Lines(text) {
		at.Line++
		line = strings.TrimSpace(line)
		key, value, isPair := strings.Cut(line, ":")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch path := strings.Join(open, "."); {
		case line == "" || line[0] == '#':
		case strings.HasSuffix(line, "{") && len(open) < maxDepth:
			if open = append(open, strings.TrimSpace(line[:len(line)-1])); path == "quorum" {
				r.device = at
			}
		case line == "}" && len(open) > 0:
			if open = open[:len(open)-1]; path == "nodelist.node" && name != "" {
				r.nodes, r.addresses[name] = append(r.nodes, name), addresses
				name, addresses = "", nil
			}
		case !isPair:
			errs.Add(at, "this line of corosync.conf is neither NAME: VALUE nor a brace", "")
		case path == "totem" && key == "cluster_name":
			r.name = value
		case path == "nodelist.node" && key == "name":
			name = value
		case path == "nodelist.node" && ringAddress.MatchString(key):
			if _, err := netip.ParseAddr(value); err == nil {
				addresses = append(addresses, value)
			} else if name == "" { // a host name is also the node's name, and gives no link
				name = value
			}
		case listed("logging resources system qb", strings.Split(path, ".")[0]): // they concern only Corosync's process
		case strings.HasPrefix(path, "quorum.device"): // it has a finding
		default:
			im.settings("corosync.conf", values{path + "." + key: {at, value}}, corosyncTopics, unknownPart)
		}
	}
	if len(open) > 0 {
		errs.Add(at, "section "+open[len(open)-1]+" has no end", "close it with }")
	}
	return r
}
