package cli

import (
	"encoding/binary"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// daemon answers each procedure with what stands for it, or with nothing, and notes what it was asked.
type daemon struct {
	answers map[string]proto.Message
	mu      sync.Mutex
	asked   strings.Builder
}

func (d *daemon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	service, method, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		http.NotFound(w, r)
		return
	}
	m := found.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(method))
	body, err := io.ReadAll(r.Body)
	stream := m.IsStreamingServer()
	if stream && len(body) >= 5 {
		body = body[5:]
	}
	in, _ := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	q := in.New().Interface()
	if err = errors.Join(err, proto.Unmarshal(body, q)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	// Sorted, and without the spaces that protojson adds at random.
	var fields any
	text, _ := protojson.Marshal(q)
	_ = json.Unmarshal(text, &fields)
	text, _ = json.Marshal(fields)
	d.mu.Lock()
	fmt.Fprintf(&d.asked, "→ %s.%s %s\n", service[strings.LastIndexByte(service, '.')+1:], method, text)
	d.mu.Unlock()
	answer, ok := d.answers[strings.TrimPrefix(r.URL.Path, "/holdfast.v1.")]
	if !ok {
		answer = d.answers[method]
	}
	out, err := proto.Marshal(answer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if !stream {
		w.Header().Set("Content-Type", "application/proto")
		_, _ = w.Write(out)
		return
	}
	w.Header().Set("Content-Type", "application/connect+proto")
	for flags, message := range [][]byte{0: out, 2: []byte("{}")} { // the last one ends the stream
		if message != nil {
			_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{byte(flags)}, uint32(len(message))), message...))
		}
	}
}

func (d *daemon) listen(t *testing.T, path string) {
	t.Helper()
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: d}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
}

func someGroup() *v1.ShowDiskGroupResponse {
	const gib = 1 << 30
	web := &v1.VolumeInfo{Group: "data", Name: "web", Id: "0a", Size: 4 * gib, Layout: "mirror", State: v1.VolumeState_VOLUME_STATE_DEGRADED, Checksums: true, Healed: 1, ReadPolicy: "select",
		Conditions: []string{"plex 1 of web is out of service: disk right is missing; it returns by itself when its disk does"}, Tags: map[string]string{"owner": "ops", "app": "web"}, Limits: &v1.VolumeLimits{Iops: 500, Bandwidth: 20 << 20},
		Plexes:  []*v1.PlexInfo{{Volume: "web", State: "active", Disks: []string{"left"}}, {Volume: "web", Number: 1, State: "stale", Reason: "disk right is missing", Disks: []string{"right"}, Missing: 3 << 20}},
		Exports: []*v1.ExportInfo{{Kind: "nbd", Address: "/run/holdfast/nbd/data/web", Clients: 1}, {Kind: "fuse+loop", Address: "/dev/holdfast/data/web"}}}
	return &v1.ShowDiskGroupResponse{
		Group: &v1.DiskGroupInfo{Name: "data", Id: "0123456789abcdef0123456789abcdef", Imported: true, Disks: 2, DisksMissing: 1, Volumes: 1, Size: 20 * gib, Free: 12 * gib, Generation: 17, Conditions: []string{"disk right is missing"}},
		Disks: []*v1.DiskInfo{
			{Name: "left", Group: "data", Path: "/dev/sdb", Size: 10 * gib, Free: 6 * gib, State: v1.DiskState_DISK_STATE_ONLINE, Domains: []string{"host=n1"}, Failing: true},
			{Name: "right", Group: "data", Size: 10 * gib, State: v1.DiskState_DISK_STATE_MISSING, Fault: "was /dev/sdc"}},
		Volumes: []*v1.VolumeInfo{web},
		Maps: []*v1.DiskMap{
			{Disk: "left", Uses: []*v1.DiskUse{{Length: 4 * gib, Volume: "web", Kind: "data"}, {Offset: 4 * gib, Length: 4 << 20, Volume: "web", Kind: "checksums"}, {Offset: 4*gib + 4<<20, Length: 6*gib - 4<<20}}},
			{Disk: "right", Uses: []*v1.DiskUse{{Length: 4 * gib, Volume: "web", Plex: 1, Kind: "data"}, {Offset: 4 * gib, Length: 6 * gib}}}},
	}
}

// TestVolumeCommands: what each command asks for, and what it prints.
func TestVolumeCommands(t *testing.T) {
	show := someGroup()
	web := show.Volumes[0]
	task := &v1.TaskInfo{Id: "copy:data/web:1", Kind: "copy", Volume: "data/web", Plex: 1, Done: 1 << 30, Total: 4 << 30, Rate: 100 << 20, Left: durationpb.New(30e9), Paused: true}
	disk := []byte("0123456789abcdef")
	extent := &tablepb.Target{Length: 4 << 30, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: disk, Offset: 64 << 20}}}
	vold := &daemon{answers: map[string]proto.Message{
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
	iod := &daemon{answers: map[string]proto.Message{
		"State": &iodpb.StateResponse{Disks: []*iodpb.DiskState{{Id: disk, Path: "/dev/sdb", Counters: &iodpb.Counters{Writes: 5, WriteBytes: 20480, WriteTime: 5000}}},
			Volumes: []*iodpb.VolumeState{{Counters: &iodpb.Counters{Reads: 2, ReadBytes: 8192, ReadTime: 300, InFlight: 1}, Table: &tablepb.Table{Volume: []byte{10}, Name: "data/web", BlockSize: 512, Generation: 17,
				Root: &tablepb.Target{Length: 4 << 30, Kind: &tablepb.Target_Mirror{Mirror: &tablepb.Mirror{Region: 1 << 20, Plexes: []*tablepb.Plex{{State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extent}}}}}}}}},
		"Trace": &iodpb.TraceResponse{Records: []*iodpb.TraceRecord{{At: 1_500_000_000, Volume: []byte{10}, Op: "write", Offset: 4096, Length: 512, Took: 120_000, Error: "no space"}}},
	}}
	dir, err := os.MkdirTemp("", "hf")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	vold.listen(t, filepath.Join(dir, "vold.sock"))
	iod.listen(t, filepath.Join(dir, "iod.sock"))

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
			"volume export web 10.0.0.1:10809 --cert /a.pem --key /a.key --client-ca /c.pem", "volume export web 10.0.0.1:10809", "volume unexport web 10.0.0.1:10809",
			"volset list", "volset add data/shop web data/db", "volset remove data/shop db", "volset start data/shop", "volset stop data/shop --force"},
		"plex": {"plex add web --disk !left", "plex remove web 1", "plex attach web 1", "plex detach web 1", "plex detach web first"},
		"task": {"task list web", "task watch", "task pause copy:data/web:1", "task resume copy:data/web:1", "task rate copy:data/web:1 --bytes 10M", "task abort copy:data/web:1"},
		"cluster": {"volume cluster show", "dg master data --to n2", "volume attach data/web --here --shared", "vxdctl -c mode", "vxdctl enable", "vxclustadm nidmap", "vxclustadm -v nodestate", "vxclustadm setmaster n2", "vxclustadm abortnode",
			"vxdg -s list", "vxdg list", "vxdg -s import data", "vxdg deport data", "vxdg -s init data /dev/sdb"},
		"iod": {"iod table", "iod table other", "iod stats", "iod trace --most 3"},
	} {
		var b strings.Builder
		for _, c := range commands {
			// One name, several services.
			vold.answers["List"], vold.answers["Set"] = &v1.ListDisksResponse{Disks: show.Disks}, &v1.SetDiskGroupResponse{Group: show.Group}
			switch name {
			case "dg", "cluster":
				vold.answers["List"] = &v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{show.Group, {Name: "old", ImportedBy: "n2", Disks: 1}}}
			case "volume":
				vold.answers["List"], vold.answers["Set"] = &v1.ListVolumesResponse{Volumes: show.Volumes}, &v1.SetVolumeResponse{Volume: web}
			case "task":
				vold.answers["List"], vold.answers["Set"] = &v1.ListTasksResponse{Tasks: []*v1.TaskInfo{task}}, nil
			}
			vold.asked.Reset()
			iod.asked.Reset()
			printed := runWith(t, []*cobra.Command{{Use: "iod"}}, append([]string{"--api", filepath.Join(dir, "api.sock")}, strings.Fields(c)...)...)
			fmt.Fprintf(&b, "$ holdfast %s\n%s%s%s\n", c, vold.asked.String(), iod.asked.String(), printed)
		}
		golden(t, "volumes/"+name, b.String())
	}
}

// TestDrawing of a group as a picture: well formed, and each use has its place.
func TestDrawing(t *testing.T) {
	m := someGroup()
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
