package monitoring

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/linux/denials"
)

func TestDoctorReportsTheDenialsThatConcernHoldfast(t *testing.T) {
	unlabelled := denials.Denial{Module: denials.SELinux, Program: "postgres", Device: "loop3", Label: "unlabeled_t"}
	all := []denials.Denial{
		unlabelled, unlabelled,
		{Module: denials.SELinux, Program: "cron\x1b[2J", Device: "vda", Object: "/srv/files-old/x"},
		{Module: denials.AppArmor, Program: "smbd", Object: "/srv/files/data/x"},
	}
	own := ownFiles{devices: []string{"loop3"}, points: []string{"/srv/files"}}
	for faulted, want := range map[bool][]string{
		false: {"/etc/apparmor.d/local", "and 1 like it before; label the file system"},
		true:  {"smbd", `"cron\x1b[2J"`, "postgres"},
	} {
		e := &examination{}
		if reportDenials(e, all, own, faulted); len(e.findings) != len(want) {
			t.Fatalf("faulted %v: %+v", faulted, e.findings)
		}
		for i, f := range e.findings {
			if f.Result != Warning || !strings.Contains(f.Message+"; "+f.Next, want[i]) {
				t.Errorf("faulted %v: %+v lacks %s", faulted, f, want[i])
			}
		}
	}
}
