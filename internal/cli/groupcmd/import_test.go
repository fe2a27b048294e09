package groupcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const shopCF = `cluster old ( )
system n1 ( ) system n2 ( ) system n3 ( )
group mail ( SystemList = { n2, n1 } EXTRA )
	FileOnOff mail_flag ( PathName = "/run/mail" )
`

func writeMainCF(t *testing.T, extra string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "main.cf")
	if err := os.WriteFile(name, []byte(strings.Replace(shopCF, "EXTRA", extra, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestImportExitsBySeverity(t *testing.T) {
	for _, c := range []struct{ extra, flags, want, exit string }{
		{"", "", "kind: Group", "0"},
		{"", "--explain", "It meant:", "0"},
		{"", "--frozen", "frozen: true", "0"},
		{"ProPCV = 1", "", "main.cf:3:38: group mail: ProPCV = 1", "8"},
		{"ProPCV = 1", "--accept warning", "1 warning", "0"},
		{"ClusterList = { far }", "--accept warning", "(1 frozen)", "9"},
		{"ProPCV", "", "1 error; nothing was written", "2"},
		{"", "--node n1=10.0.0.1", "no address is known for node n2", "2"},
		{"", "--node n1", "write NAME=ADDRESS", "2"},
		{"", "--accept all", "use note, warning or severe", "2"},
	} {
		out := filepath.Join(t.TempDir(), "out.yaml")
		line := append([]string{"import", "vcs", writeMainCF(t, c.extra)}, strings.Fields(c.flags)...)
		got := holdfast.Run(t, line...)
		if !strings.Contains(got, c.want) || !strings.HasSuffix(got, "exit "+c.exit+"\n") {
			t.Errorf("%s %s:\n%s", c.extra, c.flags, got)
		}
		holdfast.Run(t, append(line, "--out", out)...)
		if _, err := os.Stat(out); (err == nil) == (c.exit == "2") {
			t.Errorf("%s %s: the file: %v", c.extra, c.flags, err)
		}
	}
}

func TestImportKeepsItsInput(t *testing.T) {
	name := writeMainCF(t, "")
	if got := holdfast.Run(t, "import", "vcs", name, "--out", name); !strings.Contains(got, "would overwrite") {
		t.Error(got)
	}
}

func TestImportForPrograms(t *testing.T) {
	var got struct {
		Schema, Worst, Documents string
		Findings                 []struct{ Line int }
	}
	out := holdfast.Run(t, "import", "vcs", writeMainCF(t, "ProPCV = 1"), "-o", "json")
	if err := json.Unmarshal([]byte(strings.TrimSuffix(out, "exit 8\n")), &got); err != nil ||
		got.Schema != "import/1" ||
		got.Worst != "warning" || got.Findings[0].Line != 3 || !strings.Contains(got.Documents, "mail_flag") {
		t.Errorf("%v\n%s", err, out)
	}
}

// What is imported is applied as it is, and comes back as main.cf.
func TestImportAndExport(t *testing.T) {
	s := holdfast.NewSite(t)
	out := filepath.Join(t.TempDir(), "out.yaml")
	holdfast.Run(t, "import", "vcs", writeMainCF(t, ""), "--out", out)
	if got := s.Run(t, "apply", "-f", out); !strings.Contains(got, "applied: revision") {
		t.Fatal(got)
	}
	got := s.Run(t, "export", "--format", "vcs")
	if !strings.Contains(got, "group mail (\n\tSystemList = { n2 = 0, n1 = 1 }\n\t)\n\n\tFileOnOff mail_flag (") {
		t.Error(got)
	}
}
