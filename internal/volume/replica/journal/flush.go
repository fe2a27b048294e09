package journal

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// RequestFlush asks for the log to be durable up to an offset.
func (l *Log) RequestFlush(offset int64) { l.wanted = max(l.wanted, offset) }

// FlushIsDue reports whether somebody wants a flush that would make more durable.
func (l *Log) FlushIsDue() bool { return l.wanted > l.durable && l.written > l.durable }

// KeepFlushing the log for whoever wants that. All who ask during one flush share the next.
func (l *Log) KeepFlushing() {
	for l.owner.Wait(l.FlushIsDue) {
		_ = l.flushLog() // a failure closes the log
	}
}

// flushLog, one flush at a time: a disk reports a loss to one flush only, and another one beside it would succeed.
func (l *Log) flushLog() error {
	defer l.fibers.Lock(&l.flushes)()
	upTo := l.written
	if l.owner.Failure() == nil {
		if err := l.do(&block.Request{Op: block.Flush}); err != nil {
			l.writeFailed = true
			l.owner.Fail(fmt.Errorf("the log can't be flushed: %w", err))
		}
	}
	if l.owner.Failure() == nil {
		l.durable = max(l.durable, upTo)
		l.owner.Advanced()
	}
	return l.owner.Failure()
}

// MakeDurable waits until the log is durable up to an offset. It returns false if the log is closing.
func (l *Log) MakeDurable(offset int64) bool {
	l.RequestFlush(offset)
	l.awaiters++
	defer func() { l.awaiters-- }()
	return l.owner.Wait(func() bool { return l.durable >= offset })
}

// AwaitIdleLog waits until the whole log is durable and its disk has nothing to do. The caller has stopped all
// appending.
func (l *Log) AwaitIdleLog() bool {
	return l.MakeDurable(l.head.Offset) && l.owner.Wait(func() bool { return !l.flushes.Held() })
}
