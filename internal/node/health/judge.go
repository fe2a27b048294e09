package health

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A Report is the judgement of a cluster, as one node sees it.
type Report struct {
	Health v1.Health
	// Verdict is one line: the health, whether the groups run, the causes, and what the next failure would do.
	Verdict string
	// Notes say what follows from those causes, and what to do.
	Notes      []string
	Conditions []*v1.Condition
}

// Judge finds all conditions, and sums them up.
func Judge(f *Facts) Report {
	j := &judge{Facts: f, absent: map[string]*condition{}, ofGroup: map[string]*condition{}}
	j.lease()
	j.security()
	j.nodes()
	j.storage()
	j.groups()
	j.fileSystems()
	j.leaders()
	j.links()
	j.quorum()
	j.sites()
	j.foldReplicas()
	j.standbys()
	j.stranded()
	j.zones()
	j.resources()
	j.runs()
	j.fencing()
	j.versions()
	j.machine()
	r := j.sumUp()
	r.Conditions = j.worded()
	return r
}

// OfQuorum returns only the conditions that keep nodes or coordination points from voting.
func OfQuorum(f *Facts) []*v1.Condition {
	j := &judge{Facts: f}
	j.quorum()
	return j.worded()
}

// OfMachine returns only the conditions that the daemons report. That costs next to nothing.
func OfMachine(f *Facts) []*v1.Condition {
	j := &judge{Facts: f}
	j.machine()
	j.troubles()
	return j.worded()
}

// TroublesOf words the warnings and errors about the groups of a service and about its disk group, the worst first.
func TroublesOf(groups []string, all []*v1.Condition) (texts []string) {
	isOwn := func(c *v1.Condition) bool {
		// A service's disk group has its name. What follows from a cause there is told as a condition of the group.
		diskGroup := c.GetArguments()["diskGroup"].GetText()
		return slices.Contains(groups, c.GetGroup()) || c.GetCause() == "" && slices.Contains(groups, diskGroup)
	}
	for _, severity := range []v1.Severity{v1.Severity_SEVERITY_ERROR, v1.Severity_SEVERITY_WARNING} {
		for _, c := range all {
			isDue := min(c.GetSeverity(), v1.Severity_SEVERITY_ERROR) == severity
			// A warning that stays below a worse condition has the same words.
			if isDue && isOwn(c) && !slices.Contains(texts, c.GetBrief()) {
				texts = append(texts, c.GetBrief())
			}
		}
	}
	return texts
}

// A judge collects conditions.
type judge struct {
	*Facts
	found []*condition
	// absent says why a node is away, and ofGroup has the worst condition of a group's instances. These are the causes
	// of most others.
	absent, ofGroup map[string]*condition
	ofDiskGroup     map[importedGroup][]*condition
}

// A condition has no text yet.
type condition struct {
	kind  *kind
	level level
	args  args
	cause *condition
	// told by the verdict or its notes.
	told bool
}

// objectArgs name what a condition is about. They make its id.
var objectArgs = []string{"group", "resource", "name", "part", "node"}

func newCondition(k *kind, a args) *condition { return &condition{kind: k, level: k.level, args: a} }

func (j *judge) add(k *kind, a args) *condition {
	c := newCondition(k, a)
	j.found = append(j.found, c)
	return c
}

func (c *condition) arg(name string) string { return words(c.args[name]) }
func (c *condition) brief() string          { return fill(c.kind.text, c.args) }
func (c *condition) inFull() string         { return fill(c.kind.text+c.kind.detail, c.args) }

func (c *condition) advice() string {
	if c.kind.serviceAdvice != "" && c.arg("service") != "" {
		return fill(c.kind.serviceAdvice, c.args)
	}
	return fill(c.kind.advice, c.args)
}

// hasMirror says whether a group is a service whose data are in the disk group of the same name.
func (j *judge) hasMirror(name string) bool {
	origin := j.GetGroups()[name].GetService()
	storage := origin.GetParameters()["storage"]
	return origin.GetName() == name && (storage == "files" || storage == "volume")
}

func (c *condition) severity() v1.Severity {
	if c.kind.grave {
		return v1.Severity_SEVERITY_ERROR
	}
	return c.level.severity()
}

func (c *condition) message() string {
	text, advice := c.inFull(), c.advice()
	switch {
	case advice == "":
		return text
	case strings.ContainsRune(text, ':'):
		return text + "; " + advice
	}
	return text + ": " + advice
}

func (c *condition) id() string {
	id := c.kind.code
	for _, name := range objectArgs {
		if value := c.arg(name); value != "" {
			id += "/" + value
		}
	}
	return id
}

// head is the condition under which the verdict tells this one. An effect never hides behind a milder cause.
func (c *condition) head() *condition {
	for c.cause != nil && c.cause.level >= c.level {
		c = c.cause
	}
	return c
}

// isDetail: it is a step between a cause and what that means for the groups.
func (c *condition) isDetail() bool { return c.kind.topic == TopicStorage && c.head() != c }

func (j *judge) acknowledgement(c *condition) *v1.Acknowledgement {
	for ; c != nil; c = c.cause {
		if a := j.GetAcknowledged()[c.id()]; a != nil && a.GetUntilMs() > j.Now.UnixMilli() {
			return a
		}
		if c.head() == c {
			break
		}
	}
	return nil
}

func (j *judge) worded() (all []*v1.Condition) {
	for _, c := range j.found {
		m := &v1.Condition{
			Id: c.id(), Code: c.kind.code, Severity: c.severity(), Health: c.level.health(),
			Node: c.arg("node"), Group: c.arg("group"), Resource: c.arg("resource"),
			Message: c.message(), Brief: c.inFull(), Advice: c.advice(), Arguments: c.args.typed(),
			InVerdict:    c.told && (fill(c.kind.detail, c.args) == "" || c.isDetail()),
			Acknowledged: j.acknowledgement(c),
		}
		if c.cause != nil {
			m.Cause = c.cause.id()
		}
		all = append(all, m)
	}
	return all
}
