package health

import (
	"cmp"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

// BackupFileMissing is the code of a node that could not go on with a schedule of backups.
const BackupFileMissing = "backup-file-missing"

// BackupNotShared is the code of a node that can't pass a schedule on to the other site of its service.
const BackupNotShared = "backup-not-shared"

const backupStatus = "see holdfast backup status; holdfast backup run {name} tries again now"

var (
	backupOld = define(kind{code: "backup-old", level: degrades, topic: TopicStorage,
		text: "{name} has no recent backup", detail: "{: the newest good one is of time}",
		several: "{count} have no recent backup: {names}", advice: backupStatus,
		about: "Its schedule has made no good backup for 60 hours, or a clock is wrong."})
	backupFailed = define(kind{code: "backup-failed", level: warns, topic: TopicStorage,
		text: "the last backup of {name} had trouble", detail: "{: why}", advice: backupStatus})
	backupUnproven = define(kind{code: "backup-unproven", level: warns, topic: TopicStorage,
		text: "no drill proves that {name} can be restored", detail: "{: why}",
		advice: "see holdfast backup status; holdfast backup drill {name} tries again now"})
	_ = define(kind{code: BackupFileMissing, level: warns, text: asReported,
		advice: "copy that file from another node to {node}",
		about:  "A node has a copy of a volume, and lacks the key or the credentials for its backups."})
	_ = define(kind{code: BackupNotShared, level: warns, text: asReported,
		advice: "see holdfast site ready, and the role that the other site gives this one",
		about:  "The other site of a service answers, but may lack its present schedule of backups."})
)

// ReplicaOf a service, whose disk group has its name; nil: it has none.
func (s Storage) ReplicaOf(service string) *v1.ReplicaInfo {
	for _, r := range s.Replicas {
		if r.GetGroup() == service {
			return r
		}
	}
	return nil
}

// backups are judged by the site that takes them.
func (j *judge) backups(storage Storage, v *v1.VolumeInfo) {
	s := schedule.Of(v.GetTags())
	if s == nil || storage.ReplicaOf(s.Service()).GetRole() == states.RoleSecondary {
		return
	}
	name := cmp.Or(s.Service(), volumeName(v))
	if s.IsOld(j.Now) {
		j.add(backupOld, args{"name": name, "time": schedule.Stamp(s.Newest())})
	}
	if s.Failure != "" {
		j.add(backupFailed, args{"name": name, "why": s.Failure})
	}
	if s.DrillFailure != "" || s.DrillIsOld(j.Now) {
		j.add(backupUnproven, args{"name": name, "why": cmp.Or(s.DrillFailure, "none has run lately")})
	}
}
