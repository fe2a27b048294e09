package oci

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	somePasswd = "1000:x:0:0::/odd:\nweb:x:33:34::/www:/bin/sh\nbroken\n"
	someGroups = "web:x:34:\nlogs:x:4:db,web\n"
)

func TestFindUser(t *testing.T) {
	for who, want := range map[string]string{
		"web": "/www 33 34 [4]", "33": "/www 33 34 [4]", "web:logs": "/www 33 4 []", "7:8": "/ 7 8 []",
		"1000": "/ 1000 0 []", "db": `no user "db"`, "web:db": `no group "db"`, "-1": "no user", ":4": "no user",
	} {
		if got := fmt.Sprint(findUser(somePasswd, someGroups, who)); !strings.Contains(got, want) {
			t.Errorf("%q is %s, want %s", who, got, want)
		}
	}
}

func FuzzFindUser(f *testing.F) {
	f.Add(somePasswd, someGroups, "1000")
	f.Fuzz(func(t *testing.T, passwd, groups, who string) {
		u, err := findUser(passwd, groups, who)
		if id, number := idOf(who); number && err == nil && u.UID != id {
			t.Errorf("user %s has become %d", who, u.UID)
		}
	})
}

// O1.
func TestLinksStayInTheRoot(t *testing.T) {
	outer := t.TempDir()
	root := outer + "/root"
	if err := errors.Join(os.Mkdir(root, 0o755), unix.Mkfifo(root+"/pipe", 0o600),
		os.WriteFile(outer+"/file", []byte("outer"), 0o600), os.WriteFile(root+"/file", []byte("inner"), 0o600),
		os.Symlink("/file", root+"/absolute"), os.Symlink("../file", root+"/up")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"absolute": "inner", "up": "inner", "pipe": ""} {
		if got, err := ReadFile(root, name); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestCapabilityNumbers(t *testing.T) {
	for name, want := range map[string]int{
		"NET_RAW": unix.CAP_NET_RAW, "SYS_ADMIN": unix.CAP_SYS_ADMIN, "CHECKPOINT_RESTORE": unix.CAP_CHECKPOINT_RESTORE,
	} {
		if got := slices.Index(capabilityNames, name); got != want {
			t.Errorf("%s is %d, want %d", name, got, want)
		}
	}
}
