package agent

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// An account is a text for people, with the parts of [v1.MessageParts].
type account struct{ text, cause, lastLine string }

// plain is an account that has only a cause.
func plain(text string) account { return account{text: text, cause: text} }

// during puts what was being done before the cause.
func (a account) during(doing string) account {
	a.text = doing + ": " + a.text
	return a
}

// and adds to the cause.
func (a account) and(more string) account {
	a.text += more
	a.cause += more
	return a
}

// fitted for a report. Errors that were joined have several lines.
func (a account) fitted() account {
	line := func(text string) string { return fit(strings.ReplaceAll(text, "\n", "; "), maxMessage) }
	return account{line(a.text), line(a.cause), line(a.lastLine)}
}

func (a account) parts() *v1.MessageParts {
	switch a.text {
	case "":
		return nil
	case a.cause:
		return &v1.MessageParts{LastLine: a.lastLine}
	}
	return &v1.MessageParts{Cause: a.cause, LastLine: a.lastLine}
}

// accountOf a status that was reported.
func accountOf(st *v1.ResourceStatus) account {
	cause, lastLine := state.PartsOf(st)
	return account{st.GetMessage(), cause, lastLine}
}

// withLog adds to the reason of a failure what the service printed last, and where its log is.
func (res Result) withLog(why account) account {
	if !strings.Contains(why.text, res.LastWords) {
		why = why.and("; its last output: " + res.LastWords)
	}
	if !strings.Contains(why.text, res.Log) {
		why.text += "; log: " + res.Log
	}
	return why
}

// finding is why a monitor has not found it online.
func (x *resource) finding(res Result, otherwise string) account {
	why := res.withLog(plain(cmp.Or(x.notice, res.Message, otherwise)))
	why.lastLine = res.ExitLine
	return why
}

// whyNotOnline after a start.
func (x *resource) whyNotOnline(res Result) account {
	const ineffective = "online had no effect"
	switch detail := cmp.Or(x.notice, res.Message); {
	case detail == "":
		return res.withLog(cmp.Or(x.failure, plain(ineffective)))
	case x.failure.text == "":
		return x.finding(res, "").during(ineffective)
	case detail == x.failure.cause:
		return res.withLog(x.failure)
	default:
		return res.withLog(x.failure.and(": " + detail))
	}
}

// warnKilled reports a stop that ends in a kill: the service may have to recover its data at the next start.
func (r *Runtime) warnKilled(x *resource, now time.Duration, res Result) {
	limit := res.KilledAfter
	if res.TimedOut && x.faultsManaged() {
		limit = fmt.Sprintf("offlineTimeout (%s)", x.limits.timeouts[Offline])
	}
	if limit != "" {
		r.tell(now, x, "resource.killed",
			fmt.Sprintf("%s is killed on %s: it did not stop within %s", x.name, r.node, limit))
	}
}

// warnUnguarded reports once that something else may start the resource, also on a standby.
func (r *Runtime) warnUnguarded(x *resource, now time.Duration, why string) {
	if why != "" && why != x.unguarded {
		r.tell(now, x, "resource.unguarded", fmt.Sprintf("%s on %s: %s", x.name, r.node, why))
	}
	x.unguarded = why
}
