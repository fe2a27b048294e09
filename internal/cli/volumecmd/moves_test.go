package volumecmd_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

func TestMoveCommands(t *testing.T) {
	show, dir := clitest.SomeGroup(), t.TempDir()
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"Show":     show,
		"List":     &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{show.Group, {Name: "deported"}}},
		"Relayout": &v1.RelayoutResponse{Volume: show.Volumes[0]},
		"Transfer": &v1.TransferResponse{Disks: []string{"left", "right"}, Volumes: []string{"web"}},
		"Evacuate": &v1.EvacuateResponse{Moves: []*v1.PlexMove{
			{Volume: "data/web", Part: "web", From: []string{"left"}, To: []string{"new"}, Size: 4 << 30},
		}},
	}}
	vold.Listen(t, filepath.Join(dir, "vold.sock"))
	var b strings.Builder
	for _, c := range []string{
		"volume relayout data/web --columns 3 --stripe-unit 64K --rate 0 --step 1G",
		"volume move data/web --to new --dry-run", "volume move web --to new", "volume move data/web",
		"disk evacuate data/left other/a --remove", "disk evacuate --node n1", "disk evacuate --site east",
		"disk evacuate", "disk evacuate /dev/sdb", "dg set data --evacuate-failing",
		"dg split data new web --expand --dry-run", "dg move data other left right", "dg join data other",
		"dg recover data --force",
	} {
		printed := holdfast.Run(t, append([]string{"--api", filepath.Join(dir, "api.sock")}, strings.Fields(c)...)...)
		fmt.Fprintf(&b, "$ holdfast %s\n%s%s\n", c, vold.Asked(), printed)
	}
	clitest.Golden(t, "moves", b.String())
}
