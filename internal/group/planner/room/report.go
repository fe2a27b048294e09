package room

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// Info lists the capacities and limits of the node. More than level percent are high.
func (a *Account) Info(level int64) (out []*v1.LoadInfo) {
	dims := map[string]bool{}
	for dim := range a.node.GetCapacity() {
		dims[dim] = true
	}
	for dim := range a.measured {
		dims[dim] = true
	}
	for _, dim := range slices.Sorted(maps.Keys(dims)) {
		all, reserved := a.node.GetCapacity()[dim], a.node.GetReservedCapacity()[dim]
		_, measured := a.measured[dim]
		i := &v1.LoadInfo{
			Dimension: dim, Capacity: all, Reserved: reserved, Used: a.used(dim).Ceil(), Measured: measured,
		}
		if _, bounded := a.capacity(dim); bounded {
			i.Left = all - reserved - i.Used
			i.High = all > 0 && float64(i.Used)*100 > float64(level)*float64(all)
		}
		out = append(out, i)
	}
	for _, name := range state.SortedKeys(a.node.GetLimits()) {
		all, used := a.node.GetLimits()[name], a.add().prerequisites[name]
		out = append(out, &v1.LoadInfo{Dimension: name, Capacity: all, Used: used, Left: all - used, Limit: true})
	}
	return out
}

// Left is what is left of each capacity: "cpu=40 memory=100".
func (a *Account) Left() string {
	var all []string
	for _, dim := range state.SortedKeys(a.node.GetCapacity()) {
		all = append(all, fmt.Sprintf("%s=%v", dim, protoyaml.Whole(a.node.GetCapacity()[dim])-a.used(dim)))
	}
	return strings.Join(all, " ")
}

// Above says of which capacities more than so many percent are in use; empty: of none.
func (a *Account) Above(level int64) string {
	var high []string
	for _, dim := range state.SortedKeys(a.node.GetCapacity()) {
		all := protoyaml.Whole(a.node.GetCapacity()[dim])
		if used := a.used(dim); all > 0 && float64(used)*100 > float64(level)*float64(all) {
			high = append(high, fmt.Sprintf("%v of %s %v are in use", used, dim, all))
		}
	}
	return strings.Join(high, ", ")
}
