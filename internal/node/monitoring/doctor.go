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
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/health"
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
	// Daemon is the one that does not answer.
	Daemon string `json:"-"`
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
	message := fmt.Sprintf(format, args...)
	e.findings = append(e.findings, Finding{Check: e.current, Result: result, Message: message, Next: next})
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
				e.findings[len(e.findings)-1].Daemon = d
			}
		}
	})
	if s.quorum != nil {
		e.check("cluster", s.status.GetVerdict(), s.checkCluster)
		e.check("links", "no link to a member is down or loses heartbeats", s.checkLinks)
		e.check("groups", "no group is faulted on any node", s.checkGroups)
	}
	s.examineTopics(e)
}

// examineTopics reports the conditions of storage. Those of this machine are judged anew, which needs no cluster.
func (s *survey) examineTopics(e *examination) {
	own := health.Storage{DiskGroups: s.diskGroups, Volumes: s.volumes, Replicas: s.replicas, Absent: s.absent}
	conditions := own.Conditions(time.Now())
	for _, c := range s.status.GetConditions() {
		judgedAnew := len(s.diskGroups)+len(s.absent) > 0 && c.GetNode() == s.status.GetSource().GetNode()
		if !judgedAnew || health.TopicOf(c) == health.TopicFileSystems {
			conditions = append(conditions, c)
		}
	}
	check := func(topic string, exists bool, well string) {
		found := slices.DeleteFunc(slices.Clone(conditions), func(c *v1.Condition) bool {
			return health.TopicOf(c) != topic
		})
		if exists || len(found) > 0 {
			e.check(topic, well, func(e *examination) { e.report(found...) })
		}
	}
	isScrubbed := func(v *v1.VolumeInfo) bool { return v.GetScrub() != nil }
	check(health.TopicFileSystems, len(s.fileSystems) > 0 && s.status.GetSource().GetQuorum(), s.servers())
	check(health.TopicStorage, len(s.diskGroups) > 0, "no disk or copy is missing")
	check(health.TopicScrub, slices.ContainsFunc(s.volumes, isScrubbed), s.scrubs())
	check(health.TopicReplicas, len(s.replicas) > 0, "all links replicate as they should")
}

func (e *examination) report(conditions ...*v1.Condition) {
	for _, c := range conditions {
		result := Warning
		if c.GetSeverity() >= v1.Severity_SEVERITY_ERROR {
			result = Failed
		}
		e.found(result, c.GetAdvice(), "%s", c.GetBrief())
	}
}

// scrubs names the volumes that wait for their first scrub.
func (s *survey) scrubs() string {
	var young []string
	for _, v := range s.volumes {
		if v.GetScrub() != nil && v.GetScrub().GetLast() == nil {
			young = append(young, v.GetGroup()+"/"+v.GetName())
		}
	}
	if len(young) == 0 {
		return "all volumes were scrubbed"
	}
	return "never scrubbed, but scheduled: " + strings.Join(young, ", ")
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
		hasOwnCheck := c.GetCode() == health.LinkDown || c.GetCode() == health.FaultUncleared || health.TopicOf(c) != ""
		if c.GetSeverity() >= v1.Severity_SEVERITY_WARNING && !c.GetInVerdict() && !hasOwnCheck {
			e.found(Warning, "", "%s", c.GetMessage())
		}
	}
}

// report the conditions that have a code.
func (s *survey) report(e *examination, code string) {
	for _, c := range s.status.GetConditions() {
		if c.GetCode() == code {
			e.report(c)
		}
	}
}

func (s *survey) checkLinks(e *examination) {
	s.report(e, health.LinkDown)
	for _, l := range s.links {
		if l.GetState() == v1.LinkState_LINK_STATE_UP && l.GetLossPercent() >= 1 && l.GetReceived() >= 1000 {
			e.found(Warning, "check the peer, cable, switch and firewall; holdfast link list",
				"%s to %s has lost %.0f %% of its heartbeats", l.GetLink(), l.GetNode(), l.GetLossPercent())
		}
	}
}

func (s *survey) checkGroups(e *examination) { s.report(e, health.FaultUncleared) }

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
