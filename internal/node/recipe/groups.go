package recipe

import (
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Ports that the service needs on each node.
func (o *Order) Ports() (ports []uint32) {
	for _, text := range o.Values.ExpandAll(o.Recipe.GetPorts()) {
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			ports = append(ports, uint32(port))
		}
	}
	return ports
}

// Origin is what the main group remembers of the order.
func (o *Order) Origin() *v1.ServiceOrigin {
	names := slices.Clone(remembered)
	for _, p := range o.parameters() {
		names = append(names, p.GetName())
	}
	origin := &v1.ServiceOrigin{Name: o.Name, Recipe: o.Recipe.GetName(), Ports: o.Ports(),
		RecipeDigest: Digest(o.Recipe),
		ClientPorts:  o.ClientPorts, PeerPorts: o.PeerPorts, Parameters: map[string]string{}}
	for _, name := range names {
		if o.Values[name] != "" {
			origin.Parameters[name] = o.Values[name]
		}
	}
	return origin
}

// Groups of the service. cards has each node's network card for the address, and cvm names the group of the volume
// daemons.
func (o *Order) Groups(cards map[string]string, cvm string) (groups []*v1.Group) {
	for _, template := range o.Recipe.GetGroups() {
		g := o.expandGroup(template)
		g.SystemList, g.AutoStartList = slices.Clone(o.Nodes), slices.Clone(o.Nodes)
		g.Service = &v1.ServiceOrigin{Name: o.Name}
		if g.GetName() == o.Name {
			g.Service = o.Origin()
			g.Resources = slices.Concat(o.storageResources(), o.addressResources(cards), g.Resources)
			if OnMirror(o.Storage) {
				g.DependsOn = append(g.DependsOn, &v1.GroupDependency{
					Group: cvm, Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT,
				})
			}
		}
		o.dropNeedless(g)
		groups = append(groups, g)
	}
	return groups
}

// expandGroup fills in a copy of a group, without the attributes that lack a value.
func (o *Order) expandGroup(template *v1.Group) *v1.Group {
	g := proto.CloneOf(template)
	for _, r := range g.GetResources() {
		maps.DeleteFunc(r.Attributes, func(_, text string) bool { return o.Values.Lacks(text) })
	}
	eachText(g.ProtoReflect(), o.Values.Expand)
	return g
}

// dropNeedless takes out the resources that this order does without, and what requires them goes on without them.
func (o *Order) dropNeedless(g *v1.Group) {
	needless := map[string]bool{o.Name + "-files": o.Storage != Files, o.Name + "-address": !o.Address.IsValid()}
	for resource, value := range o.Recipe.GetOnlyWith() {
		needless[o.Values.Expand(resource)] = o.Values[value] == ""
	}
	g.Resources = slices.DeleteFunc(g.Resources, func(r *v1.Resource) bool { return needless[r.GetName()] })
	for _, r := range g.Resources {
		r.Requires = slices.DeleteFunc(r.Requires, func(name string) bool { return needless[name] })
	}
}

// storageResources are none for a bare volume: its user attaches it, so that a guest can move while it runs.
func (o *Order) storageResources() []*v1.Resource {
	if o.Storage != Files {
		return nil
	}
	return []*v1.Resource{
		{Name: o.Name + "-disks", Type: "DiskGroup", Attributes: map[string]string{"DiskGroup": o.Name}},
		{Name: o.Name + "-files", Type: "Mount", Requires: []string{o.Name + "-disks"}, Attributes: map[string]string{
			"MountPoint": o.Dir, "BlockDevice": Device(o.Name), "FSType": "ext4", "CreateMountPoint": "true",
		}},
	}
}

func (o *Order) addressResources(cards map[string]string) []*v1.Resource {
	if !o.Address.IsValid() {
		return nil
	}
	usual := cards[o.Nodes[0]]
	card := &v1.Resource{Name: o.Name + "-card", Type: "NIC", Attributes: map[string]string{"Device": usual},
		NodeAttributes: map[string]*v1.Values{}}
	for _, node := range o.Nodes {
		if cards[node] != usual {
			card.NodeAttributes[node] = &v1.Values{Values: map[string]string{"Device": cards[node]}}
		}
	}
	attributes := map[string]string{"Address": o.Address.String()}
	if move := o.Values[AddressMove]; move != "" {
		attributes["Move"] = move
	}
	return []*v1.Resource{card, {
		Name: o.Name + "-address", Type: "IP", Attributes: attributes,
		Requires: append([]string{card.Name}, o.Values.ExpandAll(o.Recipe.GetAddressRequires())...),
	}}
}
