package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// quorumLossStore is a file system on a volume that one node writes.
const quorumLossStore = `kind: Group
name: store
systemList: [n3, n1, n2]
autoStartList: [n3, n1, n2]
dependsOn: [{group: cvm, location: local, rigidity: firm}]
resources:
- name: volume
  type: CVMVolDg
  attributes: {CVMDiskGroup: data, CVMVolume: v, CVMActivation: ew}
- name: files
  type: Mount
  requires: [volume]
  attributes: {MountPoint: /run/store, BlockDevice: /dev/holdfast/data/v, FSType: ext4, CreateMountPoint: true}
`

// quorumLossApp is a program that needs the file system of another group.
const quorumLossApp = `kind: Group
name: app
systemList: [n3, n1, n2]
autoStartList: [n3, n1, n2]
dependsOn: [{group: %s, location: local, rigidity: firm}]
resources:
- name: writer
  type: Process
  attributes: {PathName: %s}
`

// quorumLossWriter stores a line at its start. It notes each acknowledged line outside of the volume.
const quorumLossWriter = `#!/bin/sh
line=$(date +%%s%%N)
echo $line | dd of=/run/store/lines oflag=append conv=notrunc,fsync status=none && echo $line >> %s
while :; do sleep 60; done
`

// Guard stops the program, but the mount and the node's hold on the volume outlive the lease. When the quorum returns,
// the program must wait for a new mount, and the volume must be free for whichever node takes the group.
func TestGroupsReturnInOrderAfterALossOfQuorum(t *testing.T) {
	s := newQuorumLossSite(t)
	s.cli("n1", "volume", "create", "data/v", "--size", "32M")
	s.cli("n1", "volume", "attach", "data/v")
	_, err := s.Output(s.ctx, "n1", "mkfs.ext4", "-q", "/dev/holdfast/data/v")
	s.must(err)
	s.cli("n1", "volume", "detach", "data/v")
	file := filepath.Join(s.Dir(), "store.yaml")
	s.must(os.WriteFile(file, []byte(quorumLossStore), 0o600))
	s.cli("n1", "apply", "-f", file)
	s.writeThroughQuorumLosses("store")
}

// Guard kills the daemons of a cluster file system. Its dead mount stays until the node has a lease to clean it.
func TestParentWaitsForAClusterFSAfterALossOfQuorum(t *testing.T) {
	s := newQuorumLossSite(t)
	s.cli("n1", "fs", "create", "data/store", "--size", "320M", "--mount", "/run/store")
	s.writeThroughQuorumLosses("fs-data-store")
}

func newQuorumLossSite(t *testing.T) *site {
	s := newSite(t, Options{Sample: "volumes"})
	disk := filepath.Join(s.Dir(), "disk-n1")
	s.cli("n1", "disk", "init", "--create", "512M", disk)
	s.cli("n1", "disk", "share", disk)
	s.cli("n1", "dg", "create", "data", "--shared", disk)
	return s
}

// writeThroughQuorumLosses runs a program on the child's file system, and checks that all its writes are there.
func (s *site) writeThroughQuorumLosses(child string) {
	writer, starts := filepath.Join(s.Dir(), "writer"), filepath.Join(s.Dir(), "starts")
	s.must(os.WriteFile(writer, fmt.Appendf(nil, quorumLossWriter, starts), 0o700))
	file := filepath.Join(s.Dir(), "app.yaml")
	s.must(os.WriteFile(file, fmt.Appendf(nil, quorumLossApp, child, writer), 0o600))
	s.cli("n1", "apply", "-f", file)
	started := func() string {
		text, _ := os.ReadFile(starts) // the first start makes the file
		return string(text)
	}
	s.eventually("the first start", func() bool { return started() != "" })
	guardStops := func() int {
		log, err := os.ReadFile(s.rec.Plan.Nodes[0].LogFile())
		s.must(err)
		return strings.Count(string(log), "everything is stopped")
	}

	// The groups begin on a node that is paused, evicted and soon back. Later they are mostly on n1, which stays.
	for round := range 3 {
		s.awaitSettledOn("n1")
		before, stops := started(), guardStops()
		s.must(s.Pause("n2", false))
		s.must(s.Pause("n3", false))
		s.eventually("the end of n1's lease", func() bool { return guardStops() > stops })
		s.must(s.Resume("n2"))
		s.must(s.Resume("n3"))
		s.eventually("the next start", func() bool { return started() != before })

		acknowledged := strings.Fields(started())
		var stored []byte
		s.eventually("the file system", func() bool {
			s.awaitSettledOn("n1")
			var err error
			stored, err = s.Output(s.ctx, s.await("app", ""), "sh", "-c",
				"cd /run/store && mountpoint -q . && cat lines")
			return err == nil
		})
		for _, line := range acknowledged {
			if !strings.Contains(string(stored), line) {
				s.t.Fatalf("UNSAFE: round %d: the volume lacks the acknowledged line %s", round, line)
			}
		}
		if events := s.cli("n1", "events"); strings.Contains(events, "no room for") {
			s.t.Fatalf("round %d: the volume was refused:\n%s", round, events)
		}
	}
}
