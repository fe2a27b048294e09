package secret

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestName(t *testing.T) {
	for want, names := range map[bool]string{
		true:  "passwd secret_key community apikey api-key token PGPASSWORD MYSQL_PWD db_pass snmp_priv_passwd pin",
		false: "passwd_file password_script PasswordFile token_timeout identity_file login bypass PWD ping",
	} {
		for name := range strings.FieldsSeq(names) {
			if Name(name) != want {
				t.Errorf("%s: %v", name, !want)
			}
		}
	}
}

var texts = map[string]string{
	`A=1 PGPASSWORD=abc B=2`:                  `A=1 PGPASSWORD=# B=2`,
	`PASSWORD="a b" 'TOKEN=c d' SECRET=e\ f`:  `PASSWORD=# 'TOKEN=#' SECRET=#`,
	`run --password abc --token=d --port 80`:  `run --password # --token=# --port 80`,
	`--password-file /etc/p PASSWORD= x`:      `--password-file /etc/p PASSWORD= x`,
	`DB=postgres://shop:a@b@db/shop`:          `DB=postgres://shop:#@db/shop`,
	`username=u,password=abc`:                 `username=u,password=#`,
	`msg="ran with password=abc" node="n1"`:   `msg="ran with password=#" node="n1"`,
	`msg="ran with password=\"a b\"" node=n1`: `msg="ran with password=#" node=n1`,
	"by hfa-" + strings.Repeat("A", 60):       `by #`,
}

func TestInText(t *testing.T) {
	for text, want := range texts {
		if got := strings.ReplaceAll(InText(text), Hidden, "#"); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// Nothing that stands in earlier lines of a log lets a secret through.
func FuzzInText(f *testing.F) {
	for text := range texts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, before string) {
		if got := InText(before + "\npassword=tiger"); strings.HasSuffix(got, "tiger") {
			t.Errorf("%q", got)
		}
	})
}

func TestCheckFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, nil, 0o600); err != nil || CheckFile(path) != nil {
		t.Fatal(err, CheckFile(path))
	}
	if err := os.Chmod(path, 0o644); err != nil || CheckFile(path) == nil {
		t.Fatal("a file that all may read passes", err)
	}
}
