package machine

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

const (
	// maxJobs run at a time.
	maxJobs = 16
	// maxOutput of a job is kept.
	maxOutput = 64 << 10
	// keepJob after its end, for a caller that has lost its connection.
	keepJob = 10 * time.Minute
	// previewLimit bounds a dry run, and getPatience the wait for the end of a job.
	previewLimit = 30 * time.Second
	getPatience  = time.Second
)

// A job is one run of a command.
type job struct {
	cmd *exec.Cmd
	// ended is closed when cmd has its exit status.
	ended chan struct{}

	mu     sync.Mutex
	output []byte
}

func (j *job) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.output = append(j.output, p...)
	j.output = slices.Delete(j.output, 0, max(0, len(j.output)-maxOutput))
	return len(p), nil
}

func (j *job) running() bool {
	select {
	case <-j.ended:
		return false
	default:
		return true
	}
}

func (j *job) result() *v1.CommandResult {
	r := &v1.CommandResult{Running: j.running()} // first, so that an ended job has all of its output
	if !r.Running {
		r.ExitStatus = int32(j.cmd.ProcessState.ExitCode())
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	r.Output = host.Printable(j.output)
	return r
}

// start a command, which is killed when ctx ends. The job is forgotten so long after its end.
func (m *Machine) start(ctx context.Context, arguments []string, keep time.Duration) (id string, _ *job, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	running := 0
	for _, j := range m.jobs {
		if j.running() {
			running++
		}
	}
	if running >= maxJobs {
		return "", nil, refuse(api.CodeConflict, "this node runs %d commands already: wait for one", maxJobs)
	}
	j := &job{cmd: exec.CommandContext(ctx, m.Program, arguments...), ended: make(chan struct{})}
	j.cmd.Args[0], j.cmd.Dir = "holdfast", "/"
	j.cmd.Env = append(os.Environ(), "HOLDFAST_API="+m.Socket)
	j.cmd.Stdout, j.cmd.Stderr, j.cmd.WaitDelay = j, j, time.Second
	if err := j.cmd.Start(); err != nil {
		return "", nil, err
	}
	id = rand.Text()
	m.jobs[id] = j
	go func() {
		_ = j.cmd.Wait() // the exit status says it
		close(j.ended)
		time.AfterFunc(keep, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			delete(m.jobs, id)
		})
	}()
	return id, j, nil
}

func (m *Machine) job(id string) (*job, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[id]; j != nil {
		return j, nil
	}
	return nil, refuse(api.CodeNotFound, "this node has restarted or has forgotten the command, so its outcome is "+
		"unknown: see holdfast events")
}

func (m *Machine) PreviewCommand(
	ctx context.Context, req *connect.Request[v1.PreviewCommandRequest],
) (*connect.Response[v1.PreviewCommandResponse], error) {
	arguments, err := withDryRun(req.Msg.GetArguments())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, previewLimit)
	defer cancel()
	_, j, err := m.start(ctx, arguments, 0)
	if err != nil {
		return nil, err
	}
	<-j.ended
	if ctx.Err() != nil {
		return nil, refuse(api.CodeWaitedTooLong, "the dry run has not ended in time")
	}
	return connect.NewResponse(&v1.PreviewCommandResponse{Result: j.result()}), nil
}

func (m *Machine) StartCommand(
	ctx context.Context, req *connect.Request[v1.StartCommandRequest],
) (*connect.Response[v1.StartCommandResponse], error) {
	if err := checkArguments(req.Msg.GetArguments()); err != nil {
		return nil, err
	}
	id, _, err := m.start(context.WithoutCancel(ctx), req.Msg.GetArguments(), keepJob)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.StartCommandResponse{Id: id}), nil
}

func (m *Machine) GetCommand(
	ctx context.Context, req *connect.Request[v1.GetCommandRequest],
) (*connect.Response[v1.GetCommandResponse], error) {
	j, err := m.job(req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	select {
	case <-j.ended:
	case <-time.After(getPatience):
	case <-ctx.Done():
	}
	return connect.NewResponse(&v1.GetCommandResponse{Result: j.result()}), nil
}

func (m *Machine) InterruptCommand(
	_ context.Context, req *connect.Request[v1.InterruptCommandRequest],
) (*connect.Response[v1.InterruptCommandResponse], error) {
	j, err := m.job(req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	_ = j.cmd.Process.Signal(os.Interrupt) // it may have ended
	return connect.NewResponse(&v1.InterruptCommandResponse{}), nil
}
