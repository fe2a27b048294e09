package agent

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// What is reported of a resource. It goes into the replicated log: it is
// bounded, and changes only when there is something to tell.

const (
	maxMessage = 1024
	maxInfo    = 4096
	// leastChange of the confidence that is reported, in points.
	leastChange = 10
	// tellTimesEvery bounds how often it is told how long monitors take: on a machine that is too slow all of them change all the time.
	tellTimesEvery = 10 * time.Minute
)

// status is a v1.ResourceStatus that can be compared.
type status struct {
	state            v1.ResourceState
	activity         v1.ResourceActivity
	unable, timedOut bool
	unsure           bool
	intentional      bool
	untouched        bool
	message          account
	warning          string
	copies           *v1.CopyFacts
	space            *v1.FileSpace
	formats          *v1.DataFormats
	obstacle         *v1.MigrationObstacle
	copying          bool
	undrilled        bool
	startFailed      bool
	unready, account string
	restarts         uint32
	changedMs        int64
	confidence       int
	verdict          v1.Verdict
	adminWait        v1.AdminWait
	transit          v1.Transit
	info             *info
	attributes       *info
	disks            *info
	monitors         monitorTimes
	bid              *v1.Bid
}

// monitorTimes are in milliseconds.
type monitorTimes struct{ average, longest int64 }

// differs by so much that it is worth a report.
func (m monitorTimes) differs(told monitorTimes) bool {
	matters := func(a, b int64) bool { return max(a-b, b-a) >= max(10, b/2) }
	return matters(m.average, told.average) || matters(m.longest, told.longest)
}

// info is what the info entry point last said, and other values by name. It is never changed once made.
type info struct{ values map[string]string }

func (i *info) get() map[string]string {
	if i == nil {
		return nil
	}
	return i.values
}

// makeInfo fits what an entry point said into a report; nil: nothing.
func makeInfo(said map[string]string) *info {
	kept, room := make(map[string]string, len(said)), maxInfo
	for _, k := range slices.Sorted(maps.Keys(said)) {
		name, v := fit(k, maxInfo), fit(said[k], maxInfo)
		if len(name)+len(v) <= room {
			kept[name] = v
			room -= len(name) + len(v)
		}
	}
	if len(kept) == 0 {
		return nil
	}
	return &info{kept}
}

// fit makes a text of an agent one that can be stored: valid, and no longer than n bytes.
func fit(s string, n int) string {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// renewed keeps the old message unless the new one differs, since statuses are compared by their pointers.
func renewed[M proto.Message](old, found M) M {
	if proto.Equal(old, found) {
		return old
	}
	return found
}

// soleCopies is what older nodes read.
func (s *status) soleCopies() string {
	return fit(strings.Join(s.copies.GetSoleVolumes(), ", "), maxMessage)
}

func (s *status) proto() *v1.ResourceStatus {
	return &v1.ResourceStatus{
		State: s.state, Activity: s.activity, UnableToOffline: s.unable, MonitorTimedOut: s.timedOut,
		Message: s.message.text, MessageParts: s.message.parts(),
		Restarts: s.restarts, ChangedMs: s.changedMs, Confidence: uint32(s.confidence),
		Verdict: s.verdict, AdminWait: s.adminWait, Intentional: s.intentional, Info: s.info.get(), Attributes: s.attributes.get(),
		MonitorUnsure: s.unsure, Untouched: s.untouched, MonitorAverageMs: uint32(s.monitors.average),
		MonitorLongestMs: uint32(s.monitors.longest), Transit: s.transit, Bid: s.bid,
		Warning: s.warning, Unready: s.unready, Account: s.account, SoleCopies: s.soleCopies(), Copying: s.copying,
		Undrilled: s.undrilled, Disks: s.disks.get(), StartFailed: s.startFailed,
		Copies: s.copies, Space: s.space, Formats: s.formats, MigrationObstacle: s.obstacle,
	}
}

// knownAs says whether the committed status is this one. Their times are of different clocks.
func (s *status) knownAs(k *v1.ResourceStatus) bool {
	return k.GetState() == s.state && k.GetActivity() == s.activity && k.GetUnableToOffline() == s.unable &&
		k.GetMonitorTimedOut() == s.timedOut && k.GetMonitorUnsure() == s.unsure &&
		k.GetMessage() == s.message.text && k.GetRestarts() == s.restarts &&
		k.GetConfidence() == uint32(s.confidence) && k.GetVerdict() == s.verdict && k.GetAdminWait() == s.adminWait &&
		k.GetIntentional() == s.intentional && k.GetUntouched() == s.untouched && k.GetTransit() == s.transit &&
		maps.Equal(k.GetInfo(), s.info.get()) && proto.Equal(k.GetBid(), s.bid) &&
		maps.Equal(k.GetAttributes(), s.attributes.get()) && maps.Equal(k.GetDisks(), s.disks.get()) &&
		k.GetWarning() == s.warning && k.GetUnready() == s.unready && k.GetAccount() == s.account &&
		k.GetSoleCopies() == s.soleCopies() && k.GetCopying() == s.copying && k.GetUndrilled() == s.undrilled &&
		k.GetStartFailed() == s.startFailed && proto.Equal(k.GetCopies(), s.copies) &&
		proto.Equal(k.GetSpace(), s.space) && proto.Equal(k.GetFormats(), s.formats) &&
		proto.Equal(k.GetMigrationObstacle(), s.obstacle) && proto.Equal(k.GetMessageParts(), s.message.parts()) &&
		k.GetMonitorAverageMs() == uint32(s.monitors.average) && k.GetMonitorLongestMs() == uint32(s.monitors.longest)
}

func (x *resource) status(mayAct bool) status {
	s := x.bareStatus(mayAct)
	s.message = s.message.fitted()
	return s
}

func (x *resource) bareStatus(mayAct bool) status {
	s := status{
		state: x.state, activity: v1.ResourceActivity_RESOURCE_ACTIVITY_NONE,
		unable: x.unable, timedOut: x.timedOut, message: x.message, restarts: x.restarts, changedMs: x.changedMs,
		confidence: x.confidence, adminWait: x.adminWait, intentional: x.intentional && x.state == offline, info: x.info, attributes: x.kept, monitors: x.monitors,
		bid: x.bid, unready: x.drill.unready, account: x.drill.account, disks: x.drill.disks, undrilled: x.undrilled(),
	}
	s.formats, s.obstacle = x.drill.formats, x.drill.obstacle
	s.startFailed = x.attempts > 1 && x.state != online
	if x.state == online {
		s.warning = x.warning
		s.copies = x.copies
		s.space = x.space.told.FileSpace
		s.copying = x.copying
	}
	switch {
	case x.progress != "":
		s.message = plain(x.progress)
	case x.note != "" && x.note == x.impairment.text:
		s.message = x.impairment
	case x.note != "":
		s.message = plain(x.note)
	case s.message.text == "":
		s.message = plain(x.openNote)
	}
	if x.phase == steady && (x.state == faulted || x.adminWait != 0) || x.unable {
		s.verdict = x.verdict
	}
	if (!x.probed || x.recheck) && x.state != online {
		s.state = unknown // what was known is too old to be told again (A4)
	}
	s.untouched = s.state == unknown && !x.traces && x.managed()
	switch {
	case !x.enabled:
		s.state, s.message = unknown, plain("not enabled: neither monitored nor managed")
		return s
	case x.problem != "":
		s.state, s.message = unknown, plain(x.problem)
		return s
	}
	s.transit = x.inTransit()
	switch x.phase {
	case steady:
		s.unsure = x.doubts > 1 && !x.timedOut && x.state == online && x.adminWait == 0 // one alone is no news
		switch {
		case x.awaited() && !mayAct:
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
			s.message = plain("waits for this node's lease")
		case x.awaited(), x.unreceived(), x.unsent(), x.held:
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
		case x.uncleaned && x.state == faulted && x.restartable():
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE // until the group is not frozen any more: the planner leaves the fault to us
		case x.doomed():
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE
			if p := x.leavesAfter(); p != nil && x.settled() {
				s.message = plain("waits for " + p.name + " to go offline")
			}
		case !x.settled(), x.g.Frozen:
		case x.want == v1.Want_WANT_ONLINE && x.state == offline:
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
			if w := x.waitsFor(mayAct); w != "" {
				s.message = plain(w)
			}
		case x.want == v1.Want_WANT_OFFLINE && x.state == online && !x.givenUp():
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE
			if p := x.leavesAfter(); p != nil {
				s.message = plain("waits for " + p.name + " to go offline")
			}
		}
	case sending, sent, awaiting:
		s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
	case starting, appearing, receiving:
		if x.phase == receiving && x.typ.GetHandOver() {
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING // the source keeps its copy so long
			break
		}
		s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE
		if x.restarting {
			s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING
		}
		if x.phase == starting && x.call == 0 && x.g.awaitedChild != "" {
			s.message = plain(x.g.childWait())
		}
	case stopping, vanishing:
		s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE
	case cleaning, cleaned:
		s.activity = v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN
	}
	return s
}
