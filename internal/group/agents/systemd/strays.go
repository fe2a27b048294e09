package systemd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Processes outlive their unit in two ways. With KillMode=process or none, systemd leaves them in its control group.
// With PAMName, or through su, they move to a login session. Both would run on beside the next node's.

// sessionsDir is where logind describes its sessions.
const sessionsDir = "/run/systemd/sessions"

// A login is one of logind's sessions.
type login struct {
	dir    string
	leader int
	// service is its name for PAM.
	service string
}

func currentLogins() (all []login) {
	entries, _ := os.ReadDir(sessionsDir)
	for _, e := range entries {
		if !e.Type().IsRegular() {
			continue
		}
		text, _ := os.ReadFile(filepath.Join(sessionsDir, e.Name())) // it may just have ended
		fields := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			fields[key] = value
		}
		dir, err := host.CgroupDir(fmt.Sprintf("/user.slice/user-%s.slice/%s", fields["UID"], fields["SCOPE"]))
		if leader, _ := strconv.Atoi(fields["LEADER"]); err == nil && fields["SCOPE"] != "" {
			all = append(all, login{dir, leader, fields["SERVICE"]})
		}
	}
	return all
}

// guardLogins finds the sessions that have the unit's main process, or that one of its processes has opened.
func (u unit) guardLogins(ctx context.Context) error {
	logins := currentLogins()
	if len(logins) == 0 || u.h.Cgroup == "" {
		return nil
	}
	s, err := u.lookUp(ctx)
	if err != nil {
		return err
	}
	var own []string
	main, _ := s.own["MainPID"].Value().(uint32)
	if dir := u.h.LoginOf(int(main)); dir != "" {
		own = append(own, dir)
	}
	dir, _ := u.cgroup(ctx) // without one it has no processes
	inside, _ := host.CgroupMembers(dir)
	for _, l := range logins {
		leader, err := host.ReadStat(l.leader)
		if err == nil && slices.ContainsFunc(inside, func(p host.ProcStat) bool { return p.Pid == leader.Parent }) {
			own = append(own, l.dir)
		}
	}
	return u.h.Place(u.key).GuardLogins(own)
}

// judgeLogins returns a warning if the unit or its members have login sessions.
func (u unit) judgeLogins(ctx context.Context) string {
	if len(currentLogins()) == 0 {
		return ""
	}
	if err := u.withMembers(ctx, unit.guardLogins); err != nil {
		return fmt.Sprintf("the login sessions of %s are not known: %v", u.name, err)
	}
	logins := u.h.Place(u.key).Logins()
	if len(logins) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has processes in the login session %s, which systemd kills at a shutdown before the cluster "+
		"can stop them: start them with User= or setpriv, not with PAMName= or su", u.name, filepath.Base(logins[0]))
}

var switchesUser = regexp.MustCompile(`\b(su|runuser|sudo)\b`)

// switchesUser says whether a command of the unit, or a script that it names, has su or the like.
func (s unitState) switchesUser() bool {
	const maxScript = 1 << 20
	for _, c := range s.commands() {
		for _, argument := range c.argv {
			if switchesUser.MatchString(argument) {
				return true
			}
			if st, err := os.Stat(argument); err != nil || !st.Mode().IsRegular() || !filepath.IsAbs(argument) {
				continue
			}
			f, err := os.Open(argument)
			if err != nil {
				continue
			}
			text, _ := io.ReadAll(io.LimitReader(f, maxScript))
			f.Close()
			if !slices.Contains(text, 0) && switchesUser.Match(text) {
				return true
			}
		}
	}
	return false
}

// watchLogins is for the start of a unit that calls su. su may end and leave a daemon, and then only the time tells
// whose session that is. So such units start one after the other. Call end after the start.
func (u unit) watchLogins(ctx context.Context) (end func() error, _ error) {
	turn := buses.Of(u.h).switchingUser
	select {
	case turn <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has waited for the start of another unit that calls su", u.name)
	}
	before := currentLogins()
	return func() error {
		defer func() { <-turn }()
		var own []string
		for _, l := range currentLogins() {
			// If its su still runs, guardLogins knows for sure.
			if !slices.Contains(before, l) && switchesUser.MatchString(l.service) && u.h.LoginOf(l.leader) != l.dir {
				own = append(own, l.dir)
			}
		}
		return u.h.Place(u.key).GuardLogins(own)
	}, nil
}

// endWhole stops a unit and its members in some way, and then kills what has outlived them.
func (u unit) endWhole(ctx context.Context, stop func(unit, context.Context) error) error {
	var dirs []string
	// Without these answers the stop is still right for all but the rare units with strays.
	_ = u.withMembers(ctx, func(u unit, ctx context.Context) error {
		if dir, err := u.cgroup(ctx); err == nil && dir != "" && u.h.Cgroup != "" {
			dirs = append(dirs, dir)
		}
		return u.guardLogins(ctx)
	})
	if err := u.withMembers(ctx, stop); err != nil {
		return err
	}
	for _, dir := range slices.Concat(dirs, u.h.Place(u.key).Logins()) {
		if !host.Populated(dir) {
			continue
		}
		u.h.Log.Warn("processes have outlived their unit, and are killed", "unit", u.name, "cgroup", dir)
		if err := host.KillCgroup(ctx, dir); err != nil {
			return fmt.Errorf("processes have outlived %s in %s: %w", u.name, dir, err)
		}
	}
	return nil
}
