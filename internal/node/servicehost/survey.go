package servicehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agents/network"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
)

type survey struct {
	*v1.SurveyResponse
	q *v1.SurveyRequest
}

// Survey looks at all that a request names, and goes on after a problem.
func (h Host) Survey(ctx context.Context, q *v1.SurveyRequest) *v1.SurveyResponse {
	s := survey{&v1.SurveyResponse{Users: map[string]string{}, Values: map[string]string{}}, q}
	s.Selinux = selinux.Enabled()
	s.GrowsMounted = filesystem.GrowsMountedExt()
	equipped := s.programs()
	s.users(equipped)
	s.disks(ctx)
	s.pool(ctx, h)
	if recipe.OnMirror(q.GetStorage()) {
		s.diskGroups(ctx, newVold(h.Vold))
	}
	s.dir()
	s.from(ctx)
	s.address(ctx)
	s.units(ctx)
	s.guards(ctx, h.Firewall)
	s.connect(ctx)
	if equipped { // else they would only say the same again
		s.checks(ctx)
		s.guestLevel(ctx)
	}
	return s.SurveyResponse
}

func (s survey) problem(format string, args ...any) {
	s.Problems = append(s.Problems, oneLine(fmt.Sprintf(format, args...)))
}

// programs says whether none is missing.
func (s survey) programs() bool {
	var packages []string
	for _, p := range s.q.GetPrograms() {
		names := strings.Fields(p.GetName())
		if len(names) == 0 || slices.ContainsFunc(names, installed) || slices.Contains(packages, p.GetPackage()) {
			continue
		}
		packages = append(packages, p.GetPackage())
		s.problem("the program %s is missing: install %s", filepath.Base(names[0]),
			strings.TrimSuffix("the package "+distro.Package(p.GetPackage()), " "))
	}
	return len(packages) == 0
}

func installed(program string) bool {
	patterns := []string{program}
	if !filepath.IsAbs(program) {
		patterns = nil
		for _, dir := range filepath.SplitList(searchPath) {
			patterns = append(patterns, filepath.Join(dir, program))
		}
	}
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		found, _ := filepath.Glob(pattern) // a bad pattern finds nothing
		return slices.ContainsFunc(found, func(file string) bool { return unix.Access(file, unix.X_OK) == nil })
	})
}

// users are reported as missing only if the packages are there, which usually bring them.
func (s survey) users(equipped bool) {
	for _, name := range s.q.GetUsers() {
		switch u, err := user.Lookup(name); {
		case err == nil:
			s.Users[name] = u.Uid + ":" + u.Gid
		case equipped:
			s.problem("there is no user %s: add it, with the same uid and gid on each node", name)
		}
	}
}

func (s survey) address(ctx context.Context) {
	p, err := netip.ParsePrefix(s.q.GetAddress())
	if err != nil { // there is none
		return
	}
	if m, _ := network.ParseMove(s.q.GetValues()[recipe.AddressMove], p); m.IsRouted() { // the order has checked it
		s.Card, s.AddressHolder, err = network.RoutedVacancy(p.Addr())
	} else {
		s.Card, s.AddressHolder, err = network.Vacancy(ctx, p.Addr())
	}
	if err != nil {
		s.problem("%v", err)
	}
	listensAt := p.Addr()
	if s.q.GetStorage() == recipe.Local { // a copy runs on each node, and listens at all of its addresses
		listensAt = netip.IPv4Unspecified()
	}
	for _, port := range s.q.GetPorts() {
		if host.PortIsTaken(ctx, netip.AddrPortFrom(listensAt, uint16(port))) {
			s.BusyPorts = append(s.BusyPorts, port)
		}
	}
}

// units finds those that run, or would after a boot.
func (s survey) units(ctx context.Context) {
	if _, err := os.Stat("/run/systemd/system"); errors.Is(err, fs.ErrNotExist) || len(s.q.GetUnits()) == 0 {
		return
	}
	args := append([]string{"show", "--all", "--property=Id,ActiveState,UnitFileState", "--"}, s.q.GetUnits()...)
	out, err := exec.CommandContext(ctx, "systemctl", args...).Output()
	if err != nil {
		s.problem("systemctl can't show %s: %v", strings.Join(s.q.GetUnits(), ", "), err)
	}
	for block := range strings.SplitSeq(string(out), "\n\n") {
		unit := map[string]string{}
		for line := range strings.Lines(block) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			unit[key] = value
		}
		rests := unit["ActiveState"] == "inactive" || unit["ActiveState"] == "failed"
		inTheWay := !rests || unit["UnitFileState"] == "enabled"
		if id := unit["Id"]; id != "" && inTheWay && !slices.Contains(s.Units, id) {
			s.Units = append(s.Units, id)
		}
	}
}

// checks runs the recipe's scripts, except those that need what a failed one should have said.
func (s survey) checks(ctx context.Context) {
	values := recipe.Values{}
	maps.Copy(values, s.q.GetValues())
	var unknown []string
	for _, c := range s.q.GetChecks() {
		if slices.ContainsFunc(unknown, func(name string) bool { return name != "" && recipe.Uses(c.Script, name) }) {
			unknown = append(unknown, c.GetName())
			continue
		}
		out, err := runScript(ctx, c.GetScript(), values, nil)
		if err != nil {
			s.problem("%v", err)
			unknown = append(unknown, c.GetName())
			continue
		}
		s.Passed = append(s.Passed, c.GetTitle())
		if c.GetName() != "" {
			values[c.GetName()], s.Values[c.GetName()] = out, out
		}
	}
}
