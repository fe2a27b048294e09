// Package servicehost is one node's part in a recipe: it surveys the machine, and does the steps that package service
// has planned. A plan may be old, so each step judges the machine again, under a lock of its service.
//
//	H1  a disk is overwritten only if it still holds what the plan has named
//	H2  a file system is made only on the service's own volume, and only while that has never had one
//	H3  data are made in a directory that gets its name when they are complete and flushed; that one is never replaced
//	H4  the data of a service whose group exists are left to that group, and are tended only where it mounts them
//	H5  no script outlives its step, or clusterd
//
// docs/formats/services.md describes the tags and files by which a step knows what is done.
package servicehost

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
	"github.com/holdfast-ha/holdfast/internal/volume/pool"
)

// pollEvery is the pause between two looks at something that goes on.
const pollEvery = 100 * time.Millisecond

// A Host is this machine.
type Host struct {
	// RunDir gets the locks.
	RunDir string
	// LogDir has what services print.
	LogDir string
	// Firewall knows what was opened for each service.
	Firewall firewall.Ledger
	// Labels knows what SELinux was told for each service.
	Labels selinux.Ledger
	// Pool has the space that services take here.
	Pool pool.Pool
	// Vold reaches the volume manager at any address.
	Vold *http.Client
	// HasGroup says whether the cluster has a group of this name.
	HasGroup func(ctx context.Context, name string) (bool, error)
}

// A job is one step while it runs.
type job struct {
	vold
	service, recipe string
	values          recipe.Values
	lock            *os.File
	report          func(*v1.WorkResponse)
}

// Work does one step. report is called by one goroutine at a time, and not after Work has returned.
func (h Host) Work(ctx context.Context, q *v1.WorkRequest, report func(*v1.WorkResponse)) error {
	if !recipe.ValidName(q.GetService()) {
		return fmt.Errorf("%q names no service", q.GetService())
	}
	j := &job{vold: newVold(h.Vold), service: q.GetService(), recipe: q.GetRecipe(), values: q.GetValues(),
		report: report}
	unlock, err := j.takeLock(ctx, h.RunDir)
	if err != nil {
		return err
	}
	defer unlock()
	switch step := q.GetStep().(type) {
	case *v1.WorkRequest_Keep_:
		return j.keep(ctx, step.Keep)
	case *v1.WorkRequest_Label_:
		return h.label(j.service, step.Label)
	case *v1.WorkRequest_AwaitMirror:
		return j.awaitMirror(ctx)
	case *v1.WorkRequest_Open_:
		return h.Firewall.Open(ctx, j.service, step.Open.GetOpenings())
	case *v1.WorkRequest_Permit_:
		return h.permit(ctx, j.service, step.Permit)
	case *v1.WorkRequest_Tend_:
		return j.tend(ctx, step.Tend)
	case *v1.WorkRequest_PoolChange_:
		return changePool(ctx, h.Pool, step.PoolChange)
	case *v1.WorkRequest_TakeSlices:
		return j.takeSlices(ctx, h.Pool, step.TakeSlices)
	case *v1.WorkRequest_FreeSlices:
		return j.freeSlices(ctx, h.Pool, step.FreeSlices)
	case *v1.WorkRequest_Disk_, *v1.WorkRequest_Script:
		if q.GetExisting() {
			return j.change(ctx, q)
		}
	}
	// A deletion's steps follow the removal of the group at once, and this node may not have heard of that yet.
	var patience time.Duration
	if q.GetScript() != "" || q.GetDestroy() != "" || q.GetRelease() != "" || q.GetEraseDir() != "" || q.GetRevoke() {
		patience = lagPatience
	}
	if err := h.withoutGroup(ctx, j.service, patience); err != nil {
		return err
	}
	if q.GetRevoke() {
		return h.revoke(ctx, j.service)
	}
	return j.change(ctx, q)
}

// lagPatience is how far a node may be behind the cluster's log.
const lagPatience = 10 * time.Second

// withoutGroup returns an error if the service's group is still there after some time (H4).
func (h Host) withoutGroup(ctx context.Context, service string, patience time.Duration) error {
	for end := time.Now().Add(patience); ; {
		if has, err := h.HasGroup(ctx, service); !has || err != nil {
			return err
		}
		if !time.Now().Before(end) {
			return fmt.Errorf("somebody has made the group %s meanwhile", service)
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

func (j *job) change(ctx context.Context, q *v1.WorkRequest) error {
	switch step := q.GetStep().(type) {
	case *v1.WorkRequest_Disk_:
		return j.prepareDisk(ctx, step.Disk)
	case *v1.WorkRequest_Mirror_:
		return j.makeMirror(ctx, step.Mirror)
	case *v1.WorkRequest_Fill_:
		return j.fill(ctx, step.Fill)
	case *v1.WorkRequest_Script:
		return j.run(ctx, step.Script, nil)
	case *v1.WorkRequest_Deport:
		return j.deport(ctx)
	case *v1.WorkRequest_Destroy:
		return j.destroy(ctx, step.Destroy)
	case *v1.WorkRequest_Release:
		return j.release(ctx, step.Release)
	case *v1.WorkRequest_EraseDir:
		return j.eraseDir(step.EraseDir)
	}
	return errors.New("this release does not know the step: upgrade the node")
}

// takeLock waits for the service's last step. Scripts inherit the lock, so it also outlasts a clusterd that has died.
func (j *job) takeLock(ctx context.Context, runDir string) (unlock func(), err error) {
	j.lock, err = os.OpenFile(filepath.Join(runDir, "service-"+j.service+".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for err = j.flock(unix.LOCK_EX); errors.Is(err, unix.EWOULDBLOCK); err = j.flock(unix.LOCK_EX) {
		j.say("waits for a step of an earlier run")
		if err = retry.Sleep(ctx, pollEvery); err != nil {
			break
		}
	}
	if err != nil {
		return nil, errors.Join(err, j.lock.Close())
	}
	return func() {
		_ = j.flock(unix.LOCK_UN) // a daemon that a script has started may still have the file
		_ = j.lock.Close()
	}, nil
}

func (j *job) flock(how int) error { return unix.Flock(int(j.lock.Fd()), how|unix.LOCK_NB) }

func (j *job) say(format string, args ...any) {
	j.report(&v1.WorkResponse{Progress: fmt.Sprintf(format, args...)})
}

// during reports what look says, now and then, while work runs.
func (j *job) during(work func() error, look func() *v1.WorkResponse) error {
	ended := make(chan error)
	go func() { ended <- work() }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(5 * pollEvery):
			j.report(look())
		}
	}
}

// vold has the clients of the volume manager.
type vold struct {
	disks   apiclient.DiskService
	groups  apiclient.DiskGroupService
	volumes apiclient.VolumeService
	tasks   apiclient.TaskService
}

func newVold(c *http.Client) vold {
	const url = "http://vold"
	return vold{apiclient.NewDiskService(c, url), apiclient.NewDiskGroupService(c, url),
		apiclient.NewVolumeService(c, url), apiclient.NewTaskService(c, url)}
}

// call vold. Its error says only what vold has said.
func call[Q, R any](
	ctx context.Context, f func(context.Context, *Q) (*R, error), q *Q,
) (*R, error) {
	r, err := f(ctx, q)
	if refusal, ok := errors.AsType[*connect.Error](err); ok && connect.IsWireError(err) {
		return nil, errors.New(refusal.Message())
	}
	if err != nil {
		return nil, fmt.Errorf("the volume manager: %w", err)
	}
	return r, nil
}

// commitLimit bounds a change that a cancellation does not interrupt.
const commitLimit = 2 * time.Minute

// commit is call for a short change of disks, which is better finished than cancelled.
func commit[Q, R any](
	ctx context.Context, f func(context.Context, *Q) (*R, error), q *Q,
) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitLimit)
	defer cancel()
	_, err := call(ctx, f, q)
	return err
}
