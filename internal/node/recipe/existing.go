package recipe

// A service that exists: what its main group remembers, and what may still change.

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// SocketName is the value that names a service which shares its port with another one, and is empty otherwise.
const SocketName = "socket_name"

// remembered are the values of an origin that are no parameters of the recipe.
var remembered = []string{"address", "dir", "from", "storage", SocketName}

// IsService says whether a group is the main one of a service.
func IsService(g *v1.Group) bool {
	return g.GetService().GetRecipe() != "" && g.GetService().GetName() == g.GetName()
}

// StorageOf a service.
func StorageOf(origin *v1.ServiceOrigin) v1.RecipeStorage {
	for _, s := range []v1.RecipeStorage{Files, Volume, Local} {
		if origin.GetParameters()["storage"] == protoyaml.EnumName(s) {
			return s
		}
	}
	return None
}

// ParametersOf a service are those of its recipe.
func ParametersOf(origin *v1.ServiceOrigin) map[string]string {
	parameters := map[string]string{}
	maps.Copy(parameters, origin.GetParameters())
	maps.DeleteFunc(parameters, func(name, _ string) bool { return slices.Contains(remembered, name) })
	return parameters
}

// Digest stands for all that a recipe says.
func Digest(r *v1.Recipe) string {
	text, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // Parse has checked its texts
	sum := sha256.Sum256(text)
	return "sha256:" + hex.EncodeToString(sum[:8])
}

// Reread returns the order that a main group remembers. An administrator of the group may have changed its values, so
// they are checked again.
func Reread(r *v1.Recipe, main *v1.Group, nodes []*v1.Node) *Order {
	origin := main.GetService()
	o := newOrder(r, main.GetName())
	if o.Storage = StorageOf(origin); o.Storage != None {
		o.Values["storage"] = protoyaml.EnumName(o.Storage)
	}
	if OnMirror(o.Storage) {
		o.Values["device"] = Device(o.Name)
	}
	if origin.GetParameters()[SocketName] != "" {
		o.Values[SocketName] = o.Name
	}
	o.readNodes(&v1.CreateServiceRequest{Nodes: main.GetSystemList()}, nodes)
	o.readDir(origin.GetParameters()["dir"])
	o.readAddress(origin.GetParameters()["address"])
	o.readParameters(ParametersOf(origin))
	o.ClientPorts, o.PeerPorts = o.readPorts(r.GetClientPorts()), o.readPorts(r.GetPeerPorts())
	return o
}

// MayShareAPortWith says whether another service may listen at the same port on the same node.
func (o *Order) MayShareAPortWith(other *v1.Group) bool {
	return o.Recipe.GetListensAtAddress() && other.GetService().GetRecipe() == o.Recipe.GetName()
}

// NameSocket gives the service a socket of its own if another one has its port. They may meet on a node later.
func (o *Order) NameSocket(groups []*v1.Group) {
	if o.SharesAPort(groups) {
		o.Values[SocketName] = o.Name
	}
}

// SharesAPort with another service among the groups.
func (o *Order) SharesAPort(groups []*v1.Group) bool {
	for _, g := range groups {
		isShared := func(port uint32) bool { return slices.Contains(g.GetService().GetPorts(), port) }
		if g.GetName() != o.Name && o.MayShareAPortWith(g) && slices.ContainsFunc(o.Ports(), isShared) {
			return true
		}
	}
	return false
}

// isFixed says whether a value has gone into the data or the nodes, and no script would change it there.
func isFixed(r *v1.Recipe, name string) bool {
	uses := func(script string) bool { return Uses(script, name) }
	derives := func(c *v1.RecipeCheck) bool { return c.GetName() != "" && uses(c.GetScript()) }
	inData := uses(r.GetInitialize()) || uses(r.GetAdopt())
	return inData && !uses(r.GetReconfigure()) || uses(r.GetPrepare()) || slices.ContainsFunc(r.GetChecks(), derives) ||
		name == CFSPath && OnClusterFS(r)
}
