package denials

import (
	"slices"
	"testing"
	"time"
)

const (
	onVolume = `avc:  denied  { write add_name } for  pid=912 comm="postgres" name="data" dev="loop0" ino=12 ` +
		`scontext=system_u:system_r:postgresql_t:s0 tcontext=system_u:object_r:unlabeled_t:s0 tclass=dir permissive=0`
	log = `type=AVC msg=audit(100.5:1): ` + onVolume + `
type=AVC msg=audit(300.5:7): ` + onVolume + "\x1dAUID=\"unset\"" + `
type=SYSCALL msg=audit(300.5:7): arch=c000003e syscall=257 success=no comm="postgres"
type=AVC msg=audit(301.5:8): avc:  granted  { setsecparam } for  pid=1 comm="load_policy" tclass=security
type=AVC msg=audit(400.1:9): avc:  denied  { name_bind } for  pid=9 comm=6120622063 src=5433 ` +
		`scontext=u:r:postgresql_t:s0 tcontext=u:object_r:port_t:s0 tclass=tcp_socket permissive=1
<5>[   50.136913] audit: type=1400 audit(300.5:7): ` + onVolume + `
<5>[   60.136913] audit: type=1400 audit(200.0:3): apparmor="DENIED" operation="open" class="file" profile="smbd" ` +
		`name="/srv/files/samba/smb.conf" pid=7 comm="smbd" requested_mask="r" denied_mask="r" fsuid=0 ouid=0
<6>[   61.0] a driver says: access denied for reasons of its own`
)

func TestParse(t *testing.T) {
	want := []Denial{
		{Time: time.Unix(200, 0), Module: AppArmor, Program: "smbd", Domain: "smbd", Access: "r",
			Object: "/srv/files/samba/smb.conf"},
		{Time: time.Unix(300, 0), Module: SELinux, Program: "postgres", Domain: "postgresql_t",
			Access: "write add_name", Object: "data", Label: "unlabeled_t", Device: "loop0"},
		{Time: time.Unix(400, 0), Module: SELinux, Program: "a b c", Domain: "postgresql_t", Access: "name_bind",
			Object: "tcp_socket 5433", Label: "port_t", Permissive: true},
	}
	if got := Parse(log, time.Unix(200, 0)); !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(log)
	f.Fuzz(func(t *testing.T, text string) {
		all := Parse(text, time.Unix(0, 0))
		if !slices.IsSortedFunc(all, func(a, b Denial) int { return a.Time.Compare(b.Time) }) {
			t.Error("they are out of order")
		}
		if twice := Parse(text+"\n"+text, time.Unix(0, 0)); !slices.Equal(twice, all) {
			t.Errorf("a log that is read twice has %d denials, not %d", len(twice), len(all))
		}
	})
}
