package clustercmd

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestNotifiers(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("notifier list", "notifier test pager")
	r.Change("two notifiers are configured; one of them fails", func(st *statepb.State) {
		st.Cluster.Notifiers = []*v1.Notifier{
			{Name: "pager", Codes: []string{"resource.", "group."},
				Way: &v1.Notifier_Program{Program: &v1.ProgramNotifier{Command: "/usr/local/bin/page"}}},
			{Name: "ops", Severity: v1.Severity_SEVERITY_ERROR,
				Way: &v1.Notifier_Mail{Mail: &v1.MailNotifier{Server: "mail:25", From: "a@b", To: []string{"ops@b"}}}},
		}
		st.Notified = map[string]uint64{"pager": 3, "ops": 1}
		st.NextEvent = 4
	})
	r.Do("notifier list", "notifier test pager", "notifier test pagr", "notifier list --here -o json")
	r.Site.NotifierFaults = map[string]string{"ops": "mail:25: connection refused"}
	r.Site.NotifierStates = []*v1.NotifierStatus{{Name: "ops", Way: "mail", Error: "mail:25: connection refused",
		Failures: 3, FailingSinceMs: r.Site.Now, NextTryMs: r.Site.Now + 60_000, Done: 1}}
	r.Do("notifier list", "notifier test ops")
	r.Golden("notifiers")
}
