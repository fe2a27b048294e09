package lab

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// TestClusterFSKeepsItsParts tries the commands that could leave a file system half there, or report it wrongly.
func TestClusterFSKeepsItsParts(t *testing.T) {
	s := newFSSite(t)
	s.refusedUnmounts()
	s.scheduleSparesMounts()
	s.changedMountPoint()
	s.volumeKeepsItsName()
	s.masterLostInCheckpoint()
}

const fsUserGroup = `kind: Group
name: app
systemList: [%s]
dependsOn: [{group: fs-data-home, location: %s, rigidity: firm}]
resources: [{name: flag, type: FileOnOff, attributes: {PathName: %s/flag}}]
`

// refusedUnmounts leave all nodes mounted, also if only the last mount is needed.
func (s fsSite) refusedUnmounts() {
	server := s.whole()
	for _, location := range []string{"local", "global"} {
		s.applyText("n1", fmt.Sprintf(fsUserGroup, server, location, s.Dir()))
		s.awaitProbed("n1", "app")
		s.awaitCLI("n1", "online", "group", "online", "app")
		s.declines("fs unmount data/home", "app requires it")
		if _, mounting := s.server("n1"); len(mounting) != 3 {
			s.t.Fatalf("a %s dependency has refused the unmount, and only %v mount", location, mounting)
		}
		s.holdfast("n1", "group offline app")
	}
}

func (s fsSite) scheduleSparesMounts() {
	taken := func() []string {
		return regexp.MustCompile(`often-\S+`).FindAllString(s.holdfast("n1", "fs checkpoint list data/home"), -1)
	}
	s.holdfast("n1", "fs checkpoint create data/home --name often --every 1h --keep 1")
	first := taken()[0]
	s.holdfast("n1", "fs checkpoint mount data/home "+first+" --nodes n3 --mount "+s.Dir()+"/past")
	s.holdfast("n1", "fs unmount data/home."+first) // nobody uses it, as if n3 were away
	s.declines("snapshot delete data/home."+first, "holdfast fs delete data/home."+first)
	s.holdfast("n1", "fs checkpoint create data/home --name often --every 1s --keep 1")
	seen := map[string]bool{}
	s.eventually("the schedule has taken further turns", func() bool {
		for _, name := range taken() {
			seen[name] = true
		}
		return len(seen) > 3
	})
	if now := taken(); now[0] != first {
		s.t.Fatalf("the schedule has deleted the mounted checkpoint %s, and keeps %v", first, now)
	}
	s.holdfast("n1", "fs checkpoint unmount data/home "+first)
	s.eventually("the unmounted checkpoint expires", func() bool { return taken()[0] != first })
	s.holdfast("n1", "snapshot schedule delete data/often")
	for _, name := range taken() {
		s.holdfast("n1", "fs checkpoint delete data/home "+name)
	}
}

func (s fsSite) changedMountPoint() {
	old, next := s.fs.point(), s.Dir()+"/next"
	s.applyText("n1", strings.ReplaceAll(s.holdfast("n1", "export"), old, next))
	s.prints("n1", "fs list", "data/home "+old+" served")
	s.prints("n1", "fs show "+old, "n2 "+old+" .* the next mount is at "+next)
	s.holdfast("n1", "fs unmount "+next+" --nodes n1")
	s.prints("n1", "fs list", "data/home "+old+" ")
	s.holdfast("n1", "fs mount data/home --nodes n1")
	s.prints("n1", "fs list", "data/home "+next+" "+old+" ")
}

func (s fsSite) volumeKeepsItsName() {
	s.declines("volume resize data/home 400M --force", "never shrinks")
	s.declines("volume set data/home --read-only", "--options ro")
	s.holdfast("n1", "fs unmount data/home")
	for _, args := range []string{
		"volume delete data/home --force", "volume set data/home --name other", "dg rename data other",
		"dg join data other", "dg destroy data --force",
	} {
		s.refused("n2", "holdfast fs delete data/home", s.rec.Binary+" "+args)
	}
	s.holdfast("n1", "dg deport data")
	s.declines("dg import data --as other", "holdfast fs delete data/home")
	s.holdfast("n1", "fs mount data/home")
}

// masterLostInCheckpoint strikes while the master waits for the server's hold.
func (s fsSite) masterLostInCheckpoint() {
	s.holdfast("n1", "dg master data --to n3")
	s.eventually("the server follows the master", func() bool { return s.whole() == "n3" })
	servers, err := s.find("n3", func(argv []string) bool { return len(argv) > 1 && argv[1] == mountdir.Server })
	s.must(err)
	s.must(unix.Kill(servers[0], unix.SIGSTOP))
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() {
		const words = "node n3, the master of disk group data, has stopped answering"
		s.declines("fs checkpoint create data/home --name monday", words)
	})
	s.eventually("vold connects to the server", func() bool {
		sockets, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", servers[0]))
		return strings.Count(string(sockets), mountdir.Dir(mountdir.Name(fsVolume)).Holds()) > 1
	})
	_, err = s.Kill("n3")
	s.must(err)
}
