package recipe

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// VolumeName is that of a service's mirror. Its disk group has the name of the service.
const VolumeName = "data"

// Device is the block device of a service's mirror.
func Device(service string) string { return "/dev/holdfast/" + service + "/" + VolumeName }

// An Order is a recipe with what a user has given to it. It lacks what was wrong with that.
type Order struct {
	Recipe *v1.Recipe
	Name   string
	// Nodes that may run it. The first one makes the data.
	Nodes []string
	Disks []Disk
	// Size of the mirror; 0: the largest.
	Size int64
	// Storage is None if the recipe can do without disks, and has got none.
	Storage   v1.RecipeStorage
	Address   netip.Prefix
	Dir, From string
	Values    Values
	// ClientPorts and PeerPorts are those that the nodes' firewalls must open.
	ClientPorts, PeerPorts []string
	// Problems say what was wrong, and what to type instead.
	Problems []string
}

// A Disk of a node.
type Disk struct {
	Node, Path string
	// Erase: the user has said that it may have data.
	Erase bool
}

func (d Disk) String() string { return d.Node + ":" + d.Path }

// ValidName says whether a service may be called so. Groups, disk groups, databases and directories all take it.
func ValidName(name string) bool { return namePattern.MatchString(name) }

func newOrder(r *v1.Recipe, name string) *Order {
	o := &Order{Recipe: r, Name: name, Storage: r.GetStorage(), Values: Values{}}
	for _, name := range builtIn {
		o.Values[name] = ""
	}
	if !ValidName(o.Name) {
		o.Refuse("%q can't name a service: write a small letter, then up to 31 small letters, digits, - and _", o.Name)
		o.Name = ""
	}
	o.Values["name"] = o.Name
	return o
}

// Read checks a request against its recipe and the cluster's nodes.
func Read(r *v1.Recipe, q *v1.CreateServiceRequest, nodes []*v1.Node) *Order {
	o := newOrder(r, q.GetName())
	o.readDisks(q, nodes)
	o.readNodes(q, nodes)
	o.readDir(q.GetDir())
	o.readFrom(q.GetFrom())
	o.readAddress(q.GetAddress())
	o.readParameters(q.GetParameters())
	o.ClientPorts, o.PeerPorts = o.readPorts(r.GetClientPorts()), o.readPorts(r.GetPeerPorts())
	if q.GetNoFirewall() {
		o.ClientPorts, o.PeerPorts = nil, nil
	}
	return o
}

// Refuse notes a problem.
func (o *Order) Refuse(format string, args ...any) {
	o.Problems = append(o.Problems, fmt.Sprintf(format, args...))
}

// Lead makes one of the nodes the first.
func (o *Order) Lead(node string) {
	if i := slices.Index(o.Nodes, node); i > 0 {
		o.Nodes = slices.Insert(slices.Delete(o.Nodes, i, i+1), 0, node)
	}
}

// addNode returns false for one that the cluster lacks.
func (o *Order) addNode(name string, nodes []*v1.Node) bool {
	var names []string
	for _, n := range nodes {
		names = append(names, n.GetName())
	}
	if !slices.Contains(names, name) {
		o.Refuse("there is no node %q; %s", name, protoyaml.DidYouMean(name, names, "nodes"))
		return false
	}
	if !slices.Contains(o.Nodes, name) {
		o.Nodes = append(o.Nodes, name)
	}
	return true
}

func (o *Order) readDisks(q *v1.CreateServiceRequest, nodes []*v1.Node) {
	if o.Recipe.GetDisksOptional() && len(q.GetDisks()) == 0 && q.GetSize() == "" {
		o.Storage = None
	}
	if o.Storage != None {
		o.Values["storage"] = protoyaml.EnumName(o.Storage)
	}
	for _, disk := range q.GetErase() {
		if !slices.Contains(q.GetDisks(), disk) {
			o.Refuse("--erase %q names none of the disks: write it as after --disk", disk)
		}
	}
	if !OnMirror(o.Storage) {
		if len(q.GetDisks()) > 0 || q.GetSize() != "" {
			o.Refuse("this service has no mirror: leave out --disk and --size")
		}
		return
	}
	o.Values["device"] = Device(o.Name)
	before := len(o.Problems)
	o.AddDisks(q, nodes)
	switch {
	case len(q.GetDisks()) == 0 && q.GetSize() == "":
		o.Refuse("a mirror needs --size to take space from the pool, or disks of two nodes with --disk NODE:PATH")
	case len(q.GetDisks()) > 0 && len(o.Nodes) < 2 && len(o.Problems) == before:
		o.Refuse("a mirror needs disks of two nodes, as in --disk n1:/dev/sdb --disk n2:/dev/sdb")
	}
	if q.GetSize() == "" {
		return
	}
	size, err := human.ParseSize(q.GetSize())
	if err != nil || size < leastSize {
		o.Refuse("--size %q: write at least %s, as in 100G", q.GetSize(), human.Size(leastSize))
		return
	}
	o.Size = min(size, LargestSize)
}

// AddDisks of a request, and their nodes.
func (o *Order) AddDisks(q *v1.CreateServiceRequest, nodes []*v1.Node) {
	for i, text := range q.GetDisks() {
		switch node, file, _ := strings.Cut(text, ":"); {
		case !isPath(file):
			o.Refuse("disk %q: write a node and a path, as in n1:/dev/sdb", text)
		case slices.Contains(q.GetDisks()[:i], text):
			o.Refuse("disk %s is given twice", text)
		case o.addNode(node, nodes):
			o.Disks = append(o.Disks, Disk{Node: node, Path: file, Erase: slices.Contains(q.GetErase(), text)})
		}
	}
}

// leastSize has room for a file system with a journal.
const leastSize = 16 << 20

// LargestSize is more than any disks hold, and keeps sums from overflowing.
const LargestSize = 1 << 60

func (o *Order) readNodes(q *v1.CreateServiceRequest, nodes []*v1.Node) {
	before := len(o.Problems)
	for _, name := range q.GetNodes() {
		o.addNode(name, nodes)
	}
	if len(q.GetNodes())+len(q.GetDisks()) == 0 {
		for _, n := range nodes {
			o.Nodes = append(o.Nodes, n.GetName())
		}
	}
	if len(o.Nodes) < 2 && !OnMirror(o.Storage) && len(o.Problems) == before {
		o.Refuse("a service needs two nodes to survive the loss of one")
	}
	var hosts []string
	for _, n := range nodes {
		if host := firstLink(n); host.IsValid() && slices.Contains(o.Nodes, n.GetName()) {
			hosts = append(hosts, host.String())
		}
	}
	o.Values["hosts"] = strings.Join(hosts, " ")
}

func (o *Order) readDir(dir string) {
	switch {
	case o.Storage != Files && o.Storage != Local:
		if dir != "" {
			o.Refuse("this service has no directory: leave out --dir")
		}
	case dir != "" && !isPath(dir):
		o.Refuse("--dir %q: write %s", dir, aPath)
	default:
		o.Dir = path.Clean(cmp.Or(dir, "/srv/"+o.Name))
		o.Values["dir"], o.Values["data"] = o.Dir, o.Dir+"/data"
	}
}

func (o *Order) readFrom(from string) {
	node, file := "", from
	if !strings.HasPrefix(from, "/") {
		node, file, _ = strings.Cut(from, ":")
	}
	switch {
	case from == "":
	case o.Recipe.GetFrom() == "" || o.Storage == None:
		o.Refuse("this service takes no data in: leave out --from")
	case !isPath(file):
		o.Refuse("--from %q: write %s, with NODE: before it unless it is on the first node", from, aPath)
	case node != "" && !slices.Contains(o.Nodes, node):
		o.Refuse("--from %q is on none of the service's nodes", from)
	case o.Dir != "" && Overlap(path.Clean(file), o.Dir):
		o.Refuse("--from %s overlaps the service's directory %s: choose another one with --dir", file, o.Dir)
	default:
		o.Lead(node)
		o.From = path.Clean(file)
		o.Values["from"] = o.From
	}
}

// Overlap says whether one of two clean paths is the other, or lies below it.
func Overlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

func (o *Order) readAddress(text string) {
	const example = "as in --address 10.0.1.100/24"
	wanted := o.Recipe.GetAddress()
	switch p, err := netip.ParsePrefix(text); {
	case text == "" && wanted == v1.RecipeAddress_RECIPE_ADDRESS_REQUIRED:
		o.Refuse("name a free address for clients, %s", example)
	case text == "":
	case wanted == v1.RecipeAddress_RECIPE_ADDRESS_UNSPECIFIED:
		o.Refuse("this service takes no address: leave out --address")
	case err != nil:
		o.Refuse("--address %q: write an address with its prefix length, %s", text, example)
	case !p.Addr().IsGlobalUnicast() || atEdge(p):
		o.Refuse("--address %s can't be that of a machine", p)
	default:
		o.Address = p
		ip := p.Addr().String()
		o.Values["address"], o.Values["network"] = p.String(), p.Masked().String()
		o.Values["ip"], o.Values["host"] = ip, ip
		if p.Addr().Is6() {
			o.Values["host"] = "[" + ip + "]"
		}
	}
}

// atEdge: it is the address of an IPv4 network, or its broadcast address.
func atEdge(p netip.Prefix) bool {
	return p.Addr().Is4() && p.Bits() < 31 && !(p.Contains(p.Addr().Prev()) && p.Contains(p.Addr().Next()))
}

func (o *Order) readParameters(given map[string]string) {
	var names []string
	for _, p := range o.parameters() {
		names = append(names, p.GetName())
		value := given[p.GetName()]
		if value == "" && !o.Values.Lacks(p.GetDefault()) {
			value = o.Values.Expand(p.GetDefault())
		}
		switch fix := misfit(p, value); {
		case value == "" && p.GetRequired():
			o.Refuse("give --set %s=VALUE: %s", p.GetName(), p.GetDescription())
		case value != "" && fix != "":
			o.Refuse("--set %s=%q: write %s", p.GetName(), value, fix)
		default:
			o.Values[p.GetName()] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, name) {
			o.Refuse("recipe %s has no parameter %q; %s", o.Recipe.GetName(), name,
				protoyaml.DidYouMean(name, names, "parameters"))
		}
	}
	o.checkMove(given)
}

var (
	wordPattern   = regexp.MustCompile(`^\w[\w.:/@+-]{0,254}$`)
	pathPattern   = regexp.MustCompile(`^(/[\w.:@+-]+)+/?$`)
	numberPattern = regexp.MustCompile(`^\d{1,18}$`)
)

const (
	aPath   = "an absolute path of letters, digits and _ . : @ + -"
	maxText = 4096
)

func isPath(text string) bool {
	return len(text) <= maxText && pathPattern.MatchString(text) && path.Clean(text) != "/"
}

// misfit says what a parameter takes, if it does not take this value.
func misfit(p *v1.RecipeParameter, value string) string {
	fits, fix := wordPattern.MatchString(value), "one word of letters, digits and _ . : / @ + -"
	switch p.GetKind() {
	case v1.RecipeParameter_KIND_TEXT:
		hidden := func(r rune) bool { return !unicode.IsPrint(r) }
		fits = len(value) <= maxText && utf8.ValidString(value) && !strings.ContainsFunc(value, hidden)
		fix = "one line of text"
	case v1.RecipeParameter_KIND_NUMBER:
		fits, fix = numberPattern.MatchString(value), "a whole number"
	case v1.RecipeParameter_KIND_PORT:
		port, err := strconv.ParseUint(value, 10, 16)
		fits, fix = err == nil && port > 0 && value[0] != '0', "a port from 1 to 65535"
	case v1.RecipeParameter_KIND_PATH:
		fits, fix = isPath(value), aPath
	case v1.RecipeParameter_KIND_NETWORK:
		_, err := netip.ParsePrefix(value)
		fits, fix = err == nil, "a network such as 10.0.1.0/24"
	}
	if len(p.GetWords()) > 0 {
		fits, fix = slices.Contains(p.GetWords(), value), "one of "+strings.Join(p.GetWords(), ", ")
	}
	if fits {
		return ""
	}
	return fix
}
