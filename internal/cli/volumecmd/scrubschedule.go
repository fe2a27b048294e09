package volumecmd

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const (
	day            = 24 * time.Hour
	scrubEveryHelp = "time between scrubs, such as 7d or 12h; off: no schedule"
)

// intervalValue is a flag that takes a duration, whole days, or "off" for 0.
type intervalValue struct{ to **durationpb.Duration }

func (intervalValue) Type() string   { return "interval" }
func (intervalValue) String() string { return "" }

func (v intervalValue) Set(text string) error {
	every, err := parseInterval(text)
	if err != nil {
		return errors.New("write a time such as 30d or 12h, or off")
	}
	*v.to = durationpb.New(every)
	return nil
}

func parseInterval(text string) (time.Duration, error) {
	if text == "off" {
		return 0, nil
	}
	if number, ok := strings.CutSuffix(text, "d"); ok {
		days, err := strconv.ParseUint(number, 10, 16)
		return time.Duration(days) * day, err
	}
	return time.ParseDuration(text)
}

func scrubText(s *v1.ScrubInfo) string {
	if s == nil {
		return ""
	}
	last := cmp.Or(timeText(s.Last), "never")
	if s.Every == nil {
		return last + "; no schedule"
	}
	every := kit.Span(s.Every)
	if d := s.Every.AsDuration(); d%day == 0 {
		every = fmt.Sprintf("%dd", d/day)
	}
	return fmt.Sprintf("%s; every %s, next %s", last, every, timeText(s.Due))
}

// timeText is empty for nil.
func timeText(t *timestamppb.Timestamp) string { return kit.Clock(t.AsTime().UnixMilli()) }
