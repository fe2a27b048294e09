package recipe

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agents/network"
)

// AddressMove is a parameter of each service that has an address.
const AddressMove = "address_move"

var moveParameter = &v1.RecipeParameter{
	Name: AddressMove, Kind: v1.RecipeParameter_KIND_TEXT, Description: "How its address moves: " + network.Moves + ".",
}

// parameters are those of the recipe, and those that no recipe needs to name.
func (o *Order) parameters() []*v1.RecipeParameter {
	own := o.Recipe.GetParameters()
	isMove := func(p *v1.RecipeParameter) bool { return p.GetName() == AddressMove }
	hasAddress := o.Recipe.GetAddress() != v1.RecipeAddress_RECIPE_ADDRESS_UNSPECIFIED
	if !hasAddress || slices.ContainsFunc(own, isMove) {
		return own
	}
	return append(slices.Clone(own), moveParameter)
}

func (o *Order) checkMove(given map[string]string) {
	if o.Values[AddressMove] == "" || !o.Address.IsValid() {
		return
	}
	m, err := network.ParseMove(o.Values[AddressMove], o.Address)
	if err != nil {
		o.Refuse("--set %s: %v", AddressMove, err)
		return
	}
	for _, p := range o.Recipe.GetParameters() {
		if m.IsRouted() && given[p.GetName()] == "" && Uses(p.GetDefault(), "network") {
			o.Refuse("a routed address has no network of its own, so give --set %s=VALUE: %s", p.GetName(),
				p.GetDescription())
		}
	}
}

// IsRouted says whether the service's address moves otherwise than by ARP.
func (o *Order) IsRouted() bool {
	m, err := network.ParseMove(o.Values[AddressMove], o.Address)
	return err == nil && m.IsRouted()
}
