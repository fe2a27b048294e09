// Package terms has the words and numbers of the API on which daemons and commands must agree. Package states has
// those of most states.
package terms

import (
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// SiteHeader names the site that is to answer a call.
const SiteHeader = "Holdfast-Site"

// MaxDiskGroupLevel is the highest that this release knows. docs/formats/volume-disk.md lists the levels.
const MaxDiskGroupLevel = 4

// UsualDiskGroupLevel is what a group gets unless somebody names a level. Level 3 makes first writes slower.
const UsualDiskGroupLevel = 2

// EncryptionLevel is the level of disk groups that has encrypted volumes.
const EncryptionLevel = 4

// The ways to unlock a volume that are no key commands.
const (
	WayCluster  = "cluster"
	WayRecovery = "recovery"
)

// TagEncrypts marks an unfinished encrypted copy. Its value is the identity of the original.
const TagEncrypts = "encrypts"

// KeptForBackup begins the comment of a snapshot that only saves the next backup some reading.
const KeptForBackup = "kept for the next backup ("

// FirstBootID is above all raft ids. A coordination point lists a node that has just started under an id from here on.
const FirstBootID = 1 << 63

// DrillAction is the action of a resource, and the check of a drill, that looks for what a start would need.
const DrillAction = "drill"

// HeldBut stands between a group's name and the reason in the message of an offline that could only set its hold.
const HeldBut = " is held offline, but "

// ScoreAttribute names the node attribute in which an agent says how fit its copy is to lead.
func ScoreAttribute(resource string) string { return "master-" + resource }

// LeftBehindCheck is the check of a drill that fails for state that stays on a node. It tells people, and must
// hold up no command: the guest does start, and its owner may live with the loss.
const LeftBehindCheck = "state"

// RolesOf a user in words.
func RolesOf(u *v1.User) string {
	var all []string
	if u.GetRole() != v1.Role_ROLE_UNSPECIFIED {
		all = append(all, RoleName(u.GetRole()))
	}
	for _, g := range slices.Sorted(maps.Keys(u.GetGroups())) {
		all = append(all, RoleName(u.GetGroups()[g])+" of group "+g)
	}
	if len(all) == 0 {
		return "nobody"
	}
	return strings.Join(all, ", ")
}

// RoleName as people write it.
func RoleName(r v1.Role) string { return strings.ToLower(strings.TrimPrefix(r.String(), "ROLE_")) }

// MigrationCheck judges a node for a guest as it runs.
const MigrationCheck = "migration"

// The policies and states of paths to a disk.
const (
	PolicyLeastQueue    = "least-queue"
	PolicyRoundRobin    = "round-robin"
	PolicyLatency       = "latency"
	PolicyActivePassive = "active-passive"
	PathUnused          = "unused"
	PathActive          = "active"
	PathStandby         = "standby"
	PathUnstable        = "unstable"
	PathChecking        = "checking"
	PathFailed          = "failed"
	PathWrongDisk       = "wrong-disk"
	PathDisabled        = "disabled"
)

// PathWorks reports whether a path in this state can take requests.
func PathWorks(s string) bool {
	return s == PathUnused || s == PathActive || s == PathStandby || s == PathUnstable
}
