package fscompare

import "golang.org/x/sys/unix"

type user struct {
	// id is also that of its first group.
	id     uintptr
	groups []int
}

// users: ann is also in bob's group, but bob is not in hers.
var users = map[string]user{
	"root": {},
	"ann":  {id: 1001, groups: []int{1002}},
	"bob":  {id: 1002},
}

// become changes the user of this thread. Go's own functions would interrupt all threads.
func (u user) become() {
	setEffective(unix.SYS_SETRESUID, 0)
	if err := unix.Setgroups(u.groups); err != nil {
		panic(err)
	}
	setEffective(unix.SYS_SETRESGID, u.id)
	setEffective(unix.SYS_SETRESUID, u.id)
}

func setEffective(call, id uintptr) {
	const unchanged = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(call, unchanged, id, unchanged); errno != 0 {
		panic(errno)
	}
}
