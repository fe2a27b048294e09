package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// replicatedFS is the group of docs/tasks/cluster-fs.md.
const replicatedFS = `kind: Group
name: fs-data-home
parallel: true
systemList: [%s]
dependsOn:
- {group: cvm, location: local, rigidity: soft}
resources:
- name: home-role
  type: ReplicaPrimary
  attributes: {DiskGroup: data, Shared: true}
- name: fs-data-home
  type: CFSMount
  requires: [home-role]
  attributes: {MountPoint: %s, BlockDevice: /dev/holdfast/data/home}
`

func TestClusterFSMovesWithItsReplica(t *testing.T) {
	binary, err := holdfast()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	l, err := Bring(ctx, Options{
		Name: testName(t), Dir: filepath.Join(t.TempDir(), "lab"), Attached: true, Binary: binary,
		Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes", Progress: func(string) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	s := fsSite{&site{t: t, Lab: l, ctx: ctx}, fsLab{stage{w: io.Discard, lab: l}}}
	defer func() {
		if t.Failed() {
			s.dump()
		}
		s.must(l.Down())
	}()
	sites := &siteLab{databaseLab: databaseLab{stage: s.fs.stage}}
	sites.divide()
	east, west := sites.active, sites.standby
	s.must(east.share(ctx, siteDisk))
	s.must(west.share(ctx, siteDisk))
	s.must(sites.pair(ctx))
	s.holdfast("n1", "fs create data/home --size 300M --mirrors 2 --mount "+s.fs.point())
	s.sh("n2", "echo first > first")
	s.holdfast("n1", "replica create data/home --to west --synchronous override --log-size 16M --link-timeout 3s")
	s.must(sites.synchronous(ctx))
	s.holdfast("n1", "fs unmount data/home")
	for _, c := range []siteCluster{east, west} {
		file := filepath.Join(l.Dir(), c.name()+".yaml")
		text := fmt.Appendf(nil, replicatedFS, strings.Join(c.lab.Nodes(), ", "), s.fs.point())
		s.must(os.WriteFile(file, text, 0o600))
		s.must(c.run("apply", "-f", file)(ctx))
	}
	s.holdfast("n1", "fs mount data/home")

	t.Log("one site mounts it at a time, and it moves with all writes")
	s.sh("n2", "echo unsynced > east")
	s.refused("n3", "in use", binary+" fs mount data/home")
	s.holdfast("n1", "fs unmount data/home")
	s.holdfast("n3", "fs mount data/home")
	s.sh("n4", "grep first first; grep unsynced east; echo synced > west; sync west")

	t.Log("the disk group's master moves under it")
	held, err := os.Open(s.on("n3", "west"))
	s.must(err)
	for _, node := range []string{"n4", "n3"} {
		s.holdfast("n3", "dg master data --to "+node)
		s.sh("n4", "echo more >> west; sync west")
	}
	s.must(errors.Join(held.Sync(), held.Close()))

	t.Log("a takeover ends the mounts of a site that was only cut off")
	sites.active, sites.standby = west, east
	s.must(sites.synchronous(ctx))
	s.sh("n3", "echo last > last; sync last")
	_, err = l.Split(east.lab.Nodes(), west.lab.Nodes(), false)
	s.must(err)
	s.must(east.disconnected(ctx))
	s.holdfast("n1", "replica takeover data/home")
	s.holdfast("n1", "fs mount data/home")
	s.sh("n2", "grep synced west; grep last last")
	s.must(sites.heal(ctx))
	s.eventually("west unmounts", func() bool {
		_, mounting := s.server("n3")
		return len(mounting) == 0
	})

	t.Log("a Secondary's volume is not served, since it changes")
	s.holdfast("n3", "fs unmount data/home")
	s.holdfast("n3", "group clear fs-data-home")
	s.holdfast("n3", "apply -f <(sed '/name: home-role/,+2d; /requires/d' "+l.Dir()+"/west.yaml)")
	s.holdfast("n3", "group online fs-data-home --node n3 --no-wait")
	s.eventually("the cause is shown", func() bool {
		return strings.Contains(s.holdfast("n3", "fs show data/home"), "as at a replica's Secondary")
	})
}
