package replication

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Words for settings, by their numbers in package replicapb.
var (
	protectionNames    = []string{"off", "override", "fail"}
	logProtectionNames = []string{"autodcm", "dcm", "override", "fail", "off"}
	logFailureNames    = []string{"fail", "replace"}
	compressionNames   = []string{"auto", "none", "lz4", "zstd"}
)

// Bounds of settings.
const (
	maxConnections = 16
	maxWindows     = 24
	minBandwidth   = 8 << 10

	usualTimeout, shortestTimeout, longestTimeout = 5 * time.Second, 200 * time.Millisecond, 10 * time.Minute
)

// wordFor a number. A younger Primary may know more of them.
func wordFor[N ~int32](names []string, n N) string {
	if n < 0 || int(n) >= len(names) {
		return "unknown"
	}
	return names[n]
}

func setWord[N ~int32](to *N, what string, names []string, word *string) error {
	if word == nil {
		return nil
	}
	i := slices.Index(names, *word)
	if i < 0 {
		return invalid("%s %q: choose one of %s", what, *word, strings.Join(names, ", "))
	}
	*to = N(i)
	return nil
}

func setGiven[T any](to, given *T) {
	if given != nil {
		*to = *given
	}
}

// withSettings returns settings as a request changes them.
func withSettings(old *replicapb.Settings, q *v1.ReplicaSettings) (*replicapb.Settings, error) {
	s := &replicapb.Settings{}
	proto.Merge(s, old)
	if q == nil {
		return s, nil
	}
	setGiven(&s.EveryWrite, q.EveryWrite)
	setGiven(&s.HighWrites, q.HighWrites)
	setGiven(&s.LowWrites, q.LowWrites)
	setGiven(&s.HighBytes, q.HighBytes)
	setGiven(&s.Bandwidth, q.Bandwidth)
	setGiven(&s.Connections, q.Connections)
	if q.HighWrites != nil && q.LowWrites == nil {
		s.LowWrites = s.HighWrites - (s.HighWrites+9)/10
	}
	if q.HighLag != nil {
		s.HighMilliseconds = q.HighLag.AsDuration().Milliseconds()
	}
	if q.Timeout != nil {
		d := q.Timeout.AsDuration()
		if d < shortestTimeout || d > longestTimeout {
			return nil, invalid("the timeout of a link must be between %v and %v", shortestTimeout, longestTimeout)
		}
		s.Timeout = uint32(d.Milliseconds())
	}
	failure := logFailureOf(s)
	err := cmp.Or(
		setWord(&failure, "log failure", logFailureNames, q.LogFailure),
		setWord(&s.Synchronous, "synchronous", protectionNames, q.Synchronous),
		setWord(&s.LogProtection, "log protection", logProtectionNames, q.LogProtection),
		setWord(&s.LatencyProtection, "latency protection", protectionNames, q.LatencyProtection),
		setWord(&s.Compression, "compression", compressionNames, q.Compression),
		setWindows(s, q), checkBandwidth(s.Bandwidth))
	s.ReplaceLog = failure != 0
	switch {
	case err != nil:
		return nil, err
	case min(s.HighWrites, s.LowWrites, s.HighBytes, s.HighMilliseconds) < 0:
		return nil, invalid("a mark of the latency protection must be 0 (none) or more")
	case s.LowWrites > 0 && s.LowWrites >= s.HighWrites:
		return nil, invalid("the low mark, %d writes, must lie below the high one, %d", s.LowWrites, s.HighWrites)
	case s.LatencyProtection != 0 && max(s.HighWrites, s.HighBytes, s.HighMilliseconds) == 0:
		return nil, invalid("latency protection needs a high mark, in writes, bytes or time")
	case q.Connections != nil && (s.Connections < 1 || s.Connections > maxConnections):
		return nil, invalid("a link must have 1 to %d connections", maxConnections)
	case q.GetEveryWrite() && s.Synchronous == 0:
		return nil, invalid("writes wait only on a synchronous link: set synchronous to override or fail, too")
	}
	return s, nil
}

// logFailureOf is an index of logFailureNames.
func logFailureOf(s *replicapb.Settings) int32 {
	if s.GetReplaceLog() {
		return 1
	}
	return 0
}

func checkBandwidth(n int64) error {
	if n != 0 && n < minBandwidth {
		return invalid("the bandwidth must be 0 (no limit), or at least 8 KiB a second; " +
			"holdfast replica pause stops a link")
	}
	return nil
}

func setWindows(s *replicapb.Settings, q *v1.ReplicaSettings) error {
	if q.NoWindows && len(q.Windows) > 0 || len(q.Windows) > maxWindows {
		return invalid("give either no windows, or up to %d", maxWindows)
	}
	if q.NoWindows || len(q.Windows) > 0 {
		s.Windows = nil
	}
	for _, w := range q.Windows {
		from, early := records.MinuteOf(w.From)
		to, late := records.MinuteOf(w.To)
		if err := cmp.Or(early, late, checkBandwidth(w.Bandwidth)); err != nil {
			return err
		}
		s.Windows = append(s.Windows, &replicapb.Window{From: from, To: to, Bandwidth: w.Bandwidth})
	}
	return nil
}

func milliseconds(n int64) *durationpb.Duration {
	return durationpb.New(time.Duration(n) * time.Millisecond)
}

func settingsInfo(s *replicapb.Settings) *v1.ReplicaSettings {
	info := &v1.ReplicaSettings{
		Synchronous: new(wordFor(protectionNames, s.GetSynchronous())), EveryWrite: new(s.GetEveryWrite()),
		LogProtection:     new(wordFor(logProtectionNames, s.GetLogProtection())),
		LatencyProtection: new(wordFor(protectionNames, s.GetLatencyProtection())),
		HighWrites:        new(s.GetHighWrites()), LowWrites: new(s.GetLowWrites()), HighBytes: new(s.GetHighBytes()),
		HighLag: milliseconds(s.GetHighMilliseconds()), Bandwidth: new(s.GetBandwidth()),
		Compression: new(wordFor(compressionNames, s.GetCompression())), Connections: new(max(s.GetConnections(), 1)),
		Timeout:    milliseconds(cmp.Or(int64(s.GetTimeout()), usualTimeout.Milliseconds())),
		LogFailure: new(wordFor(logFailureNames, logFailureOf(s))),
	}
	for _, w := range s.GetWindows() {
		info.Windows = append(info.Windows,
			&v1.BandwidthWindow{From: records.Clock(w.From), To: records.Clock(w.To), Bandwidth: w.Bandwidth})
	}
	return info
}
