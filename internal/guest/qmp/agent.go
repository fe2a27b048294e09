package qmp

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
)

// resync is never part of JSON: it makes the agent drop a half command, and marks the start of its answer.
const resync = 0xff

// Agent is a connection to the guest agent, for one goroutine. It ends with the context of [DialAgent].
type Agent struct {
	conn  net.Conn
	lines *bufio.Scanner
	stop  func() bool
}

// DialAgent returns once the agent in the guest has answered. It skips what is left of earlier connections.
func DialAgent(ctx context.Context, socket string) (*Agent, error) {
	conn, err := Connect(ctx, socket)
	if err != nil {
		return nil, err
	}
	a := &Agent{conn: conn, lines: bufio.NewScanner(conn), stop: context.AfterFunc(ctx, func() { conn.Close() })}
	a.lines.Buffer(nil, maxMessage)
	id := newID()
	line, _ := json.Marshal(request{Execute: "guest-sync-delimited", Arguments: map[string]uint64{"id": id}})
	if _, err = conn.Write(append([]byte{resync}, append(line, '\n')...)); err == nil {
		_, err = a.await(func(m message) bool { return string(m.Return) == strconv.FormatUint(id, 10) })
	}
	if err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// ErrSilent says that no answer has come from the guest.
var ErrSilent = errors.New("the guest agent does not answer")

func (a *Agent) await(wanted func(message) bool) (message, error) {
	for a.lines.Scan() {
		line := a.lines.Bytes()
		var m message
		if json.Unmarshal(line[bytes.LastIndexByte(line, resync)+1:], &m) == nil && wanted(m) {
			return m, nil
		}
	}
	return message{}, ErrSilent
}

// Execute a command of the agent, and decode its answer into out. arguments and out may be nil.
func (a *Agent) Execute(_ context.Context, command string, arguments, out any) error {
	line, err := json.Marshal(request{Execute: command, Arguments: arguments})
	if err != nil {
		return err
	}
	if _, err := a.conn.Write(append(line, '\n')); err != nil {
		return ErrSilent
	}
	m, err := a.await(func(m message) bool { return m.Return != nil || m.Error != nil })
	if err != nil {
		return err
	}
	return m.result(command, out)
}

// Close frees the socket for the next client.
func (a *Agent) Close() {
	a.stop()
	_ = a.conn.Close()
}

// An Executor carries commands to a guest agent.
type Executor interface {
	Execute(ctx context.Context, command string, arguments, out any) error
}

// Exit is how a program in the guest has ended.
type Exit struct {
	Exited bool   `json:"exited"`
	Status int    `json:"exitcode"`
	Signal int    `json:"signal"`
	Stdout []byte `json:"out-data"`
	Stderr []byte `json:"err-data"`
}

// ErrUnfinished says that a program in the guest still runs. The agent has no way to end it.
var ErrUnfinished = errors.New("it has not ended in time")

// Run a program in the guest, and wait for its end until ctx ends. With capture, the agent also waits for the
// programs that it leaves behind with its output open.
func Run(ctx context.Context, agent Executor, argv []string, capture bool) (Exit, error) {
	var started struct {
		Pid int `json:"pid"`
	}
	q := map[string]any{"path": argv[0], "arg": append([]string{}, argv[1:]...), "capture-output": capture}
	if err := agent.Execute(ctx, "guest-exec", q, &started); err != nil {
		return Exit{}, err
	}
	pauses := backoff.Doubling(20*time.Millisecond, time.Second/2)
	for {
		select {
		case <-ctx.Done():
			return Exit{}, ErrUnfinished
		case <-time.After(pauses.Next()):
		}
		var e Exit
		if err := agent.Execute(ctx, "guest-exec-status", started, &e); err != nil || e.Exited {
			return e, err
		}
	}
}

// Err is nil if the program has succeeded.
func (e Exit) Err() error {
	switch {
	case e.Signal != 0:
		return fmt.Errorf("it was killed by signal %d", e.Signal)
	case e.Status != 0:
		return fmt.Errorf("it exited with status %d", e.Status)
	}
	return nil
}

// Disabled says that the agent has refused a command as such: its file systems are frozen, or its settings forbid it.
func Disabled(err error) bool {
	var e *Error
	return errors.As(err, &e) && (e.Class == "CommandNotFound" || strings.Contains(e.Desc, "has been disabled"))
}
