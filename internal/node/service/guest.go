package service

import (
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// checkGuest completes the values of a guest that depend on all of its nodes.
func (c *creation) checkGuest() {
	var levels []string
	for _, node := range c.Nodes {
		levels = append(levels, c.found[node].GetValues()[recipe.NodeLevel])
	}
	if len(levels) == 0 || len(c.Failures()) > 0 { // a node that has failed a check may have given no level
		c.dropGuestState()
		return
	}
	// The names of levels sort as these do. An older release gives none, and would know none.
	common := slices.Min(levels)
	if model, asked := c.Values[recipe.GuestCPU]; asked && model == "" && common != "" {
		c.Values[recipe.GuestCPU] = common
		c.pass("the guest gets the processor %s, the best level that all its nodes have", common)
	}
	switch {
	case c.Values[recipe.GuestState] == "":
	case c.Storage != recipe.Volume:
		c.fail("", "the check %s needs a recipe with storage: volume", recipe.GuestState)
	case common == "":
		c.withoutGuestState(c.Nodes[slices.Index(levels, "")]+" runs an older release", "upgrade it")
	case c.volume != nil && !c.hasGuestState():
		c.withoutGuestState("the kept disk has no volume "+c.Name+"/"+recipe.StateVolumeName,
			"import its disk group, and run holdfast guest state create "+c.volumeName())
	default:
		c.Values[recipe.GuestState] = c.Name + "/" + recipe.StateVolumeName
	}
}

// withoutGuestState lets a guest go on that needs the state volume only for its UEFI variables.
func (c *creation) withoutGuestState(why, fix string) {
	if c.Values[recipe.GuestState] == recipe.StateRequired {
		c.fail("", "Secure Boot and a TPM need a state volume, but %s: %s", why, fix)
	} else {
		c.warn("", "the guest will lose its UEFI variables at each power-off, since %s: %s", why, fix)
	}
	c.dropGuestState()
}

// dropGuestState leaves the value unknown if the groups can't do without it, so that nobody judges these.
func (c *creation) dropGuestState() {
	if c.Values[recipe.GuestState] == recipe.StateRequired {
		delete(c.Values, recipe.GuestState)
	} else if c.Values[recipe.GuestState] != "" {
		c.Values[recipe.GuestState] = ""
	}
}

// hasGuestState says whether an earlier run has made the state volume.
func (c *creation) hasGuestState() bool {
	isState := func(v *v1.SurveyedVolume) bool { return v.GetName() == recipe.StateVolumeName }
	return slices.ContainsFunc(c.Disks, func(d recipe.Disk) bool {
		return slices.ContainsFunc(c.surveyed(d).GetVolumes(), isState)
	})
}

// guestStateCommands would make the state volume by hand.
func (c *creation) guestStateCommands(mirrors int) []string {
	if c.Values[recipe.GuestState] == "" {
		return nil
	}
	return []string{command(c.first(), "holdfast", "guest", "state", "create", c.volumeName(), "--mirrors",
		strconv.Itoa(mirrors))}
}
