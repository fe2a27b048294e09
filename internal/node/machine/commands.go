package machine

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A command is a line of words that clients of earlier releases send, and the request of RunService that it means.
type command struct {
	words, flags string
	request      func(*line) proto.Message
}

// commands never grow: new clients send the requests.
var commands = []command{
	{"dg create", "init shared", func(l *line) proto.Message {
		return &v1.CreateDiskGroupRequest{Name: l.next(), Disks: l.rest(), Init: l.has("init"), Shared: l.has("shared")}
	}},
	{"dg add-disk", "init", func(l *line) proto.Message {
		return &v1.AddDiskRequest{Group: l.next(), Disks: l.rest(), Init: l.has("init")}
	}},
	{"dg replace-disk", "init", func(l *line) proto.Message {
		return &v1.ReplaceDiskRequest{Group: l.next(), Disk: l.next(), Path: l.next(), Init: l.has("init")}
	}},
	{"disk evacuate", "remove", func(l *line) proto.Message {
		group, disks := l.inGroup(l.rest()...)
		return &v1.EvacuateRequest{Group: group, From: disks, Remove: l.has("remove")}
	}},
	{"volume create", "size mirrors", createVolume},
	{"volume resize", "fs", resizeVolume},
	{"volume scrub", "", func(l *line) proto.Message { return &v1.ScrubVolumeRequest{Volume: l.next()} }},
	{"plex add", "", func(l *line) proto.Message { return &v1.AddMirrorRequest{Volume: l.next()} }},
	{"snapshot create", "name read-only", func(l *line) proto.Message {
		return createSnapshots(l, l.has("read-only"), l.rest()...)
	}},
	{"snapshot restore", "output", func(l *line) proto.Message {
		group, names := l.inGroup(l.rest()...)
		return &v1.RestoreSnapshotsRequest{Group: group, Snapshots: names}
	}},
	{"snapshot delete", "", func(l *line) proto.Message {
		group, names := l.inGroup(l.rest()...)
		return &v1.DeleteSnapshotsRequest{Group: group, Snapshots: names}
	}},
	{"fs create", "size mirrors mount", func(l *line) proto.Message {
		return &v1.CreateFSRequest{
			Volume: l.next(), Size: l.size(l.text("size")), Mirrors: l.count("mirrors"), MountPoint: l.text("mount"),
		}
	}},
	{"fs grow", "", func(l *line) proto.Message {
		name := l.next()
		size, relative := strings.CutPrefix(l.next(), "+")
		return &v1.GrowFSRequest{Fs: name, Size: l.size(size), Relative: relative}
	}},
	{"fs mount", "", func(l *line) proto.Message { return &v1.MountFSRequest{Fs: l.next()} }},
	{"fs unmount", "", func(l *line) proto.Message { return &v1.UnmountFSRequest{Fs: l.next()} }},
	{"fs checkpoint create", "name", createCheckpoint},
	{"task pause", "", func(l *line) proto.Message { return &v1.SetTaskRequest{Id: l.next(), Paused: new(true)} }},
	{"task resume", "", func(l *line) proto.Message { return &v1.SetTaskRequest{Id: l.next(), Paused: new(false)} }},
	{"task abort", "", func(l *line) proto.Message { return &v1.SetTaskRequest{Id: l.next(), Abort: true} }},
	{"replica create", "to synchronous", createReplica},
	{"replica pause", "", func(l *line) proto.Message {
		group, name := l.replica()
		return &v1.PauseReplicaRequest{Group: group, Replica: name}
	}},
	{"replica resume", "", func(l *line) proto.Message {
		group, name := l.replica()
		return &v1.ResumeReplicaRequest{Group: group, Replica: name}
	}},
	{"replica migrate", "to", func(l *line) proto.Message {
		group, name := l.replica()
		return &v1.MigrateReplicaRequest{Group: group, Replica: name, Site: l.text("to")}
	}},
	{"replica takeover", "", func(l *line) proto.Message {
		group, name := l.replica()
		return &v1.TakeoverReplicaRequest{Group: group, Replica: name}
	}},
	{"site takeover", "force", func(l *line) proto.Message { return &v1.SiteTakeover{Group: l.next()} }},
}

// translate a line of this command.
func (c command) translate(l *line) (*anypb.Any, error) {
	request := c.request(l)
	if len(l.operands) > 0 {
		l.wrong("%q is one argument too many", l.operands[0])
	}
	if l.err != nil {
		return nil, l.err
	}
	return anypb.New(request)
}

func createVolume(l *line) proto.Message {
	group, names := l.inGroup(l.next())
	q := &v1.CreateVolumeRequest{Group: group, Name: names[0], Rules: &v1.VolumeRules{Mirrors: l.count("mirrors")}}
	if size := l.text("size"); size != "max" {
		q.Size = l.size(size)
	}
	return q
}

func resizeVolume(l *line) proto.Message {
	volume := l.next()
	text, relative := strings.CutPrefix(l.next(), "+")
	size := l.size(text)
	if relative && l.err == nil {
		m := &v1.ShowVolumeResponse{}
		l.err = l.ask(operation.Target{Volumes: true}, &v1.ShowVolumeRequest{Volume: volume}, m)
		size += m.GetVolume().GetSize()
	}
	if l.has("fs") {
		return &v1.ResizeFileSystemRequest{Volume: volume, Size: size}
	}
	return &v1.ResizeVolumeRequest{Volume: volume, Size: size}
}

func createSnapshots(l *line, readOnly bool, volumes ...string) proto.Message {
	group, names := l.inGroup(volumes...)
	q := &v1.CreateSnapshotsRequest{
		Group: group, Label: l.text("name"), ReadOnly: readOnly, Sources: &v1.SnapshotSources{},
		Names: map[string]string{},
	}
	for _, operand := range names {
		source, name, named := strings.Cut(operand, "=")
		q.Sources.Volumes = append(q.Sources.Volumes, source)
		if named {
			q.Names[source] = name
		}
	}
	return q
}

// createCheckpoint takes the volume of a file system, or its mount point.
func createCheckpoint(l *line) proto.Message {
	name, all := l.next(), &v1.ListClusterFSResponse{}
	l.err = cmp.Or(l.err, l.ask(operation.Target{}, &v1.ListClusterFSRequest{}, all))
	isThere := func(m *v1.ClusterFSMount) bool { return m.GetMountPoint() == path.Clean(name) }
	found := slices.DeleteFunc(all.FileSystems, func(one *v1.ClusterFS) bool {
		return one.GetVolume() != name && !slices.ContainsFunc(one.GetMounts(), isThere)
	})
	if len(found) != 1 {
		l.err = cmp.Or(l.err, operation.Refuse(errcode.NotFound, "", "%q names no single cluster file system", name))
		return nil
	}
	return createSnapshots(l, true, found[0].GetVolume())
}

func createReplica(l *line) proto.Message {
	q, settings := &v1.CreateReplicaRequest{}, &v1.ReplicaSettings{}
	q.Group, q.Volumes = l.inGroup(l.rest()...)
	if mode := l.text("synchronous"); mode != "" {
		settings.Synchronous = &mode
	}
	for _, sites := range l.flags["to"] {
		for site := range strings.SplitSeq(sites, ",") {
			q.Secondaries = append(q.Secondaries, &v1.NewSecondary{Site: site, Settings: settings})
		}
	}
	if settings.Synchronous != nil && len(q.Secondaries) == 0 {
		l.wrong("--to is missing")
	}
	return q
}
