package monitoring

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// Results of a check.
const (
	OK = "ok"
	// Warning: everything works, but the next failure may cost more than it must.
	Warning = "warning"
	Failed  = "failed"
)

// A Finding is one result of a check.
type Finding struct {
	Check   string `json:"check"`
	Result  string `json:"result"`
	Message string `json:"message"`
	// Next is what to do, unless the message says it.
	Next string `json:"next"`
}

// An examination collects findings.
type examination struct {
	findings []Finding
	current  string
}

// check runs f, and records that all is well unless f has found something.
func (e *examination) check(name, well string, f func(*examination)) {
	before := len(e.findings)
	e.current = name
	if f(e); len(e.findings) == before {
		e.found(OK, "", "%s", well)
	}
}

func (e *examination) found(result, next, format string, args ...any) {
	e.findings = append(e.findings, Finding{e.current, result, fmt.Sprintf(format, args...), next})
}

// Examine checks the machine and its cluster. stateDir is empty if the machine is not this one.
func (m Machine) Examine(ctx context.Context, stateDir string) []Finding {
	s, e := m.survey(ctx), &examination{}
	patient := ctx // firewalld has a limit of its own
	ctx, cancel := context.WithTimeout(ctx, surveyLimit)
	defer cancel()
	s.examine(e)
	if s.quorum != nil {
		e.check("configuration", "apply has no notes on it", func(e *examination) { m.checkConfiguration(ctx, e, s) })
	}
	if stateDir == "" {
		return e.findings
	}
	e.check("clock", "synchronized", checkClock)
	s.checkSecurityModule(e)
	if keys, _ := filepath.Glob(filepath.Join(stateDir, "*.key")); len(keys) > 0 { // it is a node
		e.check("files", stateDir+" has space, and its keys are private", func(e *examination) {
			checkFiles(e, stateDir, keys)
		})
		if _, runs := s.daemons["clusterd"]; !runs {
			e.found(Failed, "systemctl start holdfast", "%s belongs to a node, and clusterd does not run", stateDir)
		}
		if _, err := os.Stat("/run/systemd/system"); err == nil {
			e.check("boot", "holdfast.service starts at boot", func(e *examination) {
				if exec.CommandContext(ctx, "systemctl", "is-enabled", "--quiet", "holdfast").Run() != nil {
					e.found(Warning, "systemctl enable holdfast", "this node does not rejoin after a reboot")
				}
			})
		}
	}
	m.examineGuards(patient, e, s)
	return e.findings
}

func (s *survey) examine(e *examination) {
	daemons := slices.Sorted(maps.Keys(s.daemons))
	e.check("daemons", "answering: "+strings.Join(daemons, ", "), func(e *examination) {
		for _, d := range daemons {
			if err := s.daemons[d]; err != nil {
				e.found(Failed, "as root: systemctl status 'holdfast*'", "%s does not answer: %v", d, err)
			}
		}
	})
	if s.quorum != nil {
		e.check("cluster", s.status.GetVerdict(), s.checkCluster)
		e.check("links", "no link is down or loses heartbeats", s.checkLinks)
		e.check("groups", "no group is faulted on any node", s.checkGroups)
	}
	if len(s.fileSystems) > 0 && s.status.GetSource().GetQuorum() {
		e.check("fs", s.servers(), s.checkFileSystems)
	}
	if len(s.diskGroups) > 0 {
		e.check("storage", "no disk or copy is missing", s.checkStorage)
	}
	if slices.ContainsFunc(s.volumes, func(v *v1.VolumeInfo) bool { return v.GetScrub() != nil }) {
		e.check("scrub", "all volumes were scrubbed", func(e *examination) { s.checkScrubs(e, time.Now()) })
	}
	if len(s.replicas) > 0 {
		e.check("replicas", "all links replicate as they should", s.checkReplicas)
	}
}

func (s *survey) checkCluster(e *examination) {
	switch s.status.GetHealth() {
	case v1.Health_HEALTH_FAILED:
		e.found(Failed, "holdfast status", "%s", s.status.GetVerdict())
	case v1.Health_HEALTH_DEGRADED:
		e.found(Warning, "holdfast status", "%s", s.status.GetVerdict())
	default:
		e.found(OK, "", "%s", s.status.GetVerdict())
	}
	if s.status.GetSource().GetQuorum() && s.cluster.GetTolerates() == 0 {
		e.found(Warning, "holdfast quorum show", "the next failure of a node stops all groups")
	}
	for _, c := range s.status.GetConditions() {
		if c.GetSeverity() >= v1.Severity_SEVERITY_WARNING {
			e.found(Warning, "", "%s", c.GetMessage())
		}
	}
}

func (s *survey) checkLinks(e *examination) {
	const next = "check the peer, cable, switch and firewall; holdfast link list"
	for _, l := range s.links {
		switch {
		case l.GetNode() == "": // no link: it counts packets that came from no member
		case l.GetState() != v1.LinkState_LINK_STATE_UP:
			e.found(Warning, next, "%s to %s: %s", l.GetLink(), l.GetNode(), protoyaml.EnumName(l.GetState()))
		case l.GetLossPercent() >= 1 && l.GetReceived() >= 1000:
			e.found(Warning, next, "%s to %s has lost %.0f %% of its heartbeats", l.GetLink(), l.GetNode(),
				l.GetLossPercent())
		}
	}
}

func (s *survey) checkGroups(e *examination) {
	for _, g := range s.status.GetGroups() {
		for _, on := range g.GetNodes() {
			if on.GetFaulted() {
				e.found(Warning, fmt.Sprintf("holdfast explain group %s, then holdfast group clear %[1]s", g.GetName()),
					"%s can't fail over to %s, where it is faulted", g.GetName(), on.GetNode())
			}
		}
	}
}

func (s *survey) checkStorage(e *examination) {
	for _, g := range s.diskGroups {
		if g.GetDisksMissing() > 0 {
			e.found(Warning, "holdfast dg show "+g.GetName(), "disk group %s misses %d of %d disks",
				g.GetName(), g.GetDisksMissing(), g.GetDisks())
		}
	}
	for _, v := range s.volumes {
		name, result := v.GetGroup()+"/"+v.GetName(), Warning
		switch state := v.GetState(); {
		case state == v1.VolumeState_VOLUME_STATE_FAILED || v.GetLost() > 0:
			result = Failed
		case state == v1.VolumeState_VOLUME_STATE_STOPPED,
			state == v1.VolumeState_VOLUME_STATE_HEALTHY && len(v.GetConditions()) == 0:
			continue
		}
		e.found(result, "holdfast volume show "+name, "volume %s is %s", name,
			strings.Join(append([]string{protoyaml.EnumName(v.GetState())}, v.GetConditions()...), "; "))
	}
}

func (m Machine) checkConfiguration(ctx context.Context, e *examination, s *survey) {
	c, h, url := &session{ctx: ctx}, m.Clusterd.Client, m.Clusterd.URL
	for _, n := range ask(c, apiclient.NewConfigService(h, url).Diff, &v1.DiffRequest{}).GetNotes() {
		e.found(Warning, n.GetFix(), "%s: %s", n.GetPath(), n.GetProblem())
	}
	for _, n := range ask(c, apiclient.NewNotifierService(h, url).List, &v1.ListNotifiersRequest{}).GetNotifiers() {
		if n.GetError() != "" {
			e.found(Warning, "holdfast notifier test "+n.GetName(), "notifier %s fails: %s", n.GetName(), n.GetError())
		}
	}
	users := apiclient.NewUserService(h, url)
	me := ask(c, users.Whoami, &v1.WhoamiRequest{}).GetUser()
	if me == nil || me.GetRole() == v1.Role_ROLE_ADMINISTRATOR {
		for _, u := range ask(c, users.List, &v1.ListUsersRequest{}).GetUsers() {
			if warning := api.RoleWarning(s.cluster.GetCluster(), u); warning != "" {
				e.found(Warning, "", "%s", warning)
			}
		}
	}
	if c.err != nil {
		e.found(Warning, "holdfast export | holdfast diff -f -", "the check was not finished: %v", c.err)
	}
}

func checkClock(e *examination) {
	if state, err := unix.Adjtimex(&unix.Timex{}); err != nil || state == unix.TIME_ERROR {
		e.found(Warning, "run chrony or systemd-timesyncd",
			"the clock is not synchronized; failover does not need that, but certificates and the times of events do")
	}
}

func checkFiles(e *examination, stateDir string, keys []string) {
	for _, key := range keys {
		if err := secret.CheckFile(key); err != nil {
			e.found(Warning, "", "%v", err)
		}
	}
	const mib, enough = 1 << 20, 256
	var disk unix.Statfs_t
	if err := unix.Statfs(stateDir, &disk); err != nil || disk.Flags&unix.ST_RDONLY != 0 {
		e.found(Failed, "look for errors of its disk in dmesg", "%s can't be written", stateDir)
	} else if free := disk.Bfree * uint64(disk.Bsize) / mib; free < enough {
		e.found(Warning, "free some space: a node with a full disk stops its groups", "%s has %d MiB free", stateDir,
			free)
	}
}
