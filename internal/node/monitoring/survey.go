// Package monitoring asks the daemons of one machine how they are, and turns their answers into Prometheus metrics and
// into the findings of holdfast doctor. It is a client like any other, so it still reports when a daemon has died, and
// no daemon needs a port without authentication. It changes nothing and reads no disk of a volume.
package monitoring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/linux/footprint"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// surveyLimit is below Prometheus' default time-out, so that a daemon that hangs does not hide the others.
const surveyLimit = 8 * time.Second

// An Endpoint reaches a daemon. Without a Client the daemon is not asked.
type Endpoint struct {
	Client *http.Client
	URL    string
}

// A Machine is the daemons to ask.
type Machine struct {
	Clusterd, Vold, Iod Endpoint
	// Process finds a daemon that has no API; 0: it does not run. It may be nil.
	Process func(daemon string) int
}

// A survey is what they have answered.
type survey struct {
	// daemons that should answer, each with its error.
	daemons map[string]error
	// footprints of those that tell theirs.
	footprints map[string]*v1.Footprint

	status    *v1.StatusResponse
	cluster   *v1.ShowClusterResponse
	security  *v1.SecurityResponse
	quorum    *v1.ShowQuorumResponse
	links     []*v1.LinkInfo
	resources []*v1.ResourceInfo
	notifiers []*v1.NotifierStatus

	fileSystems []*v1.ClusterFS

	diskGroups []*v1.DiskGroupInfo
	absent     []string
	volumes    []*v1.VolumeInfo
	snapshots  *v1.ListSnapshotsResponse
	replicas   []*v1.ReplicaInfo
	tasks      []*v1.TaskInfo
	dataPath   *iodpb.StateResponse
}

// A session with one daemon ends at its first error.
type session struct {
	ctx context.Context
	err error
	// footprint is nil if the daemon is of an older release.
	footprint *v1.Footprint
}

func ask[Q, R any](s *session, f func(context.Context, *Q) (*R, error), q *Q) *R {
	if s.err != nil {
		return nil
	}
	r, err := f(s.ctx, q)
	if s.err = err; err != nil {
		return nil
	}
	return r
}

func (m Machine) survey(ctx context.Context) *survey {
	ctx, cancel := context.WithTimeout(ctx, surveyLimit)
	defer cancel()
	s := &survey{daemons: map[string]error{}, footprints: map[string]*v1.Footprint{}}
	sessions := map[string]*session{}
	var wg sync.WaitGroup
	start := func(daemon string, e Endpoint, f func(*session, *http.Client, string)) {
		if e.Client != nil {
			one := &session{ctx: ctx}
			sessions[daemon] = one
			wg.Go(func() {
				f(one, e.Client, e.URL)
				if one.err == nil {
					service := apiclient.NewFootprintService(e.Client, e.URL)
					one.footprint, _ = service.Get(ctx, &v1.GetFootprintRequest{})
				}
			})
		}
	}
	start("clusterd", m.Clusterd, s.askClusterd)
	start("vold", m.Vold, s.askVold)
	start("iod", m.Iod, func(c *session, h *http.Client, url string) {
		s.dataPath = ask(c, apiclient.Simple(iodpb.NewIodServiceClient(h, url).State), &iodpb.StateRequest{})
	})
	wg.Wait()
	if m.Process != nil {
		s.measureSupervisors(m.Process)
	}
	// Nodes without volumes and machines without a cluster lack sockets, and only root may ask about volumes.
	for daemon, one := range sessions {
		if one.footprint != nil {
			s.footprints[daemon] = one.footprint
		}
		if !errors.Is(one.err, fs.ErrNotExist) && !errors.Is(one.err, fs.ErrPermission) {
			s.daemons[daemon] = one.err
		}
	}
	if len(s.daemons) == 0 {
		s.daemons["clusterd"] = sessions["clusterd"].err
	}
	return s
}

func (s *survey) askClusterd(c *session, h *http.Client, url string) {
	cluster := apiclient.NewClusterService(h, url)
	s.status = ask(c, cluster.Status, &v1.StatusRequest{})
	s.cluster = ask(c, cluster.Show, &v1.ShowClusterRequest{})
	s.security = ask(c, cluster.Security, &v1.SecurityRequest{})
	s.quorum = ask(c, apiclient.NewQuorumService(h, url).Show, &v1.ShowQuorumRequest{})
	s.links = ask(c, apiclient.NewLinkService(h, url).List, &v1.ListLinksRequest{}).GetLinks()
	s.resources = ask(c, apiclient.NewResourceService(h, url).List, &v1.ListResourcesRequest{}).GetResources()
	s.notifiers = ask(c, apiclient.NewNotifierService(h, url).List, &v1.ListNotifiersRequest{Here: true}).GetNotifiers()
	if slices.ContainsFunc(s.resources, isClusterMount) { // an older clusterd does not know the question
		s.fileSystems = ask(c, apiclient.NewClusterFSService(h, url).List, &v1.ListClusterFSRequest{}).GetFileSystems()
	}
}

func (s *survey) askVold(c *session, h *http.Client, url string) {
	imported, err := api.ImportedStorage(c.ctx, h, url)
	s.diskGroups, s.volumes, s.replicas, c.err = imported.DiskGroups, imported.Volumes, imported.Replicas, err
	s.absent = imported.Absent
	if slices.ContainsFunc(s.diskGroups, func(g *v1.DiskGroupInfo) bool { return g.GetLevel() > 1 }) {
		s.snapshots = ask(c, apiclient.NewSnapshotService(h, url).List, &v1.ListSnapshotsRequest{Imported: true})
	}
	s.tasks = ask(c, apiclient.NewTaskService(h, url).List, &v1.ListTasksRequest{}).GetTasks()
}

func (s *survey) measureSupervisors(process func(daemon string) int) {
	for _, daemon := range []string{"guard", "volumed"} {
		pid := process(daemon)
		// Outside the daemon's container, that number is another process's.
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if !slices.Contains(strings.Split(string(command), "\x00"), daemon) {
			continue
		}
		if f, err := footprint.Of(pid); err == nil {
			s.footprints[daemon] = f
		}
	}
}
