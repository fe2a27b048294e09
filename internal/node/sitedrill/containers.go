//go:build linux

package sitedrill

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// requireRunc because crun insists on making a container's devices, which the sandbox forbids. runc mounts them.
func requireRunc() error {
	if runtime, err := oci.FindRuntime(); err != nil || filepath.Base(runtime) != "runc" {
		return errors.New("a drill runs containers with runc: install it, or give them inSiteDrill: stub")
	}
	return nil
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
	if filepath.Base(a["Runtime"]) == "crun" {
		a["Runtime"], lost = "", append(lost, "the runtime crun (on runc)")
	}
	if len(lost) == 0 {
		return ""
	}
	a["Capabilities"] = cmp.Or(strings.Join(kept, " "), "none")
	slices.Sort(lost)
	return "it ran without " + strings.Join(lost, ", ")
}
