package systemd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// The cluster can't prevent these two ways in which a unit's work runs on two nodes, so the monitor warns of them.

// delegates says how a unit has its work done outside of its control group; empty: no command shows that.
func (u unit) delegates(s unitState) string {
	for _, c := range s.commands() {
		words := strings.Fields(strings.Join(c.argv, " ")) // also those of sh -c
		has := func(wanted ...string) bool {
			return slices.ContainsFunc(words, func(word string) bool {
				if filepath.IsAbs(word) {
					word = filepath.Base(word)
				}
				return slices.Contains(wanted, word)
			})
		}
		starts := has("run", "start", "up")
		switch {
		case has("podman", "podman-compose") && starts && !has("--cgroups=split", "--cgroups=disabled", "split"):
			return fmt.Sprintf("guard can't stop the container that %s starts with podman: add --cgroups=split, "+
				"or use the type Container", u.name)
		case has("docker", "docker-compose") && starts:
			return fmt.Sprintf("guard can't stop the container that %s starts with docker: use the type Container, or "+
				"a fence device", u.name)
		case has("systemd-run"):
			return fmt.Sprintf("guard can't stop what %s starts with systemd-run: make that a unit of the group",
				u.name)
		}
	}
	return ""
}

// pulledIn says which other unit would start this one on a standby, also through others; empty: none would.
func (u unit) pulledIn(ctx context.Context, s unitState) string {
	const most = 64
	starters := []string{"WantedBy", "RequiredBy", "BoundBy", "UpheldBy"}
	names := s.related(starters...)
	for i := 0; i < min(len(names), most); i++ {
		name := names[i]
		if name == u.name || slices.Index(names, name) < i || buses.Of(u.h).inGroup(u.key.Group, name) {
			continue
		}
		by, err := unit{h: u.h, name: name}.lookUp(ctx)
		if err != nil {
			continue
		}
		if word(by.unit, "UnitFileState") == "enabled" {
			return fmt.Sprintf("%s is enabled, and can start %s whatever the cluster wants: remove that dependency, "+
				"or run systemctl disable %[1]s", name, u.name)
		}
		// A SysV script, or a package's own link, is not called enabled.
		if slices.Contains(by.related("Names"), "default.target") {
			return fmt.Sprintf("systemd starts %s at boot, whatever the cluster wants: run systemctl disable %[1]s, "+
				"or remove the link that systemctl list-dependencies --reverse %[1]s shows", u.name)
		}
		names = slices.Concat(names, by.related(starters...), by.related("TriggeredBy"))
	}
	return ""
}

// escapes returns the first of these warnings.
func (u unit) escapes(ctx context.Context, s unitState) string {
	if why := u.pulledIn(ctx, s); why != "" {
		return why
	}
	if filepath.Ext(u.name) != ".service" {
		return ""
	}
	whole, _ := u.lookUp(ctx) // the next monitor looks again
	return u.delegates(whole)
}
