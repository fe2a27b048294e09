package systemd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// other looks up a unit that this one names. That may be of a kind that no resource can be, such as a slice.
func (u unit) other(ctx context.Context, name string) (unit, unitState, error) {
	o := unit{h: u.h, key: u.key, name: name}
	if unitKinds[filepath.Ext(name)] != "" {
		s, err := o.lookUp(ctx)
		return o, s, err
	}
	path, err := o.load(ctx)
	if err != nil {
		return o, unitState{}, err
	}
	properties, err := buses.Of(u.h).properties(ctx, path, systemdUnit)
	return o, unitState{unit: properties}, o.wrong(err)
}

func (s unitState) runs() bool {
	return slices.Contains([]string{"active", "reloading", "refreshing"}, s.active())
}

// failedRequirements names the units that have kept this one from starting, since systemd only says "dependency";
// empty: none is known.
func (u unit) failedRequirements(ctx context.Context) string {
	var failed []string
	seen := []string{u.name}
	for i := 0; i < len(seen); i++ {
		o, s, err := u.other(ctx, seen[i])
		if err != nil || s.runs() {
			continue
		}
		held, _ := s.unit["AssertResult"].Value().(bool)
		tested, _ := s.unit["AssertTimestamp"].Value().(uint64)
		switch {
		case s.active() == "failed":
			failed = append(failed, fmt.Sprintf("%s: see journalctl -u %s", o.failure(s), o.name))
		case tested != 0 && !held:
			failed = append(failed, fmt.Sprintf("an assertion of %s has failed: see systemctl status %[1]s", o.name))
		}
		for _, name := range s.related("Requires", "Requisite", "BindsTo") {
			if !slices.Contains(seen, name) {
				seen = append(seen, name)
			}
		}
	}
	return strings.Join(failed, "; ")
}
