package volumecmd_test

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// TestVolumeCommands: what each command asks for, and what it prints.
func TestVolumeCommands(t *testing.T) {
	show := clitest.SomeGroup()
	web := show.Volumes[0]
	task := &v1.TaskInfo{Id: "copy:data/web:1", Kind: "copy", Volume: "data/web", Plex: 1, Done: 1 << 30, Total: 4 << 30, Rate: 100 << 20, Left: durationpb.New(30e9), Paused: true}
	disk := []byte("0123456789abcdef")
	extent := &tablepb.Target{Length: 4 << 30, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: disk, Offset: 64 << 20}}}
	vold := &clitest.Daemon{Answers: map[string]proto.Message{
		"Show": show, "Import": &v1.ImportDiskGroupResponse{Group: show.Group}, "AddDisk": &v1.AddDiskResponse{Disks: show.Disks[:1]},
		"ReplaceDisk": &v1.ReplaceDiskResponse{Disk: show.Disks[0], Lost: []string{"scratch"}, Former: "left-old1"},
		"SetDisk":     &v1.SetDiskResponse{Disk: show.Disks[0]}, "Init": &v1.InitDiskResponse{Disks: show.Disks[:1]},
		"Identify": &v1.IdentifyDiskResponse{Disk: &v1.DiskInfo{Id: "77"}},
		"History": &v1.DiskGroupHistoryResponse{Changes: []*v1.DiskGroupChange{
			{Generation: 1, Time: &timestamppb.Timestamp{Seconds: 1_700_000_000}, Actor: "alice", Action: "dg create data"}, {Generation: 2, Time: &timestamppb.Timestamp{Seconds: 1_700_000_060}, Actor: "vold", Action: "disks are missing", Saved: true}}},
		"Create": &v1.CreateVolumeResponse{Volume: web}, "Resize": &v1.ResizeVolumeResponse{Volume: web}, "AddMirror": &v1.AddMirrorResponse{Volume: web}, "RemoveMirror": &v1.RemoveMirrorResponse{Volume: web},
		"SetPlex": &v1.SetPlexResponse{Volume: web}, "Attach": &v1.AttachVolumeResponse{Device: "/dev/holdfast/data/web", Kind: "fuse+loop"}, "Largest": &v1.LargestVolumeResponse{Size: 6 << 30},
		"Export": &v1.ExportVolumeResponse{Export: &v1.ExportInfo{Kind: "nbd+tls", Address: "10.0.0.1:10809"}}, "ListSets": &v1.ListVolumeSetsResponse{Sets: []*v1.VolumeSetInfo{{Group: "data", Name: "shop", Volumes: []string{"web", "db"}}}},
		"ChangeSet": &v1.ChangeVolumeSetResponse{Set: &v1.VolumeSetInfo{Group: "data", Name: "shop", Volumes: []string{"web"}}}, "RunSet": &v1.RunVolumeSetResponse{Volumes: show.Volumes},
		"Watch": &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{task}},
		"ShowCluster": &v1.ShowVolumeClusterResponse{Cluster: "99", Epoch: 7, Node: "n2", Nodes: []string{"n1", "n2", "n3"}, Groups: []*v1.SharedGroup{
			{Name: "data", Id: "0123", Master: "n1", Volumes: []*v1.SharedVolume{{Name: "web", Size: 4 << 30}}}, {Name: "idle", Id: "4567"}}},
	}}
	iod := &clitest.Daemon{Answers: map[string]proto.Message{
		"State": &iodpb.StateResponse{
			Loops: []*iodpb.LoopState{{Busy: 1_500_000, Volumes: [][]byte{{10}}}, {Busy: 2000}},
			Disks: []*iodpb.DiskState{{Id: disk, Path: "/dev/sdb",
				Counters: &iodpb.Counters{Writes: 5, WriteBytes: 20480, WriteTime: 5000}}},
			Volumes: []*iodpb.VolumeState{{Counters: &iodpb.Counters{Reads: 2, ReadBytes: 8192, ReadTime: 300, InFlight: 1}, Table: &tablepb.Table{Volume: []byte{10}, Name: "data/web", BlockSize: 512, Generation: 17,
				Root: &tablepb.Target{Length: 4 << 30, Kind: &tablepb.Target_Mirror{Mirror: &tablepb.Mirror{Region: 1 << 20, Plexes: []*tablepb.Plex{{State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extent}}}}}}}}},
		"Trace": &iodpb.TraceResponse{Records: []*iodpb.TraceRecord{{At: 1_500_000_000, Volume: []byte{10}, Op: "write", Offset: 4096, Length: 512, Took: 120_000, Error: "no space"}}},
	}}
	dir, err := os.MkdirTemp("", "hf")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	vold.Listen(t, filepath.Join(dir, "vold.sock"))
	iod.Listen(t, filepath.Join(dir, "iod.sock"))

	for name, commands := range map[string][]string{
		"disk": {"disk list", "disk init /dev/sdb --force", "disk init /srv/a.img --create 10G", "disk clear /dev/sdb", "disk identify /dev/sdb", "disk init /srv/a.img --create ten"},
		"dg": {"dg list", "dg show data", "dg draw data", "dg create data --init left=/dev/sdb /dev/sdc", "dg import data --clear-lock --adopt --as other --temporary", "dg import data --restore 12 --no-start", "dg import data /srv/a nbd://n9/b",
			"dg deport data --force", "dg destroy data", "dg rename data other", "dg set data --autoimport=false",
			"dg history data", "dg add-disk data /dev/sdd --domain host=n2", "dg remove-disk data left --keep-name",
			"dg remove-disk data left --evacuate",
			"dg replace-disk data left /dev/sdd --init",
			"dg set-disk data left --spare --mended --name l --domain host=n2,rack=7",
			"dg set-disk data left --take-back"},
		"volume": {"volume list data", "volume create data/web --size 4G --mirrors 2 --apart host --tag app=web", "volume create web --size 4G", "volume create data/web", "volume delete web --force", "volume start web --force",
			"volume stop web", "volume resize web 8G", "volume set web --name shop --read-only=false --copy-rate 10M --tag app=", "volume set web --iops 500 --bandwidth 20M --burst 2s", "volume attach web --read-only", "volume detach web", "volume scrub web", "volume largest data --mirrors 2",
			"volume set web --priority high",
			"volume export web 10.0.0.1:10809 --cert /a.pem --key /a.key --client-ca /c.pem", "volume export web 10.0.0.1:10809", "volume unexport web 10.0.0.1:10809",
			"volset list", "volset add data/shop web data/db", "volset remove data/shop db", "volset start data/shop", "volset stop data/shop --force"},
		"plex": {"plex add web --disk !left", "plex remove web 1", "plex attach web 1", "plex detach web 1", "plex detach web first"},
		"task": {"task list web", "task watch", "task pause copy:data/web:1", "task resume copy:data/web:1", "task rate copy:data/web:1 --bytes 10M", "task abort copy:data/web:1"},
		"cluster": {"volume cluster show", "dg master data --to n2", "volume attach data/web --here --shared", "vxdctl -c mode", "vxdctl enable", "vxclustadm nidmap", "vxclustadm -v nodestate", "vxclustadm setmaster n2", "vxclustadm abortnode",
			"vxdg -s list", "vxdg list", "vxdg -s import data", "vxdg deport data", "vxdg -s init data /dev/sdb"},
		"iod": {"iod table", "iod table other", "iod stats", "iod loops", "iod trace --most 3"},
	} {
		var b strings.Builder
		for _, c := range commands {
			// One name, several services.
			vold.Answers["List"], vold.Answers["Set"] = &v1.ListDisksResponse{Disks: show.Disks},
				&v1.SetDiskGroupResponse{Group: show.Group}
			switch name {
			case "dg", "cluster":
				vold.Answers["List"] = &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{show.Group,
					{Name: "old", ImportedBy: "n2", Disks: 1}}}
			case "volume":
				vold.Answers["List"], vold.Answers["Set"] = &v1.ListVolumesResponse{Volumes: show.Volumes},
					&v1.SetVolumeResponse{Volume: web}
			case "task":
				vold.Answers["List"], vold.Answers["Set"] = &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{task}}, nil
			}
			printed := holdfast.Run(t, append([]string{"--api", filepath.Join(dir, "api.sock")},
				strings.Fields(c)...)...)
			fmt.Fprintf(&b, "$ holdfast %s\n%s%s%s\n", c, vold.Asked(), iod.Asked(), printed)
		}
		clitest.Golden(t, name, b.String())
	}

	elsewhere := filepath.Join(t.TempDir(), "api.sock")
	printed := holdfast.Run(t, "--api", elsewhere, "iod", "stats", "--run-dir", dir)
	if !strings.Contains(printed, "data/web") {
		t.Errorf("--run-dir does not lead to iod: %s", printed)
	}
}

// TestDrawing of a group as a picture: well formed, and each use has its place.
func TestDrawing(t *testing.T) {
	m := clitest.SomeGroup()
	m.Group.Name = `<data> & "co"`
	svg := string(volumecmd.DrawSVG(m))
	d := xml.NewDecoder(strings.NewReader(svg))
	rects := 0
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("%v in\n%s", err, svg)
		}
		if e, ok := token.(xml.StartElement); ok && e.Name.Local == "rect" {
			rects++
		}
	}
	if rects != 1+3+2 { // the ground, and each use of both disks
		t.Errorf("%d rectangles", rects)
	}
	for _, want := range []string{"web.1 data, 4 GiB from byte 0 on", "free, 6 GiB", "&lt;data&gt;"} {
		if !strings.Contains(svg, want) {
			t.Errorf("no %q in\n%s", want, svg)
		}
	}
}
