package volumecmd_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestDiskResize(t *testing.T) {
	const online, free = v1.DiskState_DISK_STATE_ONLINE, v1.DiskState_DISK_STATE_FREE
	grown := &v1.DiskInfo{Path: "n2:/dev/sdb", Group: "data", Name: "a", State: online, Size: 2 << 30, Grown: 1 << 30}
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"List":   &v1.ListDisksResponse{Disks: []*v1.DiskInfo{grown, {Path: "/dev/null", State: free}}},
		"Resize": &v1.ResizeDiskResponse{Disk: grown, Added: 1 << 30},
	}}
	dir, err := os.MkdirTemp("", "hf") // short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	vold.Listen(t, filepath.Join(dir, "vold.sock"))
	var b strings.Builder
	for _, c := range []string{"list", "resize n2:/dev/sdb", "resize other/b", "resize /dev/null", "resize /dev/none"} {
		args := append([]string{"--api", filepath.Join(dir, "api.sock"), "disk"}, strings.Fields(c)...)
		printed := holdfast.Run(t, args...)
		fmt.Fprintf(&b, "$ holdfast disk %s\n%s%s\n", c, vold.Asked(), printed)
	}
	clitest.Golden(t, "disk-resize", b.String())
}
