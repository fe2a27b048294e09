package replicacmd

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// textValue is a flag that a function takes.
type textValue struct {
	kind string
	set  func(string) error
}

func (t textValue) Type() string          { return t.kind }
func (t textValue) String() string        { return "" }
func (t textValue) Set(text string) error { return t.set(text) }

// parsed is a flag of a kind that parse reads.
func parsed[T any](kind string, parse func(string) (T, error), set func(T)) textValue {
	return textValue{kind, func(text string) error {
		value, err := parse(text)
		if err == nil {
			set(value)
		}
		return err
	}}
}

func into[T any](to *T) func(T)      { return func(v T) { *to = v } }
func optional[T any](to **T) func(T) { return func(v T) { *to = &v } }

func intoDuration(to **durationpb.Duration) func(time.Duration) {
	return func(d time.Duration) { *to = durationpb.New(d) }
}

// bandwidth in bits, as networks are sold.
func bandwidth(bytes int64) string {
	bits, unit := float64(bytes)*8, 0
	units := []string{"", "k", "M", "G", "T", "P", "E"}
	for ; bits >= 999.5 && unit < len(units)-1; unit++ {
		bits /= 1000
	}
	return strconv.FormatFloat(bits, 'g', 3, 64) + " " + units[unit] + "bit/s"
}

// parseSpan reads a duration, which may begin with whole days.
func parseSpan(text string) (time.Duration, error) {
	var days uint64
	var err error
	if before, after, has := strings.Cut(text, "d"); has {
		days, err = strconv.ParseUint(before, 10, 12)
		if text = after; text == "" {
			text = "0"
		}
	}
	d, bad := time.ParseDuration(text)
	if err != nil || bad != nil || d < 0 || d > 1<<62 {
		return 0, errors.New("write a time such as 30s, 10m, 4h or 2d")
	}
	return d + time.Duration(days)*24*time.Hour, nil
}

// roughly writes a time that is an estimate.
func roughly(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		d = d.Round(time.Hour)
		return fmt.Sprintf("%dd", d/day) + OnlyIf(d%day > 0, kit.SpanOf(d%day))
	case d >= time.Hour:
		d = d.Round(time.Minute)
	case d >= 10*time.Second:
		d = d.Round(time.Second)
	case d >= time.Second:
		d = d.Round(100 * time.Millisecond)
	default:
		d = d.Round(time.Millisecond)
	}
	return kit.SpanOf(d)
}

func OnlyIf(so bool, text string) string {
	if so {
		return text
	}
	return ""
}

// listed joins the parts that are not empty.
func listed(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
}

func choiceFlag(c *cobra.Command, set func(string), name, help string, choices ...string) {
	c.Flags().Var(textValue{strings.Join(choices, "|"), func(text string) error {
		if !slices.Contains(choices, text) {
			return fmt.Errorf("use one of %s", strings.Join(choices, ", "))
		}
		set(text)
		return nil
	}}, name, help)
	kit.Must(c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)))
}

func parseCount(text string) (int64, error) {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, errors.New("write a whole number from 0 up")
	}
	return int64(n), nil
}

var windowForm = regexp.MustCompile(`^(\d?\d:\d\d)-(\d?\d:\d\d)=(.+)$`)

func addWindow(s *v1.ReplicaSettings, text string) error {
	if text == "none" && len(s.Windows) == 0 {
		s.NoWindows = true
		return nil
	}
	m := windowForm.FindStringSubmatch(text)
	if m == nil || s.NoWindows {
		return errors.New("write FROM-TO=RATE, as in 08:00-18:00=50Mbit, or only none")
	}
	limit, err := kit.ParseBandwidth(m[3])
	s.Windows = append(s.Windows,
		&v1.BandwidthWindow{From: fmt.Sprintf("%05s", m[1]), To: fmt.Sprintf("%05s", m[2]), Bandwidth: limit})
	return err
}

// settingsFlags set only what the command line names.
func settingsFlags(c *cobra.Command) *v1.ReplicaSettings {
	s, f := &v1.ReplicaSettings{}, c.Flags()
	choiceFlag(c, optional(&s.Synchronous), "synchronous",
		"flushes wait for the Secondary; while it is away, override goes on and fail refuses writes",
		"off", "override", "fail")
	f.VarPF(parsed("bool", strconv.ParseBool, optional(&s.EveryWrite)), "every-write", "",
		"with --synchronous: all writes wait, not only flushes").NoOptDefVal = "true"
	choiceFlag(c, optional(&s.LogProtection), "log-protection",
		"what a full log does; autodcm lets the Secondary catch up by the change map",
		"autodcm", "dcm", "override", "fail", "off")
	choiceFlag(c, optional(&s.LogFailure), "log-failure",
		"when the Primary's log fails: writes fail, or it takes other space for a new log and goes on",
		"fail", "replace")
	choiceFlag(c, optional(&s.LatencyProtection), "latency-protection",
		"writes wait at a high mark; while the Secondary is away, override goes on and fail refuses them",
		"off", "override", "fail")
	f.Var(parsed("count", parseCount, optional(&s.HighWrites)), "high-writes", "high mark: writes behind")
	f.Var(parsed("count", parseCount, optional(&s.LowWrites)), "low-writes", "writes behind at which waiting ends")
	f.Var(parsed("size", kit.ParseSize, optional(&s.HighBytes)), "high-bytes", "high mark: bytes behind")
	f.Var(parsed("duration", parseSpan, intoDuration(&s.HighLag)), "high-lag", "high mark: time behind")
	choiceFlag(c, optional(&s.Compression), "compression", "auto chooses by what is scarce", "auto", "none", "lz4",
		"zstd")
	f.Var(parsed("rate", kit.ParseBandwidth, optional(&s.Bandwidth)), "bandwidth",
		"limit, such as 200Mbit or 25M; 0: none")
	f.Var(textValue{"window", func(text string) error { return addWindow(s, text) }}, "window",
		"limit for a time of day, such as 08:00-18:00=50Mbit; may be repeated; none removes all")
	f.Var(parsed("count", parseCount, func(n int64) { s.Connections = new(uint32(n)) }), "connections",
		"TCP connections, 1 to 16")
	f.Var(parsed("duration", parseSpan, intoDuration(&s.Timeout)), "link-timeout", "silence that ends a connection")
	return s
}

func describeLatency(s *v1.ReplicaSettings) string {
	if s.GetLatencyProtection() == "off" {
		return "off"
	}
	return listed(s.GetLatencyProtection(),
		OnlyIf(s.GetHighWrites() > 0, fmt.Sprintf("from %d writes down to %d", s.GetHighWrites(), s.GetLowWrites())),
		OnlyIf(s.GetHighBytes() > 0, "from "+kit.Size(s.GetHighBytes())),
		OnlyIf(s.GetHighLag().AsDuration() > 0, "from "+kit.Span(s.GetHighLag())))
}

func DescribeLimits(s *v1.ReplicaSettings) string {
	limit := func(n int64) string {
		if n == 0 {
			return "no limit"
		}
		return bandwidth(n)
	}
	parts := []string{limit(s.GetBandwidth())}
	for _, w := range s.GetWindows() {
		parts = append(parts, fmt.Sprintf("%s-%s %s", w.GetFrom(), w.GetTo(), limit(w.GetBandwidth())))
	}
	return listed(parts...)
}

func wantsSynchronous(s *v1.ReplicaSettings) bool {
	return s.GetSynchronous() != "" && s.GetSynchronous() != "off"
}
