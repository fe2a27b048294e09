package lab

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/link"
)

// Users on n3 manage the storage of n1 over https, each with a role and under their own name.
func TestStorageFromAnotherMachine(t *testing.T) {
	s := newFSSite(t)
	address := "https://" + link.Endpoint(s.status().GetNodes()[0].GetLinks()[0].GetAddress())
	as := func(user, role string) string {
		dir := filepath.Join(s.Dir(), user)
		s.holdfast("n1", "user add "+user+" --role "+role)
		s.holdfast("n1", "user cert "+user+" --out "+dir)
		return "--api " + address + " --client-dir " + dir + " "
	}
	ann, olaf, gail := as("ann", "administrator"), as("olaf", "operator"), as("gail", "guest")

	s.prints("n3", gail+"volume list", "home")
	s.awaitWords("n3", gail+"fs show data/home", "only an administrator") // the server of a new one may just move
	s.declines(gail+"volume delete data/home", "needs the role administrator")
	s.declines(olaf+"fs check data/home", "needs the role administrator")
	s.declines(ann+"disk init relative", "write it in full")

	create := "fs create data/far --size 300M --mount " + filepath.Join(s.Dir(), "far")
	s.prints("n3", ann+create+" --dry-run", "would be a")
	s.prints("n3", ann+create, "n3 .* online")
	s.prints("n3", ann+"fs grow data/far +8M --dry-run", "would fill its volume")
	s.holdfast("n3", ann+"fs grow data/far +8M")
	s.holdfast("n3", ann+"task watch")
	s.prints("n3", olaf+"fs unmount data/far", "unmounted on all nodes")
	s.prints("n3", ann+"fs check data/far", "has no damage")
	s.holdfast("n3", ann+"fs delete data/far")
	s.holdfast("n3", ann+"volume create data/small --size 1M")

	for _, event := range []string{
		"user gail may not delete the volume data/home: that needs", "user ann created the volume data/small",
		"user ann began to create the file system data/far", "user olaf began to unmount the file system data/far",
	} {
		s.awaitWords("n2", "events --code audit --limit 200", event)
	}
	s.prints("n1", "dg history data", "user ann")
}

// The command and clusterd die while a new volume is attached for its mkfs, or soon after.
func TestCreationOfAFileSystemOutlivesClusterd(t *testing.T) {
	s := newFSSite(t)
	point := filepath.Join(s.Dir(), "late")
	s.sh("n1", s.rec.Binary+" fs create data/late --size 300M --mount "+point+" >/dev/null 2>&1 &\n"+
		"until [ -e /dev/holdfast/data/late ]; do kill -0 $!; sleep 0.01; done; kill -9 $!")
	s.must(s.fs.killDaemons("n1", "clusterd"))
	listed := s.holdfast("n2", "operation list --all")
	run := regexp.MustCompile(`(run-\w+) .*data/late`).FindStringSubmatch(listed)
	if run == nil {
		t.Fatal(listed)
	}
	t.Log(s.holdfast("n2", "operation show "+run[1]))
	s.holdfast("n2", "operation wait "+run[1])
	s.sh("n1", "echo kept > "+point+"/file")
	s.reads("n3", point)
}
