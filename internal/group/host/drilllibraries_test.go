package host

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// The real loader is the reference: the drill fails exactly if the program can't start.
func TestDrillLooksForLibraries(t *testing.T) {
	const original, renamed = "libtinfo.so.6", "libtinfx.so.6"
	dir := t.TempDir()
	program := filepath.Join(dir, "server")
	code, err := os.ReadFile("/bin/bash")
	if err == nil {
		err = os.WriteFile(program, bytes.ReplaceAll(code, []byte(original), []byte(renamed)), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	bash := readLinked("/bin/bash")
	library := firstLibrary(systemLoader().places(original, bash), bash)
	if err := os.Symlink(library.path, filepath.Join(dir, renamed)); err != nil {
		t.Fatal(err)
	}
	for env, starts := range map[string]bool{"A=1": false, "LD_LIBRARY_PATH=/no": false,
		"LD_LIBRARY_PATH=" + dir: true} {
		d := &Findings{}
		d.Program("Start", program, map[string]string{"Environment": env})
		run := exec.Command("env", env, program, "--version")
		if err := run.Run(); (err == nil) != starts || (len(d.Bad) == 0) != starts {
			t.Errorf("%s: the start gives %v, the drill %q", env, err, d.Bad)
		}
	}

	mount := agent.Pending{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": "/no/db"}}
	d := &Findings{Pending: []agent.Pending{mount}}
	d.Program("Start", program, map[string]string{"Environment": "LD_LIBRARY_PATH=/no/db/lib"})
	if len(d.Bad) > 0 {
		t.Errorf("a library that may come with the group: %q", d.Bad)
	}
}
