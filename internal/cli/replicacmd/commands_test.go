package replicacmd_test

import (
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

// TestReplicaCommands runs the lines that begin with $ in golden files. It shows the calls that change something.
func TestReplicaCommands(t *testing.T) {
	looks := regexp.MustCompile(`(?m)^→ \w+\.(Show|List|Status).*\n`)
	for name, r := range map[string]*v1.ReplicaInfo{
		"primary": clitest.SomeReplica(), "secondary": clitest.SomeSecondary(), "changes": clitest.SomeSecondary(),
		"advice": clitest.SomeReplica(),
	} {
		dir, d := t.TempDir(), &clitest.Daemon{Answers: clitest.ReplicaAnswers(r)}
		d.Listen(t, filepath.Join(dir, "vold.sock"))
		script, err := os.ReadFile("testdata/" + name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for line := range strings.Lines(string(script)) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				printed := holdfast.Run(t, append([]string{"--api", dir + "/api.sock"}, strings.Fields(command)...)...)
				fmt.Fprintf(&b, "%s%s%s\n", line, looks.ReplaceAllString(d.Asked(), ""), printed)
			}
		}
		clitest.Golden(t, name, b.String())
	}
}

func TestAdviceAsPictureAndFromExport(t *testing.T) {
	dir, d := t.TempDir(), &clitest.Daemon{Answers: clitest.ReplicaAnswers(clitest.SomeReplica())}
	d.Listen(t, filepath.Join(dir, "vold.sock"))
	advise := func(args ...string) string {
		printed := holdfast.Run(t, append([]string{"--api", dir + "/api.sock", "replica", "advise"}, args...)...)
		return regexp.MustCompile(`(?m)^(First copy|exit 0).*\n`).ReplaceAllString(printed, "")
	}
	if err := os.WriteFile(dir+"/load.csv", []byte(advise("data/db", "--export")), 0o600); err != nil {
		t.Fatal(err)
	}
	got, want := advise("--file", dir+"/load.csv", "--log-size", "8G"), advise("data/db", "--svg", dir+"/a.svg")
	if got != want {
		t.Errorf("from the file:\n%s\nfrom the record:\n%s", got, want)
	}
	var picture struct {
		Paths []struct{} `xml:"path"`
	}
	if svg, _ := os.ReadFile(dir + "/a.svg"); xml.Unmarshal(svg, &picture) != nil || len(picture.Paths) != 3 {
		t.Errorf("it lacks two curves and a line:\n%s", svg)
	}
}

func TestReplicaStatsShowRates(t *testing.T) {
	r, shown := clitest.SomeReplica(), replicacmd.StatsShown{}
	m := r.Members[2]
	for i, want := range []string{
		"total 5 GiB 5 GiB 2 GiB 2.5", "22:13:22 4 MiB 4 MiB 1 MiB 4.0", "total 5.0 GiB 1 B 1 B 1.0",
	} {
		f := strings.Fields(shown.Line(r, m, clitest.SomeMoment.AsTime().Add(time.Duration(2*i)*time.Second)))
		if got := f[0] + " " + strings.Join(f[4:11], " "); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		if i == 0 {
			r.Position, m.Traffic.Sent, m.Traffic.SentWire = r.Position+8<<20, m.Traffic.Sent+8<<20,
				m.Traffic.SentWire+2<<20
		} else {
			m.Traffic.Sent, m.Traffic.SentWire = 1, 1 // iod has restarted
		}
	}
}

func TestWaitEndsAtABlockThatNobodyHas(t *testing.T) {
	r := clitest.SomeReplica()
	r.Members = r.Members[:1]
	r.Members[0].State = "replicating"
	r.Volumes = []*v1.ReplicaVolume{{Name: "wal", Uncopied: 4096, Obstacle: "no site has the 4 KiB at byte 0"}}
	dir, d := t.TempDir(), &clitest.Daemon{Answers: clitest.ReplicaAnswers(r)}
	d.Listen(t, filepath.Join(dir, "vold.sock"))
	printed := holdfast.Run(t, "--api", dir+"/api.sock", "replica", "wait", "data/db", "--timeout", "10s")
	if !strings.Contains(printed, "volume wal is not copied further: no site has") {
		t.Error(printed)
	}
}
