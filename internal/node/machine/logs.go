package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

const (
	// logTail is how much of a log's end an answer has.
	logTail = 128 << 10
	// journalPatience bounds a run of journalctl.
	journalPatience = 10 * time.Second
)

func (m *Machine) ResourceLog(
	ctx context.Context, req *connect.Request[v1.ResourceLogRequest],
) (*connect.Response[v1.ResourceLogResponse], error) {
	r, place, err := m.resource(ctx, req.Msg.GetGroup(), req.Msg.GetResource())
	if err != nil {
		return nil, err
	}
	text, err := fileTail(place.LogFile(), logTail)
	if err == nil && r.GetType() == "SystemdUnit" {
		var lines []byte
		lines, err = journal(ctx, state.Attributes(r, nil, m.Host.Node)["Unit"])
		text = append(text, lines...)
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ResourceLogResponse{Text: readable(text)}), nil
}

func (m *Machine) DaemonLog(
	ctx context.Context, _ *connect.Request[v1.DaemonLogRequest],
) (*connect.Response[v1.DaemonLogResponse], error) {
	var text []byte
	info, err := m.Log.Stat()
	if err == nil && info.Mode().IsRegular() { // it is open only for writing
		text, err = fileTail(fmt.Sprintf("/proc/self/fd/%d", m.Log.Fd()), logTail)
	} else {
		text, err = journal(ctx, "holdfast.service", "holdfast-volumes.service")
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.DaemonLogResponse{Text: readable(text)}), nil
}

func readable(log []byte) string { return secret.InText(printable.Output(log)) }

// fileTail returns the last lines of a file. A missing one is empty.
func fileTail(name string, most int64) ([]byte, error) {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	text := make([]byte, min(most+1, info.Size()))
	n, _ := f.ReadAt(text, info.Size()-int64(len(text))) // it may have been cut meanwhile
	return lastLines(text[:n], int(most)), nil
}

// lastLines has no part of a line, in which a secret could have lost the name that marks it.
func lastLines(text []byte, most int) []byte {
	if len(text) > most {
		_, text, _ = bytes.Cut(text[len(text)-most-1:], []byte("\n"))
	}
	return text
}

func journal(ctx context.Context, units ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, journalPatience)
	defer cancel()
	arguments := []string{"--no-pager", "--quiet", "--no-hostname", "--output=short-iso", "--lines=500"}
	for _, unit := range units {
		arguments = append(arguments, "--unit="+unit)
	}
	text, err := exec.CommandContext(ctx, "journalctl", arguments...).Output()
	if err != nil {
		return nil, refuse(api.CodeConflict, "the journal of %s can't be read: %v", strings.Join(units, " and "), err)
	}
	return lastLines(text, logTail), nil
}
