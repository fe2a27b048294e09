package systemd

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A condition is a setting such as ConditionPathExists or AssertHost.
type condition struct {
	setting, parameter string
	// Of those that trigger, one is enough.
	triggers, negated bool
}

func (c condition) String() string {
	if c.negated {
		return c.setting + "=!" + c.parameter
	}
	return c.setting + "=" + c.parameter
}

// untestable conditions are about the process that tests them, or about the moment.
var untestable = []string{
	"Environment", "Credential", "Capability", "User", "Group", "MemoryPressure", "CPUPressure", "IOPressure",
}

// conditionsHold says whether systemd would go on to start the unit, as far as is known.
func (x *drilled) conditionsHold(ctx context.Context) bool {
	if unmet := x.unmet(ctx, "Conditions"); unmet != "" {
		if x.mustRun {
			x.Fails("%s%s is not met, so systemd would skip the unit", x.of, unmet)
		} else {
			x.OK("%s%s is not met, so systemd would go on without it", x.of, unmet)
		}
		return false
	}
	if unmet := x.unmet(ctx, "Asserts"); unmet != "" {
		x.Fails("%s%s is not met, so systemd would refuse the unit", x.of, unmet)
	}
	return true
}

// unmet names what is sure to fail in a list of conditions; empty: nothing.
func (x *drilled) unmet(ctx context.Context, property string) string {
	var triggers []string
	triggered := false
	for _, row := range rows(x.state.unit, property) {
		c := condition{
			setting: field[string](row, 0), triggers: field[bool](row, 1),
			negated: field[bool](row, 2), parameter: field[string](row, 3),
		}
		fails := x.isSureToFail(ctx, c)
		switch {
		case c.triggers:
			triggers = append(triggers, c.String())
			triggered = triggered || !fails
		case fails:
			return c.String()
		}
	}
	if triggered {
		return ""
	}
	return strings.Join(triggers, " or ")
}

// isSureToFail has systemd's own code test a condition, unless the start itself may change the answer.
func (x *drilled) isSureToFail(ctx context.Context, c condition) bool {
	if by := x.madeBy(c.parameter); by != "" && filepath.IsAbs(c.parameter) {
		x.Unchecked("%s, which may change with %s", c, by)
		return false
	}
	kind := strings.TrimPrefix(strings.TrimPrefix(c.setting, "Condition"), "Assert")
	analyze, err := host.Installed("systemd-analyze")
	if err != nil || slices.Contains(untestable, kind) {
		x.Unchecked("%s", c)
		return false
	}
	// The specifiers are resolved already.
	argv := []string{analyze, "condition", strings.ReplaceAll(c.String(), "%", "%%")}
	o, err := x.h.Place(x.key).Run(ctx, host.Launch{Argv: argv, Output: 4096})
	refused := strings.Contains(o.Output, "Conditions failed") || strings.Contains(o.Output, "Asserts failed")
	switch {
	case err == nil && o.Status == 0:
		return false
	case err == nil && refused:
		return true
	}
	x.Unchecked("%s", c)
	return false
}
