package contents

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// askLimit is how long the server of a file system may take.
const askLimit = 25 * time.Second

// ask the server, and wait for it if it is moving. It does that by itself, such as soon after the first mount.
func (r fileSystem) ask(ctx context.Context, q *fspb.Request) (*fspb.Reply, error) {
	const patience, pause = 15 * time.Second, 200 * time.Millisecond
	for began := time.Now(); ; {
		now, err := r.find(ctx, r.fs.GetVolume())
		if err != nil {
			return nil, err
		}
		if now.fs.GetTrouble() == "" || time.Since(began) > patience {
			return now.askNow(ctx, q)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// askNow asks the server through this node's mount. It fails at once if there is no server.
func (r fileSystem) askNow(ctx context.Context, q *fspb.Request) (*fspb.Reply, error) {
	volume, mounting := r.fs.GetVolume(), fsconfig.Nodes(r.fs, (*v1.ClusterFSMount).GetMounted)
	if len(mounting) == 0 {
		return nil, failure.Conflict("no node mounts %s", volume).Then("mount it first: holdfast fs mount " + volume)
	}
	if trouble := r.fs.GetTrouble(); trouble != "" {
		return nil, failure.Conflict("%s has no server now: %s", volume, trouble)
	}
	elsewhere := failure.Conflict("only a node that mounts %s can ask its server", volume).
		Then("run this command on " + mounting[0])
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	reply, err := mountdir.Ask(ctx, mountdir.Of(r.RunDir, volume), q)
	switch {
	case ctx.Err() != nil:
		return nil, failure.Conflict("the server of %s does not answer", volume)
	case err != nil:
		return nil, elsewhere
	case reply.GetErrno() != 0:
		return nil, unix.Errno(reply.GetErrno())
	}
	return reply, nil
}

func (n Node) FillVolume(ctx context.Context, q *v1.FillVolumeRequest) (*v1.ContentResponse, error) {
	r, err := n.find(ctx, q.GetFs())
	if err != nil {
		return nil, err
	}
	request := &fspb.Request{Op: &fspb.Request_Grow{Grow: &fspb.Empty{}}}
	if q.GetDryRun() {
		request.Op = &fspb.Request_Space{Space: &fspb.Empty{}}
	}
	reply, err := r.ask(ctx, request)
	return &v1.ContentResponse{Size: int64(reply.GetCount())}, err
}

func (n Node) ForgetClients(ctx context.Context, q *v1.ForgetFSClientsRequest) error {
	r, err := n.find(ctx, q.GetFs())
	if err != nil {
		return err
	}
	name := r.fs.GetVolume()
	if fsconfig.IsGFS2(r.fs) {
		return failure.Conflict("%s is a GFS2, which keeps no locks for NFS clients", name)
	}
	_, err = r.ask(ctx, &fspb.Request{Op: &fspb.Request_Export{Export: &fspb.Export{Step: fspb.Export_STEP_FORGET}}})
	switch {
	case errors.Is(err, unix.EBUSY):
		return failure.Conflict("a node exports %s, and its clients use their locks", name).
			Then("take the export's group offline first")
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS):
		return failure.Conflict("a daemon of %s is of a release without exports", name).Then("finish the upgrade first")
	}
	return err
}
