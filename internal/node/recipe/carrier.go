package recipe

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A site that stands by needs the disk group while the service is offline there. So a protected service has its disks
// in a second group, its carrier, which is online at both sites.

// CarrierOf names that group.
func CarrierOf(service string) string { return service + carrierSuffix }

// CarriedBy is the service whose carrier would have this name; empty: none.
func CarriedBy(group string) string {
	if service, is := strings.CutSuffix(group, carrierSuffix); is {
		return service
	}
	return ""
}

const carrierSuffix = "-replication"

// RoleOf names the resource that makes a site the Primary of the service's replica.
func RoleOf(service string) string { return service + "-role" }

func replicaResource(service, name, kind string) *v1.Resource {
	return &v1.Resource{Name: name, Type: kind,
		Attributes: map[string]string{"DiskGroup": service, "Replica": VolumeName}}
}

// takeResource out of a group, and out of what the others require.
func takeResource(g *v1.Group, name string) *v1.Resource {
	taken := resourceNamed(g, name)
	g.Resources = slices.DeleteFunc(g.Resources, func(r *v1.Resource) bool { return r == taken })
	dropRequirement(g, name)
	return taken
}

func dropRequirement(g *v1.Group, name string) {
	for _, r := range g.GetResources() {
		r.Requires = slices.DeleteFunc(r.Requires, func(other string) bool { return other == name })
	}
}

func putBelowFiles(main *v1.Group, name string) {
	if files := resourceNamed(main, main.GetName()+"-files"); files != nil && !slices.Contains(files.Requires, name) {
		files.Requires = append(files.Requires, name)
	}
}

func setRigidity(main *v1.Group, rigidity v1.GroupDependency_Rigidity) {
	for _, d := range main.GetDependsOn() {
		if d.GetGroup() == CarrierOf(main.GetName()) {
			d.Rigidity = rigidity
		}
	}
}

// CanSplit says whether a main group has its disks, and depends on nothing but the volume daemons.
func CanSplit(main *v1.Group) bool {
	return resourceNamed(main, main.GetName()+"-disks") != nil && len(main.GetDependsOn()) <= 1
}

// IsSplit says whether a main group depends on its carrier.
func IsSplit(main *v1.Group) bool {
	isCarrier := func(d *v1.GroupDependency) bool { return d.GetGroup() == CarrierOf(main.GetName()) }
	return slices.ContainsFunc(main.GetDependsOn(), isCarrier) && resourceNamed(main, RoleOf(main.GetName())) != nil
}

// Split moves the disks into a new carrier. Nothing that runs needs the new parts before [Tie].
func Split(main *v1.Group) (carrier *v1.Group) {
	name := main.GetName()
	replica := replicaResource(name, name+"-replica", "Replica")
	replica.Requires, replica.Critical = []string{name + "-disks"}, proto.Bool(false)
	carrier = &v1.Group{Name: CarrierOf(name), DependsOn: main.DependsOn,
		SystemList: slices.Clone(main.SystemList), AutoStartList: slices.Clone(main.SystemList),
		Resources: []*v1.Resource{takeResource(main, name+"-disks"), replica}}
	main.Resources = append(main.Resources, replicaResource(name, RoleOf(name), "ReplicaPrimary"))
	main.DependsOn = []*v1.GroupDependency{
		{Group: carrier.Name, Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT},
	}
	return carrier
}

// Tie a main group to its carrier and its role.
func Tie(main *v1.Group) {
	putBelowFiles(main, RoleOf(main.GetName()))
	setRigidity(main, v1.GroupDependency_HARD)
}

// Untie undoes [Tie].
func Untie(main *v1.Group) {
	dropRequirement(main, RoleOf(main.GetName()))
	setRigidity(main, v1.GroupDependency_SOFT)
}

// Unsplit undoes [Split], except that the carrier has yet to be removed.
func Unsplit(main, carrier *v1.Group) {
	disks := takeResource(carrier, main.GetName()+"-disks")
	if disks == nil {
		return
	}
	takeResource(main, RoleOf(main.GetName()))
	main.Resources = slices.Insert(main.Resources, 0, disks)
	putBelowFiles(main, disks.GetName())
	isCarrier := func(d *v1.GroupDependency) bool { return d.GetGroup() == carrier.GetName() }
	main.DependsOn = append(slices.DeleteFunc(main.DependsOn, isCarrier), carrier.GetDependsOn()...)
}
