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
	e := Equivalences(file)
	want := func(err error, content string) {
		t.Helper()
		if got, _ := os.ReadFile(file); err != nil || string(got) != content {
			t.Fatalf("%v; the file has %q, want %q", err, got, content)
		}
	}
	like := map[string]string{"/srv/db/data": "/var/lib/mysql", "/srv/db/unfinished": "/var/lib/mysql"}
	want(e.Add(like), own+"\n/srv/db/unfinished /var/lib/mysql\n")
	want(e.Add(like), own+"\n/srv/db/unfinished /var/lib/mysql\n")
	if got := e.Of("/srv/db/unfinished"); got != "/var/lib/mysql" || e.Of("/srv/db") != "" {
		t.Errorf("it is labelled like %q", got)
	}
	for _, bad := range []string{"/srv/a b", "/srv/a\n/ /tmp", "srv", "/srv/a/"} {
		if e.Add(map[string]string{"/srv/x": bad}) == nil || e.Add(map[string]string{bad: "/srv/x"}) == nil {
			t.Errorf("%q is taken", bad)
		}
	}
	want(e.Remove(like), own+"\n")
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
