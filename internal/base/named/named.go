// Package named searches lists of objects that have names.
package named

import "slices"

// Find returns the object of a list with that name, or nil.
func Find[T interface{ GetName() string }](list []T, name string) (none T) {
	if i := slices.IndexFunc(list, func(o T) bool { return o.GetName() == name }); i >= 0 {
		return list[i]
	}
	return none
}

// Names of the objects, in their order.
func Names[T interface{ GetName() string }](list []T) (names []string) {
	for _, o := range list {
		names = append(names, o.GetName())
	}
	return names
}
