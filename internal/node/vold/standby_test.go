//go:build linux

package vold

import (
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The writer of a volume changes in one step, whether the master is the old writer, the new one or neither (F9).
func TestStandbyTakesOver(t *testing.T) {
	_, all := nodes(t, "n1", "n2", "n3")
	n1 := all["n1"]
	do(n1, n1.groups.Create,
		&v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk")}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "vm", Size: 16 << 20})
	do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/vm", Here: true})
	const socket = "here/data/vm"
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, move := range [][2]string{{"n1", "n2"}, {"n2", "n3"}, {"n3", "n1"}} {
		from, to := all[move[0]], all[move[1]]
		take := &v1.AttachVolumeRequest{Volume: "data/vm", Here: true, TakeFrom: move[0]}
		refuses(to, "for exclusive writing", to.volumes.Attach, take)
		do(to, to.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/vm", Here: true, Standby: true})
		refuses(to, "for exclusive writing", to.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/vm", Here: true})
		check(from.client(socket, "write -P 1 0 64k", "flush"))
		check(to.client(socket, "read -P 1 0 64k", "flush"))

		early := make(chan error, 1)
		go func() { early <- to.client(socket, "write -P 2 0 64k", "flush") }()
		for range 10 {
			if err := from.client(socket, "read -P 1 0 64k"); err != nil || len(early) > 0 {
				t.Fatalf("UNSAFE: a write of %s has ended while %s is the writer: %v", move[1], move[0], err)
			}
		}
		do(to, to.volumes.Attach, take)
		check(<-early)
		if from.client(socket, "write -P 3 0 64k", "flush") == nil {
			t.Fatalf("UNSAFE: %s still writes", move[0])
		}
		do(to, to.volumes.Attach, take) // an agent repeats it after a restart
		check(to.client(socket, "read -P 2 0 64k"))
		if users := n1.volume("data/vm").Users; len(users) != 1 || users[0].Node != move[1] || users[0].Standby {
			t.Fatalf("after the move to %s the users are %v", move[1], users)
		}
		do(from, from.volumes.Detach, &v1.DetachVolumeRequest{Volume: "data/vm", Here: true})
	}
	do(n1, n1.volumes.Detach, &v1.DetachVolumeRequest{Volume: "data/vm", Here: true})
}
