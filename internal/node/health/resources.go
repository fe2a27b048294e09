package health

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// resources takes in what the monitors have found beside the states.
func (j *judge) resources() {
	for _, g := range j.sortedGroups() {
		for _, node := range state.SortedKeys(j.GetGroupStatus()[g.GetName()].GetNodes()) {
			statuses := j.on(g.GetName(), node).GetResources()
			for _, r := range g.GetResources() {
				j.resource(g.GetName(), r, node, statuses[r.GetName()])
			}
		}
	}
}

func (j *judge) resource(group string, r *v1.Resource, node string, st *v1.ResourceStatus) {
	about := func(a args) args {
		a["group"], a["resource"], a["node"] = group, r.GetName(), node
		return a
	}
	if st.GetWarning() != "" {
		j.add(resourceWarning, about(args{"why": st.GetWarning()}))
	}
	if names := j.pending(r, node, st); len(names) > 0 {
		j.add(changePending, about(args{"attributes": names})) // their values may be secrets
	}
	if s := st.GetSpace(); s != nil {
		service := ""
		if j.hasMirror(group) && r.GetName() == group+"-files" {
			service = group
		}
		with := func(free any) args { return about(args{"path": s.GetPath(), "free": free, "service": service}) }
		j.supply(bytesOf(s), spaceLow, spaceOut, with(size(s.GetFreeBytes())))
		j.supply(inodesOf(s), inodesLow, inodesOut, with(int(s.GetFreeInodes())))
	}
}

// pending returns the attributes whose configured values a running resource does not have.
func (f *Facts) pending(r *v1.Resource, node string, st *v1.ResourceStatus) []string {
	if len(st.GetAttributes()) == 0 || st.GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return nil
	}
	return state.Differ(st.GetAttributes(), state.Attributes(r, f.GetTypes()[r.GetType()], node))
}

// ProblemOf a resource in words, "" if there is none.
func ProblemOf(st *v1.ResourceStatus) string {
	why := ""
	if st.GetMessage() != "" {
		why = ": " + st.GetMessage()
	}
	switch {
	case st.GetAdminWait() != 0:
		return AdminWait(st.GetAdminWait()) + ", and waits for an administrator" + why
	case st.GetUnableToOffline():
		return "can't be taken offline" + why
	case st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED:
		return "faulted" + why
	case Failing(st):
		return "has failed, and is being cleaned" + why
	case st.GetMonitorTimedOut():
		return "does not answer its monitor" + why
	case st.GetMonitorUnsure():
		return "may be online or not" + why
	case st.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE && st.GetConfidence() > 0 && st.GetConfidence() < 100:
		return cmp.Or(st.GetMessage(), fmt.Sprintf("online with a confidence of %d%%", st.GetConfidence()))
	}
	return ""
}

// Failing: the resource counts as online until its clean has ended, so that it starts nowhere else. It serves nobody.
func Failing(st *v1.ResourceStatus) bool {
	return st.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE &&
		st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN
}

// AdminWait says in words what a resource waits for a person with.
func AdminWait(w v1.AdminWait) string {
	return map[v1.AdminWait]string{
		v1.AdminWait_ADMIN_WAIT_OFFLINE_HUNG:        "did not go offline in time",
		v1.AdminWait_ADMIN_WAIT_OFFLINE_INEFFECTIVE: "is still online after it was taken offline",
		v1.AdminWait_ADMIN_WAIT_ONLINE_HUNG:         "did not come online in time",
		v1.AdminWait_ADMIN_WAIT_ONLINE_INEFFECTIVE:  "is not online after it was brought online",
		v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE:  "went offline by itself",
		v1.AdminWait_ADMIN_WAIT_MONITOR_HUNG:        "does not answer its monitor",
	}[w]
}
