package state

import (
	"cmp"
	"regexp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Nodes of older releases write these words into the replicated state, and read them there. So the words belong to
// the format, and only this file may search for them.

// CannotMigrate begins the text of a [v1.MigrationObstacle].
const CannotMigrate = "it can't migrate"

// CannotMigrateAsItIs begins that of an inherent one.
const CannotMigrateAsItIs = CannotMigrate + " as it is"

// CannotMigrateTo begins it for one target.
func CannotMigrateTo(node string) string { return CannotMigrate + " to " + node }

var oldTarget = regexp.MustCompile(CannotMigrateTo(`([^:]+):`))

// MigrationObstacleOf returns what keeps a resource from migrating; nil: nothing.
func MigrationObstacleOf(st *v1.ResourceStatus) *v1.MigrationObstacle {
	if st.GetMigrationObstacle() != nil || !strings.HasPrefix(st.GetUnready(), CannotMigrate) {
		return st.GetMigrationObstacle()
	}
	o := &v1.MigrationObstacle{Inherent: strings.HasPrefix(st.GetUnready(), CannotMigrateAsItIs)}
	for _, match := range oldTarget.FindAllStringSubmatch(st.GetUnready(), -1) {
		o.Targets = append(o.Targets, match[1])
	}
	return o
}

// MigrationCancelled says whether a person has ended the last migration of an instance.
func MigrationCancelled(b *pb.Instance) bool { return strings.Contains(b.GetStayed(), Cancelled) }

// WarnsOfLoss says whether a guest's monitor tells what [Standby.LeftBehind] does.
func WarnsOfLoss(st *v1.ResourceStatus) bool { return strings.HasPrefix(st.GetWarning(), WouldLose) }

var (
	oldDoing = regexp.MustCompile(`^(online failed: |online had no effect: |it stays here: |migrate failed: )+`)
	oldExit  = regexp.MustCompile(
		`^process \d+ (?:exited with status \d+|has ended); its last output: (?:.*; )?(.+)`)
)

// PartsOf a resource's message, as [v1.MessageParts] describes them.
func PartsOf(st *v1.ResourceStatus) (cause, lastLine string) {
	if parts := st.GetMessageParts(); parts != nil || st.GetMessage() == "" {
		return cmp.Or(parts.GetCause(), st.GetMessage()), parts.GetLastLine()
	}
	cause, _, _ = strings.Cut(oldDoing.ReplaceAllString(st.GetMessage(), ""), "; log: ")
	if m := oldExit.FindStringSubmatch(cause); m != nil {
		return cause, m[1]
	}
	if failure, found, _ := strings.Cut(cause, ": "); failure == found {
		return failure, ""
	}
	return cause, ""
}

var oldVolume = regexp.MustCompile(`[^\s/]+/[^\s:]+`)

// FileSystemOf returns the volume whose cluster file system an event is about; empty: none.
func FileSystemOf(e *v1.Event) string {
	switch {
	case !strings.HasPrefix(e.GetCode(), "fs."):
		return ""
	case e.GetObject() != "":
		return e.GetObject()
	}
	return oldVolume.FindString(e.GetMessage())
}
