package systemd

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func drillSystemdUnit(ctx context.Context, a map[string]string, d *host.Findings) {
	u := unit{h: d.Host, key: d.Key, name: unitName(a["Unit"])}
	s, err := u.lookUp(ctx)
	if err == nil {
		err = u.fit(ctx, s)
	}
	if err != nil {
		d.Missing("Unit: %v", err)
		return
	}
	if dynamic, _ := s.own["DynamicUser"].Value().(bool); !dynamic {
		d.User(word(s.own, "User"))
	}
	commands, _ := s.own["ExecStart"].Value().([][]any)
	ownRoot := word(s.own, "RootDirectory") != "" || word(s.own, "RootImage") != ""
	for _, c := range commands {
		if program, _ := c[0].(string); filepath.IsAbs(program) && !ownRoot {
			d.Executable("ExecStart", program)
		}
	}
	// A leading "!" says that the directory may be missing.
	if dir := word(s.own, "WorkingDirectory"); filepath.IsAbs(dir) && !ownRoot && !madeBySystemd(dir) {
		d.Directory("WorkingDirectory", dir)
	}
	files, _ := s.own["EnvironmentFiles"].Value().([][]any)
	for _, f := range files {
		pattern, _ := f[0].(string)
		optional, _ := f[1].(bool)
		if found, _ := filepath.Glob(pattern); len(found) == 0 && !optional && !madeBySystemd(pattern) {
			d.Missing("EnvironmentFile: there is no %s", pattern)
		}
	}
	if runsPlainlyAsUser(s) {
		d.ReachableBy(word(s.own, "User"))
	}
	d.OK("%s is there, and may be left to the cluster", u.name)
}

// madeBySystemd reports whether a unit may get a path only as it starts, as by StateDirectory or an earlier command.
func madeBySystemd(path string) bool {
	within := func(dir string) bool { return strings.HasPrefix(path, dir) }
	return slices.ContainsFunc([]string{"/run/", "/var/run/", "/var/lib/", "/var/cache/", "/var/log/"}, within)
}

// runsPlainlyAsUser: a unit's program gets no other groups or privileges than its user has.
func runsPlainlyAsUser(s unitState) bool {
	groups, _ := s.own["SupplementaryGroups"].Value().([]string)
	capabilities, _ := s.own["AmbientCapabilities"].Value().(uint64)
	commands, _ := s.own["ExecStartEx"].Value().([][]any)
	hasPrefix := func(c []any) bool {
		flags, _ := c[2].([]string)
		return slices.Contains(flags, "privileged") || slices.Contains(flags, "no-setuid")
	}
	ownGroup := slices.Contains([]string{"", word(s.own, "User")}, word(s.own, "Group"))
	return ownGroup && len(groups) == 0 && capabilities == 0 && !slices.ContainsFunc(commands, hasPrefix)
}
