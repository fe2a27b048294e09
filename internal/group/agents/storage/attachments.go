package storage

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A master takes the volumes of a lost node away. When all nodes lose their power or their quorum, no master sees that,
// and the volumes still belong to their last users. So each node notes what it attaches for resources, and gives it up
// after a reboot or after guard's stop.

const (
	// releasePatience is how long a node takes to give up an abandoned volume, and how long others wait for that.
	releasePatience = 10 * time.Second
	attachAgain     = 100 * time.Millisecond
)

// attachments has two notes for each volume. One whose note in the run directory is gone is abandoned.
type attachments struct {
	// mu keeps a resource from attaching a volume while that is given up.
	mu                sync.Mutex
	durable, thisBoot string
}

// attachmentLists has those of each host.
var attachmentLists = host.State[*attachments]{
	New: func(h *host.Host) *attachments { return newAttachments(h) },
}

func newAttachments(h *host.Host) *attachments {
	thisBoot := filepath.Join(h.RunDir, "attached")
	return &attachments{thisBoot: thisBoot, durable: cmp.Or(h.AttachedDir, thisBoot)}
}

func (a *attachments) note(volume string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, dir := range []string{a.thisBoot, a.durable} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(a.thisBoot, host.FileName(volume)), nil, 0o600); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(a.durable, host.FileName(volume)), []byte(volume+"\n"), 0o600)
}

// forget a volume. A note that stays does no harm while the node does not use the volume.
func (a *attachments) forget(volume string) {
	_ = os.Remove(filepath.Join(a.durable, host.FileName(volume)))
	_ = os.Remove(filepath.Join(a.thisBoot, host.FileName(volume)))
}

func (a *attachments) isAbandoned(volume string) bool {
	return !host.Missing(filepath.Join(a.durable, host.FileName(volume))) &&
		host.Missing(filepath.Join(a.thisBoot, host.FileName(volume)))
}

func (a *attachments) abandoned() (volumes []string) {
	notes, _ := os.ReadDir(a.durable) // there is none before the first attachment
	for _, n := range notes {
		text, err := os.ReadFile(filepath.Join(a.durable, n.Name()))
		volume := strings.TrimSpace(string(text))
		if err == nil && a.isAbandoned(volume) {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// Attach a shared volume to this node for a resource.
func Attach(ctx context.Context, h *host.Host, q *v1.AttachVolumeRequest) error {
	// A full system disk must not keep a service from starting.
	if err := attachmentLists.Of(h).note(q.Volume); err != nil {
		h.Log.Warn("the node will keep a volume after a power cut of all nodes", "volume", q.Volume, "error", err)
	}
	v := VolumeManager(h)
	deadline := time.Now().Add(releasePatience)
	for {
		// Asked first: the other node may give the volume up just after it was refused.
		contested := slices.ContainsFunc(v.users(ctx, q.Volume), func(node string) bool { return node != h.Node })
		_, err := v.volumes.Attach(ctx, q)
		refused := connect.CodeOf(err) == connect.CodeFailedPrecondition
		if !refused || !contested || q.Standby || q.TakeFrom != "" {
			return PlainError(err)
		}
		if time.Now().After(deadline) || !host.Rest(ctx, attachAgain) {
			return PlainError(err)
		}
	}
}

// Detach a shared volume from this node. One that no longer exists counts as detached.
func Detach(ctx context.Context, h *host.Host, volume string, force bool) error {
	q := &v1.DetachVolumeRequest{Volume: volume, Here: true, Force: force}
	_, err := VolumeManager(h).volumes.Detach(ctx, q)
	if err != nil && connect.CodeOf(err) != connect.CodeNotFound {
		return PlainError(err)
	}
	attachmentLists.Of(h).forget(volume)
	return nil
}

// Abandon the volumes of a resource that guard has stopped. vold would bring their devices back with the next lease,
// and no other node could attach them.
func Abandon(h *host.Host, volumes []string) {
	for _, volume := range volumes {
		_ = os.Remove(filepath.Join(attachmentLists.Of(h).thisBoot, host.FileName(volume))) // it may be detached
	}
	releaseAbandoned(h)
}

// releaseAbandoned gives up, in the background, the volumes that no resource uses any more.
// Each monitor of CVMCluster tries again.
func releaseAbandoned(h *host.Host) {
	for _, volume := range attachmentLists.Of(h).abandoned() {
		h.Go(func() {
			if err := release(h, volume); err != nil && h.Context().Err() == nil {
				h.Log.Warn("the node still has a volume that no resource uses", "volume", volume, "error", err)
			}
		})
	}
}

func release(h *host.Host, volume string) error {
	ctx, cancel := context.WithTimeout(h.Context(), releasePatience)
	defer cancel()
	attachmentLists.Of(h).mu.Lock()
	defer attachmentLists.Of(h).mu.Unlock()
	if !attachmentLists.Of(h).isAbandoned(volume) {
		return nil
	}
	cluster, err := VolumeManager(h).cluster(ctx)
	if err != nil {
		return err
	}
	// A detach would import a disk group that somebody has deported since.
	if !slices.Contains(usersOf(cluster, volume), h.Node) {
		attachmentLists.Of(h).forget(volume)
		return nil
	}
	// udev may have the device open for a moment. A person's program may too, so there is no force.
	for {
		err := Detach(ctx, h, volume, false)
		if err == nil || !host.Rest(ctx, attachAgain) {
			return err
		}
	}
}

// users are the nodes that have attached GROUP/VOLUME; none if vold does not answer.
func (v volumes) users(ctx context.Context, volume string) []string {
	cluster, _ := v.cluster(ctx)
	return usersOf(cluster, volume)
}

func usersOf(cluster *v1.ShowVolumeClusterResponse, volume string) (nodes []string) {
	for _, g := range cluster.GetGroups() {
		for _, v := range g.GetVolumes() {
			if g.GetName()+"/"+v.GetName() != volume {
				continue
			}
			for _, u := range v.GetUsers() {
				nodes = append(nodes, u.GetNode())
			}
		}
	}
	return nodes
}
