//go:build linux

// Package backupwork has a process of its own do what the API is asked about backups. That keeps keys, credentials and
// buffers out of clusterd, and runs the very code of holdfast backup.
//
// The process reads one BackupWorkRequest from its standard input, and prints [Report]s.
package backupwork

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

const (
	// Command follows "holdfast backup".
	Command = "work"
	// niceness lets the services go first.
	niceness = 15
	// questionPatience is how long a process that changes nothing may take to end, since its mount may hang.
	questionPatience = time.Second
	// tidyPatience is how long any other may take to clear away what it has begun.
	tidyPatience = 2 * time.Minute
)

// A Report is a line of JSON. Only the last one has an answer or a failure.
type Report struct {
	Progress string `json:",omitempty"`
	// Done: Answer is a BackupWorkResponse, which may be empty.
	Done    bool           `json:",omitempty"`
	Answer  []byte         `json:",omitempty"`
	Failure *failure.Error `json:",omitempty"`
}

// Run the process, which reaches the daemons by socket. It ends with ctx, and with this daemon.
func Run(ctx context.Context, socket string, q *v1.BackupWorkRequest, show func(string)) (
	*v1.BackupWorkResponse, error,
) {
	request, err := proto.Marshal(q)
	if err != nil {
		return nil, err
	}
	runtime.LockOSThread() // the signal comes when this thread ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "backup", Command, "--api", socket)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin = bytes.NewReader(request)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	isLong := !q.GetDryRun() && (q.GetRun() != nil || q.GetRestore() != nil)
	cmd.WaitDelay = questionPatience
	if isLong {
		cmd.WaitDelay = tidyPatience
	}
	reports, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if isLong {
		_ = syscall.Setpriority(syscall.PRIO_PGRP, cmd.Process.Pid, niceness) // it may have ended already
	}
	last := follow(reports, show)
	return last.outcome(cmd.Wait())
}

// follow returns the last report.
func follow(reports io.Reader, show func(string)) (last Report) {
	lines := json.NewDecoder(reports)
	for {
		var next Report
		if lines.Decode(&next) != nil {
			_, _ = io.Copy(io.Discard, reports) // the process must not block on what nobody understands
			return last
		}
		last = next
		if last.Progress != "" {
			show(last.Progress)
		}
	}
}

// outcome takes only the process's own word for a success (K8).
func (r Report) outcome(exit error) (*v1.BackupWorkResponse, error) {
	switch {
	case r.Failure != nil:
		return nil, r.Failure
	case !r.Done:
		return nil, fmt.Errorf("its process has ended without a result: %v", exit)
	}
	answer := &v1.BackupWorkResponse{}
	return answer, proto.Unmarshal(r.Answer, answer)
}
