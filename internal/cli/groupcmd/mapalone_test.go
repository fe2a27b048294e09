package groupcmd

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestMapWithoutACluster(t *testing.T) {
	dir, group := t.TempDir(), clitest.SomeGroup()
	says := func(target string, all ...string) {
		t.Helper()
		out := holdfast.Run(t, "map", target, "--api", dir+"/api.sock")
		for _, want := range all {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing in:\n%s", want, out)
			}
		}
	}
	says("data/web", "no daemon answers")
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"DiskGroupService/List": &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{group.Group}},
		"DiskGroupService/Show": group,
	}}
	vold.Listen(t, dir+"/vold.sock")
	says("data/web", "path /dev/sdb", "stops data/web", "no cluster answers here", "exit 0")
	says("data/wep", `did you mean`, "data/web")
}
