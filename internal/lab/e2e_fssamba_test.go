//go:build long

package lab

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// smbHolder locks the first bytes of the file ledger. For each line of its input it writes there, and says how that
// went. smbclient has no locks in SMB 2.
const smbHolder = `
import sys
from impacket import smb3, smb3structs as s
c = smb3.SMB3("scans", "10.77.1.154", preferredDialect=s.SMB2_DIALECT_21, timeout=20)
c.login("daemon", open("/run/scans/.holdfast/password").read().strip())
tree = c.connectTree("scans")
file = c.create(tree, "ledger", s.GENERIC_READ | s.GENERIC_WRITE, 7, 0, s.FILE_OPEN_IF, 0)
span, lock, packet = s.SMB2_LOCK_ELEMENT(), s.SMB2Lock(), c.SMB_PACKET()
span["Length"], span["Flags"] = 10, s.SMB2_LOCKFLAG_EXCLUSIVE_LOCK | s.SMB2_LOCKFLAG_FAIL_IMMEDIATELY
lock["FileID"], lock["LockCount"], lock["Locks"] = file, 1, span.getData()
packet["Command"], packet["TreeID"], packet["Data"] = s.SMB2_LOCK, tree, lock
print("lock: %x" % c.recvSMB(c.sendSMB(packet))["Status"], flush=True)
for line in sys.stdin:
    try:
        c.write(tree, file, line.encode(), 0, len(line))
        c.flush(tree, file)
        print("written", line, flush=True)
    except Exception:
        print("failed", line, flush=True)
`

// underLock runs the command that follows it while it has the lock of the file ledger.
const underLock = `/usr/bin/python3 -c 'import fcntl, subprocess, sys
f = open("/run/cfs/scans/ledger", "r+")
fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
sys.exit(subprocess.call(sys.argv[1:]))' `

func TestSambaOnAClusterFS(t *testing.T) {
	r := newReader(t, Options{Sample: "volumes"})
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	r.ctx = ctx
	client := r.shareBySMB()
	r.says("n3", "echo gloves | "+client+" -c 'put - ledger'; cat /run/cfs/scans/ledger", "gloves")
	r.says("n2", "echo boots >/run/cfs/scans/ledger; "+client+" -c 'get ledger -'", "boots")
	r.tortureLocks(strings.TrimPrefix(client, "smbclient "))

	const holder, notGranted = "/usr/bin/python3 holder.py", "lock: c0000055"
	r.must(os.WriteFile(filepath.Join(r.home, "holder.py"), []byte(smbHolder), 0o600))
	r.says("n2", underLock+holder+" </dev/null", notGranted)
	r.refuses("n2", underLock+client+" -c 'get ledger -'", "NT_STATUS_FILE_LOCK_CONFLICT")
	r.shell("n3", "mkfifo lines; setsid "+holder+" 0<>lines >said 2>&1 &")
	write := func(word string, want ...string) {
		r.shell("n3", "echo "+word+" >lines")
		r.eventually("the client writes", func() bool { return strings.Contains(r.shell("n3", "cat said"), word) })
		r.says("n3", "cat said", want...)
	}
	write("socks", "lock: 0\n", "written socks")
	for _, node := range r.Nodes() {
		r.refuses(node, underLock+"true", "BlockingIOError")
	}

	// The handle ends with its lock, so the client can't write under a lock that it has lost.
	r.loseFirstNode("scans")
	r.says("n2", underLock+"true")
	write("shoes", "failed shoes")
	r.says("n3", client+" -c 'get ledger -'", "socks")
	r.says("n3", "holdfast service delete scans; cat /run/cfs/scans/ledger", "socks")
}

// shareBySMB makes a file system and a share, and returns the client's command.
func (r *reader) shareBySMB() string {
	for _, node := range r.Nodes() {
		r.shell(node, ownDirs)
		r.says(node, "holdfast disk init --create 400M $PWD/"+node+"; holdfast disk share $PWD/"+node)
	}
	r.says("n1", `holdfast dg create data --shared n1=$PWD/n1 n2=n2:$PWD/n2 n3=n3:$PWD/n3
		holdfast fs create data/home --size 300M --mirrors 3 --mount /run/cfs
		install -d -o daemon /run/cfs/scans; ln -s scans /run/cfs/link`)
	const create = "holdfast service create --yes cfs-samba scans --address 10.77.1.154/24 --set user=daemon "
	r.refuses("n1", create+"--dir /run/scans --set path=/run", "is in no cluster file system")
	r.refuses("n1", create+"--dir /run/scans --set path=/run/cfs/none", "is no directory")
	r.refuses("n1", create+"--dir /run/scans --set path=/run/cfs/link", "has a symbolic link")
	r.refuses("n1", create+"--dir /run/cfs/own --set path=/run/cfs/scans", "overlaps /run/cfs")
	said := r.says("n3", create+"--dir /run/scans --set path=/run/cfs/scans/", "scans runs on n1")
	const identity = "net -s /run/scans/samba/smb.conf getlocalsid"
	r.says("n2", identity, r.says("n1", identity, "S-1-5-21-"))
	r.awaitWholeMirror("n1", "data/home")
	lines := strings.Split(strings.TrimSpace(said), "\n")
	return lines[len(lines)-1]
}

// tortureLocks runs all of smb2.lock. Its tests of replays demand an oplock first, which this share must refuse.
func (r *reader) tortureLocks(share string) {
	const passes = 20 // with Samba 4.17
	said := r.shell("n3", "smbtorture "+share+" smb2.lock 2>/dev/null || true")
	for _, failure := range regexp.MustCompile(`(?m)^(?:failure|error): (\S+).*\n.*`).FindAllStringSubmatch(said, -1) {
		if !strings.HasPrefix(failure[1], "replay_") || !strings.Contains(failure[0], "oplock_level was 0") {
			r.t.Error(failure[0])
		}
	}
	if strings.Count(said, "\nsuccess: ") < passes {
		r.t.Errorf("fewer than %d tests pass:\n%s", passes, said)
	}
}
