package agent

import (
	"fmt"
	"strings"
	"time"
)

// withLog adds to the reason of a failure what the service printed last, and where its log is.
func (res Result) withLog(why string) string {
	if !strings.Contains(why, res.LastWords) {
		why += "; its last output: " + res.LastWords
	}
	if !strings.Contains(why, res.Log) {
		why += "; log: " + res.Log
	}
	return why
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
