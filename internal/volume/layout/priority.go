package layout

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// priorities are the names of the priorities from lowestPriority on.
var priorities = []string{"low", "normal", "high"}

const lowestPriority = -1

// ParsePriority reads the name of a priority.
func ParsePriority(name string) (int32, error) {
	i := slices.Index(priorities, strings.ToLower(strings.TrimSpace(name)))
	if i < 0 {
		return 0, fmt.Errorf("%w: priority %.40q; there are low, normal and high", ErrInvalid, name)
	}
	return int32(i) + lowestPriority, nil
}

// PriorityName returns the name of the priority that a volume has at its disks.
func PriorityName(g *recordpb.Group, v *recordpb.Volume) string {
	return priorities[min(max(int(priorityOf(g, v))-lowestPriority, 0), len(priorities)-1)]
}

// priorityOf a log or a cache is the highest among the volumes that it serves, since their writes wait for it.
func priorityOf(g *recordpb.Group, v *recordpb.Volume) int32 {
	if !v.Log && v.Cache == nil && v.Replica == nil {
		return v.Priority
	}
	var served []int32
	for _, user := range g.Volumes {
		if bytes.Equal(user.Tracking.GetLog(), v.Id) || bytes.Equal(user.Tracking.GetCache(), v.Id) ||
			bytes.Equal(user.Binding.GetLog(), v.Id) {
			served = append(served, user.Priority)
		}
	}
	if len(served) == 0 {
		return 0
	}
	return slices.Max(served)
}
