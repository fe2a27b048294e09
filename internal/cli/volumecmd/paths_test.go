package volumecmd_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

// converses with a vold that has these answers, and compares requests and output with a golden file.
func converses(t *testing.T, name string, answers map[string]proto.Message, commands ...string) {
	vold, dir := &clitest.Daemon{Answers: answers}, t.TempDir()
	vold.Listen(t, filepath.Join(dir, "vold.sock"))
	var b strings.Builder
	for _, c := range commands {
		printed := holdfast.Run(t, append([]string{"--api", filepath.Join(dir, "api.sock")}, strings.Fields(c)...)...)
		fmt.Fprintf(&b, "$ holdfast %s\n%s%s\n", c, vold.Asked(), printed)
	}
	clitest.Golden(t, name, b.String())
}

func TestPathCommands(t *testing.T) {
	left := &v1.MultipathDisk{Id: "0a", Group: "data", Name: "left", Device: "/dev/sdb", Policy: "least-queue"}
	left.Paths = []*v1.PathInfo{
		{
			Device: "/dev/sdb", State: "active", Access: "active/optimized", Controller: "host2", Reads: 2000,
			ReadBytes: 8 << 20, ReadTime: durationpb.New(time.Second), Writes: 100, WriteBytes: 1 << 20,
			WriteTime: durationpb.New(time.Second / 8), Latency: durationpb.New(412345),
		},
		{Device: "/dev/sdc", State: "standby", Access: "active/non-optimized", Controller: "host3"},
	}
	free := &v1.MultipathDisk{Id: "0b", Device: "/dev/sdd", Policy: "round-robin", Paths: []*v1.PathInfo{
		{Device: "/dev/sdd", State: "active", Controller: "host2"},
		{Device: "/dev/sde", State: "wrong-disk", Controller: "host3", Failures: 1, Reason: "it leads to disk 0c"},
		{Device: "/dev/sdf", State: "disabled", Controller: "host4"},
	}}
	answers := map[string]proto.Message{
		"List":    &v1.ListPathsResponse{Disks: []*v1.MultipathDisk{left, free}},
		"SetPath": &v1.SetPathResponse{Disk: free}, "SetPolicy": &v1.SetPathPolicyResponse{Disk: left},
	}
	converses(t, "path", answers,
		"path list", "path disable sdf --force", "path enable /dev/sdd", "path policy data/left least-queue")
	forms := []string{
		"getsubpaths", "getsubpaths dmpnodename=left", "getsubpaths ctlr=c3", "getdmpnode nodename=sde", "listctlr all",
		"iostat show dmpnodename=left", "getattr enclosure disk iopolicy", "setattr dmpnode left iopolicy=singleactive",
		"setattr enclosure disk iopolicy=balanced", "disable ctlr=c3", "disable ctlr=c2", "-f disable path=sdd",
		"enable path=sdf,sdx", "disable", "disable ctlr=", "gettune all", "-z iostat show",
	}
	for i := range forms {
		forms[i] = "vxdmpadm " + forms[i]
	}
	converses(t, "vxdmpadm", answers, forms...)
}

func TestSpaceCommands(t *testing.T) {
	web := &v1.VolumeInfo{Group: "data", Name: "web", Size: 4 << 30}
	fs := &v1.FileSystemInfo{Type: "xfs", Size: 4 << 30, MountPoint: "/srv", Node: "n2"}
	converses(t, "space", map[string]proto.Message{
		"Show":    &v1.ShowVolumeResponse{Volume: &v1.VolumeInfo{Size: 3 << 30}},
		"Resize":  &v1.ResizeFileSystemResponse{Volume: web, FileSystem: fs},
		"Reclaim": &v1.ReclaimSpaceResponse{Bytes: 6 << 30, Skipped: []string{"right"}},
	}, "volume resize data/web +1G --fs", "volume resize data/web 1G --fs --force", "dg reclaim data")
}
