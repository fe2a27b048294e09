package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

const usersOfFS = `kind: Group
name: vm
systemList: [n2, n3]
autoStartList: [n2]
dependsOn: [{group: fs-data-home, location: local, rigidity: firm}]
takeover: time
resources:
- {name: guest, type: VirtualMachine, attributes: {Memory: 32M, StopWait: 1ms, Disks: %[1]s/disk.qcow2}}
---
kind: Group
name: box
systemList: [n2, n3]
autoStartList: [n2]
dependsOn: [{group: fs-data-home, location: local, rigidity: firm}]
resources:
- name: container
  type: Container
  attributes: {RootFS: %[2]s, ReadOnly: true, Mounts: "%[1]s/box:/tmp", Command: /bin/sh /tmp/run, StopSignal: KILL}
`

func TestClusterFSHoldsGuestsAndContainers(t *testing.T) {
	s := newFSSite(t)
	root, file := filepath.Join(s.Dir(), "root"), filepath.Join(s.Dir(), "users.yaml")
	s.must(busybox.Install(root))
	s.must(os.WriteFile(file, fmt.Appendf(nil, usersOfFS, s.fs.point(), root), 0o600))
	s.sh("n1", `qemu-img create -q -f qcow2 disk.qcow2 8M; qemu-io -c 'write -P 7 0 1M' disk.qcow2
		mkdir box; echo 'echo start >> /tmp/starts; exec sleep 1d' > box/run; touch box/starts`)
	s.holdfast("n1", "apply -f "+file)
	started := func(times int) func() bool {
		return func() bool { return strings.Count(s.sh("n1", "cat box/starts"), "start") == times }
	}
	runsOn := func(node string) func() bool {
		return func() bool {
			pids, _ := s.find(node, func(argv []string) bool { return slices.Contains(argv, "guest=guest") })
			online := regexp.MustCompile(`(?m)^vm +online +` + node)
			return len(pids) == 1 && online.MatchString(s.holdfast("n1", "group list"))
		}
	}
	s.eventually("the container starts", started(1))
	s.eventually("the guest starts", runsOn("n2"))

	t.Log("QEMU's lock holds on other nodes, and moves with the guest")
	write := "qemu-io -c 'write 0 4k' " + s.fs.point() + "/disk.qcow2"
	s.refused("n1", "lock", write)
	s.holdfast("n1", "group migrate vm --to n3")
	s.refused("n2", "lock", write)

	t.Log("both start elsewhere when their node dies")
	s.holdfast("n1", "group switch box --to n3")
	s.eventually("the container moves", started(2))
	_, err := s.Kill("n3")
	s.must(err)
	s.eventually("the container fails over", started(3))
	s.eventually("the guest fails over", runsOn("n2"))
	s.holdfast("n1", "group offline vm")
	s.sh("n1", "qemu-img check -q disk.qcow2; qemu-io -c 'read -P 7 0 1M' disk.qcow2")
}
