package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/vxvm"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// vxGroup adds to clitest.SomeGroup a stopped volume of two layers, and the trees.
func vxGroup() *v1.ShowDiskGroupResponse {
	const gib = 1 << 30
	plex := func(number uint32, disk string, at, length int64) *v1.PlexTree {
		piece := &v1.PlexPiece{Disk: disk, DiskOffset: at, Length: length}
		return &v1.PlexTree{Number: number, Columns: 1, Pieces: []*v1.PlexPiece{piece}}
	}
	g := clitest.SomeGroup()
	db := &v1.VolumeInfo{Group: "data", Name: "db", Size: 2 * gib, ReadPolicy: "round",
		State: v1.VolumeState_VOLUME_STATE_STOPPED}
	top := &v1.PlexTree{Columns: 2, StripeUnit: 64 << 10}
	for i, disk := range []string{"c", "d"} {
		part := fmt.Sprint("db-", i+1)
		g.Disks = append(g.Disks, &v1.DiskInfo{Name: disk, Group: "data", Path: "n2:/dev/sd" + disk, Id: "0" + disk,
			State: v1.DiskState_DISK_STATE_ONLINE})
		g.Maps = append(g.Maps,
			&v1.DiskMap{Disk: disk, Uses: []*v1.DiskUse{{Offset: 32 << 20, Length: gib, Volume: part, Kind: "data"}}})
		db.Plexes = append(db.Plexes, &v1.PlexInfo{Volume: part, State: "active", Disks: []string{disk}})
		top.Pieces = append(top.Pieces, &v1.PlexPiece{Column: uint32(i), Length: gib,
			Volume: &v1.VolumeTree{Name: part, Size: gib, Plexes: []*v1.PlexTree{plex(0, disk, 32<<20, gib)}}})
	}
	g.Volumes = append(g.Volumes, db)
	g.Trees = []*v1.VolumeTree{{Name: "db", Size: 2 * gib, Plexes: []*v1.PlexTree{top}},
		{Name: "web", Size: 4 * gib, Rules: &v1.VolumeRules{Layout: "mirror", Mirrors: 2, Columns: 1},
			Plexes: []*v1.PlexTree{plex(0, "left", 0, 4*gib), plex(1, "right", 0, 4*gib)}}}
	return g
}

func vxAnswers(tool string) map[string]proto.Message {
	if slices.Contains(strings.Fields("vradmin vrstat vxibc vxrlink vxrvg"), tool) {
		answers := clitest.ReplicaAnswers(clitest.SomeReplica())
		answers["DiskGroupService/Show"] = vxGroup()
		return answers
	}
	g := vxGroup()
	web, copying := g.Volumes[0], proto.CloneOf(g.Volumes[0])
	copying.Plexes[1].State = "temp" // and stale when it is shown next: the copy fails
	var tasks []*v1.TaskInfo
	if tool == "vxrelayout" || tool == "vxtask" {
		web.Relayout = &v1.RelayoutInfo{To: &v1.VolumeRules{Columns: 3, StripeUnit: 64 << 10}, Moved: 1 << 30}
		tasks = []*v1.TaskInfo{
			{Id: "copy:data/web:1", Kind: "copy", Volume: "data/web", Plex: 1, Done: 1 << 28, Total: 4 << 30},
			{Id: "relayout:data/web", Kind: "relayout", Volume: "data/web", Total: 4 << 30, Paused: true}}
	}
	foreign := &v1.DiskInfo{Name: "old01", Group: "old", Path: "/dev/sde", State: v1.DiskState_DISK_STATE_FOREIGN}
	return map[string]proto.Message{
		"DiskGroupService/Show": g, "DiskGroupService/List": &v1.ListDiskGroupsResponse{
			Groups: []*v1.DiskGroupInfo{g.Group}},
		"DiskService/List":   &v1.ListDisksResponse{Disks: append(slices.Clone(g.Disks), foreign)},
		"VolumeService/Show": &v1.ShowVolumeResponse{Volume: web},
		"VolumeService/List": &v1.ListVolumesResponse{Volumes: g.Volumes},
		"TaskService/List":   &v1.ListTasksResponse{Tasks: tasks},
		"SnapshotService/List": &v1.ListSnapshotsResponse{Snapshots: []*v1.SnapshotInfo{
			{Group: "data", Name: "snap", Source: "web", Kind: "full", State: "ready",
				Taken: &timestamppb.Timestamp{Seconds: 1_700_000_000}},
			{Group: "data", Name: "old", Source: "web", Kind: "space-optimised", State: "broken",
				Taken: &timestamppb.Timestamp{Seconds: 1_600_000_000}}}},
		"AddMirror": &v1.AddMirrorResponse{Volume: copying}, "Largest": &v1.LargestVolumeResponse{Size: 6 << 30},
		"DiskGroupService/Set": &v1.SetDiskGroupResponse{Group: &v1.DiskGroupInfo{Level: 2}},
		"SetPlex":              &v1.SetPlexResponse{Volume: web},
		"Transfer":             &v1.TransferResponse{Disks: []string{"c", "d"}, Volumes: []string{"db"}},
		"State": &iodpb.StateResponse{Disks: []*iodpb.DiskState{
			{Id: []byte{12}, Counters: &iodpb.Counters{Writes: 5, WriteBytes: 20480, WriteTime: 6000}}}},
	}
}

// TestVeritasCommands runs the lines that begin with $ in each tool's golden file. It shows only the calls that
// change something, so a refusal shows none.
func TestVeritasCommands(t *testing.T) {
	looks := regexp.MustCompile(`(?m)^→ \w+\.(Show|List|State|Watch).*\n`)
	for _, tool := range vxvm.Tools() {
		dir, d := t.TempDir(), &clitest.Daemon{Answers: vxAnswers(tool.Name)}
		d.Listen(t, filepath.Join(dir, "vold.sock"))
		d.Listen(t, filepath.Join(dir, "iod.sock"))
		script, err := os.ReadFile("testdata/vx/" + tool.Name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for line := range strings.Lines(string(script)) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				printed := holdfast.Run(t, append([]string{"--api", dir + "/api.sock"}, strings.Fields(command)...)...)
				fmt.Fprintf(&b, "%s%s%s\n", line, looks.ReplaceAllString(d.Asked(), ""), printed)
			}
		}
		clitest.Golden(t, "vx/"+tool.Name, b.String())
	}
}

func TestVeritasFormsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/veritas.md")
	if err != nil {
		t.Fatal(err)
	}
	short := strings.NewReplacer(vxvm.VxLayout, " LAYOUT STORAGE", vxvm.VxStorage, " STORAGE", vxvm.VrAttributes,
		" SETTINGS")
	for _, tool := range vxvm.Tools() {
		for _, f := range tool.Forms {
			if form := "`" + tool.Name + " " + short.Replace(f.Synopsis) + "`"; !strings.Contains(string(page), form) {
				t.Errorf("the page lacks %s", form)
			}
		}
	}
}
