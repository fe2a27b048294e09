package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A service without room for one more client lives. A restart would drop the clients that it has, and the same load
// would follow it to another node.

const (
	BusyConfidence = 50
	// busyAtStart is how long a start waits for a busy service to answer well: it may only be warming up.
	busyAtStart = 20 * time.Second
)

// Busy is the failure of a question to a service that has no room.
type Busy struct{ Err error }

func (b Busy) Error() string { return b.Err.Error() }
func (b Busy) Unwrap() error { return b.Err }

func IsBusy(err error) bool { return errors.As(err, &Busy{}) }

var ErrNoAnswer = errors.New("no answer")

// NoRoom is how MySQL, PostgreSQL, PgBouncer, Redis, OpenSSH and servers for mail and FTP turn a client away.
var NoRoom = regexp.MustCompile(`(?i)too many (concurrent |open )?(\w+ )?(connections|clients|users)|` +
	`max_user_connections|blocked because of many connection errors|remaining connection slots are reserved|` +
	`no more connections allowed|max number of clients reached|exceeded MaxStartups`)

// HttpStatus is an answer of 400 or above.
type HttpStatus int

func (s HttpStatus) Error() string {
	return fmt.Sprintf("status %d %s", int(s), http.StatusText(int(s)))
}

// HungUp: the server has taken the connection and closed it without an answer.
func HungUp(err error) bool {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, end) {
			return true
		}
	}
	// net/http says this of a connection that is closed before the request has left, and does not export the error.
	return err != nil && strings.Contains(err.Error(), "server closed idle connection")
}

// SayBusy lowers the confidence of a monitor's result, unless the agent has found something worse.
func SayBusy(r agent.Result, err error) agent.Result {
	if r.Confidence == 0 || r.Confidence > BusyConfidence {
		r.Confidence, r.Message = BusyConfidence, "it is busy: "+err.Error()
	}
	return r
}

// AwaitService is persist for a start. A service that stays busy has started.
func AwaitService(ctx context.Context, try func(context.Context) error) error {
	enough := time.Now().Add(min(busyAtStart, TimeLeft(ctx)/4))
	return Persist(ctx, func(ctx context.Context) error {
		err := try(ctx)
		if IsBusy(err) && time.Now().After(enough) {
			return nil
		}
		return err
	})
}

// A Question does what a client does.
type Question = func(context.Context) error

type weigher func(ctx context.Context, h *Host, c agent.Call, ask Question) error

// LineWith is the first line of a text that matches, on one line and of bounded length.
func LineWith(pattern *regexp.Regexp, text string) string {
	for line := range strings.Lines(text) {
		if pattern.MatchString(line) {
			return LastLines(printable.Output([]byte(line)))
		}
	}
	return ""
}
