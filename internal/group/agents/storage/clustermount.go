package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/systemd"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// What CFSMount and GFS2Mount have in common: each is one node's mount of a file system that all nodes write.

// clusterMountType completes a type that has its own words, attributes and limits.
func clusterMountType(t *v1.ResourceType) *v1.ResourceType {
	point := &v1.Attribute{Name: "MountPoint", Kind: attr.Path, Required: true,
		Description: "Directory to mount it at. It is made if it does not exist, and must be empty."}
	killUsers := &v1.Attribute{Name: "KillUsers", Kind: attr.Boolean, Default: "true",
		Description: "Whether the agent ends processes that keep it from being unmounted. A clean always ends them."}
	termWait := &v1.Attribute{Name: "TermWait", Kind: attr.Duration, Default: "5s",
		Description: "Time between SIGTERM to those processes and SIGKILL."}
	t.Attributes = slices.Concat([]*v1.Attribute{point}, t.Attributes, []*v1.Attribute{killUsers, termWait})
	proto.Merge(t, &v1.ResourceType{
		Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true, SharedData: true,
		PrivateIf: []string{"BlockDevice=" + clusterfs.DeviceDir + "*"},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(2), OfflineMonitorInterval: attr.Seconds(10),
			OnlineTimeout: attr.Seconds(300), OfflineTimeout: attr.Seconds(300),
			MonitorTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
		},
	})
	return t
}

func checkClusterMountPoint(a map[string]string) []error {
	if p := a["MountPoint"]; p == "/" || filepath.Clean(p) != p {
		return []error{attr.FaultOf("MountPoint", "%q can't be mounted at; write the plain path of a directory", p)}
	}
	return nil
}

// clusterMount is the part of a resource that both types have.
type clusterMount struct {
	fileSystem
	// volume is GROUP/VOLUME; empty for a disk.
	volume string
}

func clusterMountOf(p host.Place, fstype string, a map[string]string) clusterMount {
	m := clusterMount{fileSystem: fileSystem{
		Place: p, point: a["MountPoint"], device: a["BlockDevice"], fstype: fstype, a: a, retries: 5,
	}}
	if volume, ok := clusterfs.VolumeOf(m.device); ok {
		m.volume = volume
	}
	return m
}

// mountEntries are what each type does in its own way.
type mountEntries interface {
	monitor(ctx context.Context, watch bool) agent.Result
	online(context.Context) error
	offline(ctx context.Context, kill bool, termWait time.Duration) error
	clean(context.Context) error
}

func (m clusterMount) run(ctx context.Context, c agent.Call, entries mountEntries) agent.Result {
	var err error
	switch c.Entry {
	case agent.Monitor:
		systemd.OrderMount(m.Host, m.point)
		return entries.monitor(ctx, c.Watch)
	case agent.Online:
		err = entries.online(ctx)
	case agent.Offline:
		err = entries.offline(ctx, m.a["KillUsers"] != "false", attr.ParseDuration(m.a["TermWait"]))
	case agent.Clean:
		err = entries.clean(ctx)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// CheckClusterMountPoint judges a directory of this machine as a mount would.
func CheckClusterMountPoint(point string) error {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return err
	}
	m := clusterMount{fileSystem: fileSystem{point: point}}
	return m.checkPoint(mountFinding{stack: at(all, point)})
}

// checkPoint refuses a mount that would hide something.
func (m clusterMount) checkPoint(f mountFinding) error {
	if len(f.stack) > 0 {
		return fmt.Errorf("%s is mounted at %s", f.stack[len(f.stack)-1].Source, m.point)
	}
	if err := refuseLinks(m.point); err != nil {
		return err
	}
	dir, err := os.Open(m.point)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer dir.Close()
	if names, err := dir.Readdirnames(1); len(names) > 0 {
		return fmt.Errorf("%s is not empty, and the mount would hide %q: move its files away", m.point, names[0])
	} else if !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s is no directory", m.point)
	}
	return nil
}

// lookAndWatch is a monitor's look at the table of mounts. With watch, the next change there wakes the monitor.
func (m clusterMount) lookAndWatch(watch bool) (mountFinding, error) {
	watches := mountWatches.Of(m.Host)
	if !watch {
		watches.forget(m.Key())
		return m.look()
	}
	begun := watches.begin()
	f, err := m.look()
	if err == nil {
		watches.set(m.Key(), m.point, f.stack, begun)
	}
	return f, err
}

// awaitVold returns when this node's vold knows its cluster.
func (m clusterMount) awaitVold(ctx context.Context) error {
	if err := WithVold(ctx, m.Host); err != nil {
		return err
	}
	return awaitView(ctx, m.Host)
}

// hasVolume says whether this node has attached the volume.
func (m clusterMount) hasVolume(ctx context.Context) bool {
	return m.volume != "" && slices.Contains(VolumeManager(m.Host).users(ctx, m.volume), m.Host.Node)
}

// undoIfFailed takes back an online that has failed, also after its time is over. A clusterd that ends leaves that to
// the next one.
func (m clusterMount) undoIfFailed(ctx context.Context, err error, undo func(context.Context) error) error {
	if err == nil || m.Host.Context().Err() != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*host.KillTime)
	defer cancel()
	return errors.Join(err, undo(ctx))
}

func faultedMount(why string) agent.Result {
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: why}
}
