package systemd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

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

var (
	switchesUser = regexp.MustCompile(`^(su|runuser|sudo)\b`)
	ownCgroup    = regexp.MustCompile(`(?m)^0::(.*)$`)
)

// opener returns the control group of the process whose su has opened the session; empty if that is not known.
// Sessions of people, such as those of a unit for ssh, have none.
func (l login) opener() string {
	leader, err := host.ReadStat(l.leader)
	if err != nil || !switchesUser.MatchString(l.service) {
		return ""
	}
	groups, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/cgroup", leader.Parent))
	if m := ownCgroup.FindSubmatch(groups); m != nil {
		return string(m[1])
	}
	return ""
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
	var own []string
	for _, l := range logins { // first, since su may be about to end
		if strings.HasSuffix(l.opener(), "/"+u.name) {
			own = append(own, l.dir)
		}
	}
	s, err := u.lookUp(ctx)
	if err != nil {
		return err
	}
	for _, property := range []string{"MainPID", "ControlPID"} {
		pid, _ := s.own[property].Value().(uint32)
		if dir := u.h.LoginOf(int(pid)); dir != "" {
			own = append(own, dir)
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
	return fmt.Sprintf("%s has processes in the login session %s, which systemd kills at a shutdown before the "+
		"cluster can stop them: start them with User= or setpriv, not with PAMName= or su",
		u.name, filepath.Base(logins[0]))
}

// watchLogins looks for the unit's sessions until end is called. That is for a start, whose su may end at once and
// leave a daemon. Afterwards nothing tells whose session that is.
func (u unit) watchLogins(ctx context.Context) (end func()) {
	const often = 3 * time.Millisecond
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for known := currentLogins(); ; {
			select {
			case <-over:
				return
			case <-time.After(often):
			}
			if now := currentLogins(); !slices.Equal(now, known) {
				known = now
				_ = u.withMembers(ctx, unit.guardLogins) // the monitor reports a failure
			}
		}
	}()
	return func() {
		close(over)
		<-done
	}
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
	if err := u.stopWithMembers(ctx, stop); err != nil {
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
