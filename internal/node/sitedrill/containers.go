//go:build linux

package sitedrill

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// mountCgroups shows a container's runtime the drill's own control group as the whole hierarchy.
func mountCgroups(p *Plan) error {
	switch {
	case !p.HasContainers:
		return nil
	case p.Cgroups.Unified == "": // the hierarchy would be clusterd's
		return errors.New("containers need writable control groups of version 2, which this node lacks")
	}
	if err := mount("cgroup2", cgroupTop, "cgroup2", 0, ""); err != nil {
		return err
	}
	return enterCgroup(cgroupTop + "/agents") // a group with processes passes no controller on
}

// fitContainer takes from a container's copy what the sandbox can't give, and returns a note of that for the report.
func fitContainer(r *v1.Resource) string {
	a := r.GetAttributes()
	var kept, lost []string
	for limit, controller := range map[string]string{"CPUs": "cpu", "Memory": "memory", "Tasks": "pids"} {
		if a[limit] != "" && !hasController(cgroupTop, controller) {
			a[limit], lost = "", append(lost, "the limit "+limit)
		}
	}
	for name := range strings.FieldsSeq(a["Capabilities"]) {
		if _, isHarmful := harmful[strings.TrimPrefix(name, "CAP_")]; isHarmful {
			lost = append(lost, "the capability "+name)
		} else {
			kept = append(kept, name)
		}
	}
	if len(lost) == 0 {
		return ""
	}
	a["Capabilities"] = cmp.Or(strings.Join(kept, " "), "none")
	slices.Sort(lost)
	return "it ran without " + strings.Join(lost, ", ")
}
