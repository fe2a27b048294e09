package lab

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Events, metrics, doctor and a support bundle of real daemons with a volume.
func TestMonitoring(t *testing.T) {
	s := newStorageSite(t, Options{Nodes: 1, Tune: Tuning{PeerInact: 2 * time.Second}})
	has := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("%q is missing in\n%.9000s", part, text)
			}
		}
	}
	disk, document, stateDir := filepath.Join(s.Dir(), "disk"), filepath.Join(s.Dir(), "db.yaml"),
		s.rec.Plan.Nodes[0].StateDir()
	s.cli("n1", "disk", "init", "--create", "128M", disk)
	s.cli("n1", "dg", "create", "data", disk)
	s.cli("n1", "volume", "create", "data/db", "--size", "1M")
	if _, err := s.Output(s.ctx, "n1", s.rec.Binary, "volume", "stop", "data/none"); err == nil {
		t.Error("a volume that is not there was stopped")
	}
	has(s.awaitCLI("n1", "could not stop the volume data/none: ", "events"),
		"created the volume data/db (size 1048576")

	inside, failed := s.Output(s.ctx, "n1", s.rec.Binary, "metrics")
	s.must(failed)
	has(string(inside), `holdfast_daemon_threads{daemon="guard"}`, `holdfast_daemon_open_files{daemon="volumed"}`)
	has(s.cli("n1", "metrics"), `holdfast_up{daemon="iod"} 1`, `holdfast_group_state{group="cvm",state="online"} 1`,
		`holdfast_daemon_goroutines{daemon="vold"}`, `holdfast_daemon_threads{daemon="iod"}`,
		`holdfast_daemon_open_files{daemon="clusterd"}`,
		`holdfast_volume_state{state="healthy",volume="data/db"} 1`, `holdfast_volume_errors_total{volume="data/db"} 0`,
		`holdfast_disk_up{disk="`+disk+`"} 1`)

	spare := filepath.Join(stateDir, "spare.key")
	s.must(errors.Join(os.WriteFile(spare, []byte("tiger"), 0o644), os.Chmod(spare, 0o644)))
	has(s.cli("n1", "doctor", "--state-dir", stateDir), "clusterd, iod, vold", "no disk or copy is missing",
		"chmod 600 "+spare)

	s.must(os.WriteFile(document, []byte(`{kind: Group, name: db, systemList: [n1], resources: [
  {name: server, type: Process, attributes: {PathName: /opt/db, Environment: PGPASSWORD=tiger}}]}`), 0o600))
	s.cli("n1", "apply", "-f", document)
	bundle := filepath.Join(s.Dir(), "bundle.tar.gz")
	s.cli("n1", "support-bundle", bundle, "--state-dir", stateDir)
	all, err := exec.CommandContext(s.ctx, "tar", "-xzOf", bundle).Output()
	s.must(err)
	has(string(all), "PGPASSWORD=HIDDEN-SECRET", "restrictGroupAdministrators: true", "created the volume", "raft.db")
	for _, unwanted := range []string{"tiger", "PRIVATE KEY", "HF1001", "HF4001"} { // or a command has failed
		if at := strings.Index(string(all), unwanted); at >= 0 {
			t.Errorf("the bundle has %.400s", all[max(0, at-200):])
		}
	}
}
