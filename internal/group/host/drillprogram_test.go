package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestDrillFollowsAProgram(t *testing.T) {
	dir := t.TempDir()
	for name, first := range map[string]string{
		"good": "#!/usr/bin/env sh", "lost": "#!/usr/bin/env no-python", "split": "#!/usr/bin/env -S no-python -u",
		"joined": "#!/usr/bin/env sh -e", "own": "#!/usr/bin/env good", "dos": "#!/bin/sh\r",
		"loop": "#!" + dir + "/loop", "nested": "#!" + dir + "/lost",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(first+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	pending := []agent.Pending{{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": "/no/db"}}}
	for _, c := range []struct{ line, env, bad string }{
		{line: dir + "/good"},
		{line: dir + "/lost", bad: `no "no-python" in the PATH`},
		{line: dir + "/lost", env: "PATH=/no/db/bin:/bin"},
		{line: dir + "/split", bad: `no "no-python" in the PATH`},
		{line: dir + "/joined", bad: `no "sh -e" in the PATH`},
		{line: dir + "/own", bad: `no "good" in the PATH`},
		{line: dir + "/own", env: "PATH=" + dir + ":/bin"},
		{line: dir + "/dos", bad: "carriage returns"},
		{line: dir + "/loop", bad: "name each other"},
		{line: dir + "/nested", bad: `no "no-python" in the PATH`},
		{line: "/usr/bin/env A=1 /no/server", bad: "there is no /no/server"},
		{line: "/usr/bin/env -u A server"},
		{line: "/bin/sh -e /no/script", bad: "there is no script /no/script"},
		{line: "/bin/sh ./none", bad: "there is no script " + dir + "/none"},
		{line: "/bin/sh ./lost"},
		{line: "/bin/sh /no/db/script"},
		{line: "/bin/sh -c 'exec /no/server -f'", bad: "there is no /no/server"},
		{line: "/bin/sh -c '/no/server || true'"},
	} {
		d := &Findings{Pending: pending}
		d.Program("Start", c.line, map[string]string{"Environment": c.env, "WorkDir": dir})
		got := strings.Join(d.Bad, "; ")
		if !strings.Contains(got, c.bad) || c.bad == "" && got != "" {
			t.Errorf("%s with %q: %q, want %q", c.line, c.env, got, c.bad)
		}
	}
}
