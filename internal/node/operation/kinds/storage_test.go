package kinds

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

var storageScenarios = []scenario{
	{"fs create", &v1.CreateFSRequest{Volume: "data/new", Size: 1 << 30, MountPoint: "/new"},
		storageFor(func(s *storage) bool { return s.isComplete("data/new") && s.mounts("data/new") == 2 })},
	{"fs adopt", &v1.CreateFSRequest{Volume: "data/plain", Adopt: true, MountPoint: "/new"},
		storageFor(func(s *storage) bool { return s.mounts("data/plain") == 2 })},
	{"fs grow", &v1.GrowFSRequest{Fs: "/home", Size: 10, Relative: true},
		storageFor(func(s *storage) bool { return s.volumes["data/home"].Size == 110 && s.filled == 110 })},
	{"fs mount", &v1.MountFSRequest{Fs: "/idle", Options: new("ro")},
		storageFor(func(s *storage) bool { return s.mounts("data/idle") == 2 })},
	{"fs unmount", &v1.UnmountFSRequest{Fs: "/home"},
		storageFor(func(s *storage) bool { return s.mounts("data/home") == 0 })},
	{"fs delete", &v1.DeleteFSRequest{Fs: "/idle"},
		storageFor(func(s *storage) bool { return s.groups["fs-data-idle"] == nil && s.volumes["data/idle"] == nil })},
	{"fs delete, but keep", &v1.DeleteFSRequest{Fs: "/idle", KeepVolume: true},
		storageFor(func(s *storage) bool { return s.groups["fs-data-idle"] == nil && s.isComplete("data/idle") })},
	{"checkpoint mount", &v1.MountCheckpointRequest{Fs: "/home", Checkpoint: "b", MountPoint: "/b"},
		storageFor(func(s *storage) bool { return s.mounts("data/home.b") == 2 })},
	{"checkpoint unmount", &v1.UnmountCheckpointRequest{Fs: "/home", Checkpoint: "a"},
		storageFor(func(s *storage) bool { return s.groups["fs-data-home.a"] == nil })},
	{"guest create", &v1.CreateGuestRequest{
		Template: "data/plain", Guest: &v1.NewGuest{Name: "web", Start: true, Settings: []string{"Firmware=uefi"}},
	}, storageFor(func(s *storage) bool {
		isOwn := s.volumes["data/web"] != nil && s.snapshots["web"] == nil
		return isOwn && s.groups["web"] != nil && s.isComplete("data/web-seed") && s.isComplete("data/web.nvram")
	})},
}

var errMissing = operation.Refuse(errcode.NotFound, "", "missing")

// storage is a cluster of n1 and n2 with the shared disk group data.
type storage struct {
	t         *testing.T
	goal      func(*storage) bool
	volumes   map[string]*v1.VolumeInfo
	snapshots map[string]*v1.SnapshotInfo
	groups    map[string]*v1.Group
	// online has GROUP@NODE, and written the volumes that have got a content.
	online, written map[string]bool
	filled          int64
}

func storageFor(goal func(*storage) bool) func(*testing.T) model {
	return func(t *testing.T) model {
		s := &storage{
			t: t, goal: goal, volumes: map[string]*v1.VolumeInfo{}, snapshots: map[string]*v1.SnapshotInfo{},
			groups: map[string]*v1.Group{}, online: map[string]bool{}, written: map[string]bool{},
		}
		for _, name := range []string{"home", "idle", "plain", "home.a", "home.b"} {
			_ = s.create(name, nil)
		}
		for _, name := range []string{"home.a", "home.b"} {
			s.snapshots[name] = &v1.SnapshotInfo{Group: "data", Name: name, Source: "home", ReadOnly: true}
		}
		for _, name := range []string{"home", "idle", "home.a"} {
			group := "fs-data-" + name
			at := map[string]string{"MountPoint": "/" + name, "BlockDevice": clusterfs.DeviceDir + "data/" + name}
			s.groups[group] = &v1.Group{Name: group, SystemList: []string{"n1", "n2"},
				Resources: []*v1.Resource{{Name: group, Type: clusterfs.MountType, Attributes: at}}}
			s.online[group+"@n1"], s.online[group+"@n2"] = name != "idle", name != "idle"
		}
		return s
	}
}

func (s *storage) reached() bool  { return s.goal(s) }
func (s *storage) endanger() bool { return false }

func (s *storage) isComplete(name string) bool {
	return s.volumes[name] != nil && s.written[name] && s.volumes[name].Tags[volumeops.FormattingTag] == ""
}

func (s *storage) create(name string, tags map[string]string) error {
	if s.volumes["data/"+name] != nil {
		return errRefused
	}
	s.volumes["data/"+name] = &v1.VolumeInfo{Group: "data", Name: name, Id: name, Size: 100, Tags: tags}
	return nil
}

func (s *storage) mounts(volume string) int {
	fs, _ := fsconfig.Find(s.fileSystems(), volume)
	return len(fsconfig.Nodes(fs, (*v1.ClusterFSMount).GetMounted))
}

func (s *storage) fileSystems() (all []*v1.ClusterFS) {
	for _, g := range s.groups {
		r := g.Resources[0]
		volume, isMount := clusterfs.VolumeOf(r.Attributes["BlockDevice"])
		if !isMount {
			continue
		}
		fs := &v1.ClusterFS{Volume: volume}
		for _, node := range g.SystemList {
			m := &v1.ClusterFSMount{Node: node, Group: g.Name, Resource: r.Name, MountPoint: r.Attributes["MountPoint"]}
			if s.online[g.Name+"@"+node] {
				m.Mounted, m.Session = true, 1
			}
			fs.Mounts = append(fs.Mounts, m)
		}
		all = append(all, fs)
	}
	return all
}

func (s *storage) overwrite(volume string, dry bool) {
	if dry {
		return
	}
	if s.volumes[volume].GetTags()[volumeops.FormattingTag] == "" || s.mounts(volume) > 0 {
		s.t.Fatalf("%s is overwritten, and may have data", volume)
	}
	s.written[volume] = true
}

func (s *storage) apply(q *v1.ApplyRequest) {
	if q.DryRun {
		return
	}
	if q.Prune {
		clear(s.groups)
	}
	for _, g := range q.Documents.Groups {
		s.groups[g.Name] = proto.CloneOf(g)
	}
	for at, online := range s.online {
		if group, _, _ := strings.Cut(at, "@"); online && s.groups[group] == nil {
			s.t.Fatalf("%s is removed while it is online", at)
		}
	}
}

// emptyAnswer has the type that a request wants.
func emptyAnswer(request proto.Message) (proto.Message, error) {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(apiclient.MethodOf(request).Output().FullName())
	if err != nil {
		return nil, err
	}
	return kind.New().Interface(), nil
}

func (s *storage) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	if to.Volumes {
		return s.vold(request)
	}
	done := &v1.Operation{State: v1.OperationState_OPERATION_STATE_DONE}
	switch q := request.(type) {
	case *v1.ListClusterFSRequest:
		return &v1.ListClusterFSResponse{FileSystems: s.fileSystems()}, nil
	case *v1.ExportRequest:
		return &v1.ExportResponse{Configuration: &v1.Configuration{
			Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}, Groups: slices.Collect(maps.Values(s.groups)),
		}}, nil
	case *v1.ApplyRequest:
		s.apply(q)
	case *v1.OnlineGroupRequest:
		s.online[q.Group+"@"+q.Node] = true
		return &v1.OnlineGroupResponse{Operation: done}, nil
	case *v1.OfflineGroupRequest:
		s.online[q.Group+"@"+q.Node] = false
		return &v1.OfflineGroupResponse{Operation: done}, nil
	case *v1.FormatFSRequest:
		s.overwrite(q.Volume, q.DryRun)
	case *v1.WriteSeedRequest:
		s.overwrite(q.Volume, q.DryRun)
	case *v1.MakePlainFSRequest:
		s.written[q.Volume] = true
	case *v1.CreateGuestStateRequest:
		_ = s.create(path.Base(q.Disk)+".nvram", nil) // it completes one that exists
		s.written[q.Disk+".nvram"] = true
	case *v1.FillVolumeRequest:
		if !q.DryRun {
			s.filled = s.volumes[q.Fs].Size
		}
		return &v1.ContentResponse{Size: s.filled}, nil
	}
	return emptyAnswer(request)
}

func (s *storage) vold(request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ShowVolumeClusterRequest:
		g := &v1.SharedGroup{Name: "data", Master: "n1"}
		for _, v := range s.volumes {
			g.Volumes = append(g.Volumes, &v1.SharedVolume{Name: v.Name})
		}
		return &v1.ShowVolumeClusterResponse{Node: "n1", Groups: []*v1.SharedGroup{g}}, nil
	case *v1.ShowDiskGroupRequest:
		all := slices.Collect(maps.Values(s.volumes))
		return &v1.ShowDiskGroupResponse{Group: &v1.DiskGroupInfo{Shared: true}, Volumes: all}, nil
	case *v1.ShowVolumeRequest:
		if s.volumes[q.Volume] == nil {
			return nil, errMissing
		}
		return &v1.ShowVolumeResponse{Volume: s.volumes[q.Volume]}, nil
	case *v1.CreateVolumeRequest:
		return &v1.CreateVolumeResponse{}, s.create(q.Name, q.Tags)
	case *v1.SetVolumeRequest:
		s.volumes[q.Volume].Tags = q.Tags
	case *v1.ResizeVolumeRequest:
		s.volumes[q.Volume].Size = q.Size
	case *v1.RehearseCommandRequest:
		if deletion := new(v1.DeleteVolumeRequest); q.Command.UnmarshalTo(deletion) == nil &&
			s.volumes[deletion.Volume] == nil {
			return nil, errMissing
		}
	case *v1.DeleteVolumeRequest:
		delete(s.volumes, q.Volume)
		delete(s.written, q.Volume)
	case *v1.ListSnapshotsRequest:
		return &v1.ListSnapshotsResponse{Snapshots: slices.Collect(maps.Values(s.snapshots))}, nil
	case *v1.CreateSnapshotsRequest:
		name := q.Names["plain"]
		s.snapshots[name] = &v1.SnapshotInfo{Group: "data", Name: name, Source: "plain"}
		return &v1.CreateSnapshotsResponse{}, s.create(name, nil)
	case *v1.DissociateSnapshotsRequest:
		delete(s.snapshots, q.Snapshots[0])
	}
	return emptyAnswer(request)
}

// While the daemon is dead, somebody makes a volume of the name that a run is about to format or delete.
func TestAStrangersVolumeIsKept(t *testing.T) {
	for _, c := range []struct{ scenario, step, volume string }{
		{"fs create", "format ", "new"}, {"fs delete", "delete ", "idle"}, {"guest create", "volumes ", "web-seed"},
	} {
		one := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == c.scenario })]
		tried := 0
		for point := range simulate(t, one, nil) {
			s, request := newSimulation(t, one)
			s.faults = map[int]fault{point + 1: daemonDies}
			if _ = s.command(request); s.runningSteps() != c.step {
				continue
			}
			tried++
			volumes := s.model.(*storage).volumes
			volumes["data/"+c.volume] = &v1.VolumeInfo{Group: "data", Name: c.volume, Id: "another"}
			s.resume()
			if volumes["data/"+c.volume].GetId() != "another" {
				t.Fatalf("%s, point %d: the volume is gone", c.scenario, point+1)
			}
		}
		if tried == 0 {
			t.Errorf("%s never dies in its step %s", c.scenario, c.step)
		}
	}
}
