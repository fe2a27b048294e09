package selinux

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEquivalencesLeaveTheAdministratorsLines(t *testing.T) {
	const own = "# mine\n/srv/www /var/www\n/srv/db/data /opt/special"
	file := filepath.Join(t.TempDir(), "file_contexts.subs")
	if err := os.WriteFile(file, []byte(own), 0o644); err != nil {
		t.Fatal(err)
	}
	e, l := Equivalences(file), Ledger{t.TempDir()}
	want := func(err error, content string) {
		t.Helper()
		if got, _ := os.ReadFile(file); err != nil || string(got) != content {
			t.Fatalf("%v; the file has %q, want %q", err, got, content)
		}
	}
	like := map[string]string{"/srv/db/data": "/var/lib/mysql", "/srv/db/unfinished": "/var/lib/mysql"}
	want(l.Add(e, "db", like), own+"\n/srv/db/unfinished /var/lib/mysql\n")
	want(l.Add(e, "db", like), own+"\n/srv/db/unfinished /var/lib/mysql\n")
	if got := e.Of("/srv/db/unfinished"); got != "/var/lib/mysql" || e.Of("/srv/db") != "" {
		t.Errorf("it is labelled like %q", got)
	}
	for _, bad := range []string{"/srv/a b", "/srv/a\n/ /tmp", "srv", "/srv/a/"} {
		if l.Add(e, "db", map[string]string{"/srv/x": bad}) == nil ||
			l.Add(e, "db", map[string]string{bad: "/srv/x"}) == nil {
			t.Errorf("%q is taken", bad)
		}
	}
	want(l.Remove(e, "db"), own+"\n")
}

func TestPolicyName(t *testing.T) {
	for config, want := range map[string]string{
		"": "targeted", "# SELINUXTYPE=mls\nSELINUX=enforcing\r\nSELINUXTYPE=default \r\n": "default",
	} {
		if got := policyName(config); got != want {
			t.Errorf("%q names %q", config, got)
		}
	}
}

func TestOnlyAddedLinesAreRemoved(t *testing.T) {
	const own = "/srv/db/data /var/lib/mysql\n"
	file := filepath.Join(t.TempDir(), "file_contexts.subs")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := func(err error, content string) {
		t.Helper()
		if got, _ := os.ReadFile(file); err != nil || string(got) != content {
			t.Fatalf("%v; the file has %q, want %q", err, got, content)
		}
	}
	e, l := Equivalences(file), Ledger{t.TempDir()}
	like := map[string]string{"/srv/db/data": "/var/lib/mysql", "/srv/db/unfinished": "/var/lib/mysql"}
	const both = own + "/srv/db/unfinished /var/lib/mysql\n"
	write(own)
	want(l.Add(e, "db", like), both)
	want(l.Add(e, "db", like), both)
	want(l.Add(e, "other", like), both)
	want(l.Remove(e, "db"), both)
	want(l.Remove(e, "other"), own)

	want(l.Add(e, "db", like), both)
	const changed = own + "/srv/db/unfinished /opt/special\n"
	write(changed)
	want(l.Remove(e, "db"), changed)
	write(both) // the ledger has forgotten the service
	want(l.Remove(e, "db"), both)
}
