package health

import (
	"cmp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
)

// BackupFileMissing is the code of a node that could not go on with a schedule of backups.
const BackupFileMissing = "backup-file-missing"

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
)

func (j *judge) backups(v *v1.VolumeInfo) {
	s := schedule.Of(v.GetTags())
	if s == nil {
		return
	}
	name := volumeName(v)
	if len(s.Subjects) == 1 && !strings.Contains(s.Subjects[0], "/") {
		name = s.Subjects[0]
	}
	if s.IsOld(j.Now) {
		j.add(backupOld, args{"name": name, "time": schedule.Stamp(s.Good)})
	}
	if s.Failure != "" {
		j.add(backupFailed, args{"name": name, "why": s.Failure})
	}
	if s.DrillFailure != "" || s.DrillIsOld(j.Now) {
		j.add(backupUnproven, args{"name": name, "why": cmp.Or(s.DrillFailure, "none has run lately")})
	}
}
