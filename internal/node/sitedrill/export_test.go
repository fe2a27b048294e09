package sitedrill

import "slices"

// ListedTypes are all that a drill runs or replaces.
var ListedTypes = slices.Concat(runInside, stubbed)
