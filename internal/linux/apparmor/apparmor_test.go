package apparmor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const smbdProfile = `#include <tunables/global>
profile smbd /usr/{bin,sbin}/smbd flags=(attach_disconnected) {
  include if exists <local/usr.sbin.smbd>
  include if exists <local/usr.sbin.smbd-shares>
}
`

// A rig is a system whose parser notes what it loads, and fails while there is a file "broken".
type rig struct {
	*testing.T
	System
}

func newRig(t *testing.T) rig {
	dir := t.TempDir()
	const parser = `[ ! -e "$0/broken" ] && basename -a "$@" >>"$0/loads"`
	r := rig{t, System{Dir: dir, Loaded: dir + "/loaded", Parser: []string{"sh", "-c", parser, dir}}}
	r.put("loaded", "smbd (enforce)\n/usr/sbin/mysqld (complain)\nnamed (enforce)\n")
	r.put("usr.sbin.smbd", smbdProfile)
	r.put("usr.sbin.smbd.rpmnew", smbdProfile)
	r.put("usr.sbin.mysqld", "/usr/sbin/mysqld {\n  #include <local/usr.sbin.mysqld>\n}\n")
	r.put("usr.sbin.mariadbd", "# intentionally empty\n")
	r.put("usr.sbin.nmbd", "profile nmbd /usr/sbin/nmbd {\n}\n")
	r.put("usr.sbin.named", "profile named /usr/sbin/named {\n}\n")
	return r
}

func (r rig) put(name, text string) {
	if err := write(filepath.Join(r.Dir, name), text); err != nil {
		r.Fatal(err)
	}
}

func (r rig) has(name, want string) {
	r.Helper()
	if text, _ := os.ReadFile(filepath.Join(r.Dir, name)); string(text) != want {
		r.Errorf("%s has %q, want %q", name, text, want)
	}
}

func (r rig) permit(owner, profile, path, failure string) {
	r.Helper()
	err := r.Permit(r.Context(), owner, r.Profiles([]string{profile}), []Grant{{path, ReadWrite}})
	if (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
		r.Fatalf("%s: want %q, got %v", path, failure, err)
	}
}

func TestOnlyLoadedProfilesCount(t *testing.T) {
	r := newRig(t)
	all := r.Profiles([]string{"usr.sbin.m*", "usr.sbin.nmbd", "usr.sbin.smbd*"})
	if len(all) != 2 || all[0].File != "usr.sbin.mysqld" || all[0].Enforced || !all[1].Enforced {
		t.Errorf("%+v", all)
	}
}

func TestRulesComeAndGo(t *testing.T) {
	r := newRig(t)
	const local, theirs = "local/usr.sbin.smbd", "/theirs/** r,"
	const scans = `"/no/scans/{,**}" rwkl, # holdfast: scans` + "\n"
	const other = `"/no/file" rwkl, # holdfast: scans2` + "\n"
	r.put(local, theirs)
	r.permit("scans", "usr.sbin.smbd", "/no/scans/", "")
	r.permit("scans", "usr.sbin.smbd", "/no/scans/data/", "") // a failover must not wait for the parser
	r.has("loads", "usr.sbin.smbd\n")
	r.permit("scans2", "usr.sbin.smbd", "/no/file", "")
	r.has(local, theirs+"\n"+scans+other)
	if err := r.Revoke(t.Context(), "scans"); err != nil {
		t.Fatal(err)
	}
	r.has(local, theirs+"\n"+other)
	r.has("loads", strings.Repeat("usr.sbin.smbd\n", 3))
}

func TestALinkIsFollowed(t *testing.T) {
	r := newRig(t)
	if err := os.Symlink("/usr", r.Dir+"/link"); err != nil {
		t.Fatal(err)
	}
	r.permit("blog", "usr.sbin.mysqld", r.Dir+"/link/no/blog/", "")
	r.has("local/usr.sbin.mysqld", `"/usr/no/blog/{,**}" rwkl, # holdfast: blog`+"\n")
}

func TestAFailureLeavesNoRule(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/", "relative/", "/no/*/", "/no/\" r, /**", "/no/a\nb", "/no/@{HOME}"} {
		r.permit("scans", "usr.sbin.smbd", path, "no rule")
	}
	r.permit("dns", "usr.sbin.named", "/no/dns/", "takes no local rules")
	r.put("broken", "")
	r.permit("scans", "usr.sbin.smbd", "/no/scans/", "exit status 1")
	r.has("local/usr.sbin.smbd", "")
}

func TestAServerThatStartsAsRootAndPrints(t *testing.T) {
	r := newRig(t)
	r.put("loaded", "mariadbd (enforce)\n")
	r.put("mariadbd", "profile mariadbd /usr/sbin/mariadbd {\n  include if exists <local/mariadbd>\n}\n")
	for range 2 {
		err := r.Permit(t.Context(), "blog", r.Profiles([]string{"*"}), []Grant{{"/no/log/blog.", Log}})
		if err != nil {
			t.Fatal(err)
		}
	}
	r.has("local/mariadbd", `"/no/log/blog.*" a, # holdfast: blog
capability dac_override dac_read_search setgid setuid, # holdfast: blog
`)
	r.has("loads", "mariadbd\n")
}

func TestASharedDirectoryGetsNoRule(t *testing.T) {
	r := newRig(t)
	if err := os.Symlink("/var/log", r.Dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/run/", "/var/run/", "/var/lib/../log/", "/srv/", "/tmp/", r.Dir + "/link/"} {
		r.permit("scans", "usr.sbin.smbd", path, "the whole system shares")
	}
	r.has("local/usr.sbin.smbd", "")
}
