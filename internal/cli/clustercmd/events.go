package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/notify/eventcode"
)

func eventsCommand(a *kit.App) *cobra.Command {
	var follow bool
	var since, until, level string
	var limited func() bool
	q := &v1.ListEventsRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "events", Short: "Show what happened, oldest first", Args: kit.Args(0, 0),
		Long: `Show the newest 1000 events, or all in the requested period, oldest first. Each node
stores its own history. A line marks events that this node lacks.`,
		Example: "  holdfast events --since 2h --severity error\n  holdfast events --code node. --limit 20\n  " +
			"holdfast events --group web --follow",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			if err := eventFilter(q, since, until, level, time.Now()); err != nil {
				return err
			}
			if since == "" && until == "" && !limited() {
				q.Limit = newestEvents
			}
			if follow {
				if until != "" {
					return kit.Usage("--follow runs until you interrupt it: omit --until")
				}
				return FollowEvents(ctx, a, c, q)
			}
			m, err := allEvents(ctx, c, q)
			if err != nil {
				return err
			}
			return a.Show("events/1", m, func(w io.Writer) { writeEventLog(w, m, q) })
		}),
	})
	f := c.Flags()
	limited = func() bool { return f.Changed("limit") }
	f.BoolVar(&follow, "follow", false, "keep printing new events")
	f.StringVar(&since, "since", "", "from this time on (10m, 2026-01-31T12:00:00Z), or after this number (120)")
	f.StringVar(&level, "severity", "", "at least: information, warning, error or critical")
	f.StringVar(&until, "until", "", "before this time (10m, 2026-01-31T12:00:00Z), or before this number (120)")
	f.StringArrayVar(&q.Codes, "code", nil, "only codes with this prefix (resource.faulted, audit); may be repeated")
	f.StringVar(&q.Group, "group", "", "of this group only")
	f.StringVar(&q.Resource, "resource", "", "of this resource only")
	a.NamesFlag(c, "group", kit.GroupNames)
	a.NamesFlag(c, "resource", kit.ResourceNames)
	kit.Must(c.RegisterFlagCompletionFunc("code",
		cobra.FixedCompletions(eventcode.Beginnings(), cobra.ShellCompDirectiveNoFileComp)))
	a.NodeFlag(c, &q.Node, "node", "of this node only")
	f.Uint32VarP(&q.Limit, "limit", "n", 0,
		"show only this many of the newest; 0: all (default 1000, or all with --since or --until)")
	a.FieldFlag(c, "severity", "Notifier", "severity")
	return c
}

// newestEvents are shown when nothing else is asked for.
const newestEvents = 1000

// allEvents that were asked for, in as many answers as that takes.
func allEvents(ctx context.Context, c *kit.Client, q *v1.ListEventsRequest) (*v1.ListEventsResponse, error) {
	m, err := kit.Call(ctx, c, c.Events.List, q)
	for err == nil && m.GetMoreBefore() != 0 && (q.GetLimit() == 0 || len(m.GetEvents()) < int(q.GetLimit())) {
		before := proto.CloneOf(q)
		before.Before = m.GetMoreBefore()
		if q.GetLimit() != 0 {
			before.Limit = q.GetLimit() - uint32(len(m.GetEvents()))
		}
		var older *v1.ListEventsResponse
		if older, err = kit.Call(ctx, c, c.Events.List, before); err == nil {
			m.Events, m.Gaps = append(older.GetEvents(), m.GetEvents()...), append(older.GetGaps(), m.GetGaps()...)
			m.MoreBefore = older.GetMoreBefore()
		}
	}
	return m, err
}

// writeEventLog has a line per event, and one where events are missing.
func writeEventLog(w io.Writer, m *v1.ListEventsResponse, q *v1.ListEventsRequest) {
	kit.Heading(w, m.GetSource())
	gaps := m.GetGaps()
	tell := func(before uint64) {
		for len(gaps) > 0 && (before == 0 || gaps[0].GetFirst() < before) {
			fmt.Fprintf(w, "-   events %d to %d are not kept on %s\n", gaps[0].GetFirst(), gaps[0].GetLast(),
				m.GetSource().GetNode())
			gaps = gaps[1:]
		}
	}
	for _, e := range m.GetEvents() {
		tell(e.GetNumber())
		fmt.Fprintln(w, eventLine(e, q))
	}
	tell(0)
}

// eventLine adds the API's procedure for somebody who has asked for audit events. Scripts search for that.
func eventLine(e *v1.Event, q *v1.ListEventsRequest) string {
	if len(q.GetCodes()) == 0 || e.GetProcedure() == "" {
		return groupcmd.EventLine(e)
	}
	return groupcmd.EventLine(e) + "  [" + e.GetProcedure() + "]"
}

// eventFilter reads --since, --until and --severity.
func eventFilter(q *v1.ListEventsRequest, since, until, level string, now time.Time) error {
	var err error
	if q.SinceMs, q.After, err = pointInLog("--since", since, now); err != nil {
		return err
	}
	if q.UntilMs, q.Before, err = pointInLog("--until", until, now); err != nil {
		return err
	}
	if level == "" {
		return nil
	}
	for n := range v1.Severity_name {
		if s := v1.Severity(n); n != 0 && protoyaml.EnumName(s) == level {
			q.AtLeast = s
			return nil
		}
	}
	return kit.Usage("--severity %s: use information, warning, error or critical", level)
}

// pointInLog is a time, or the number of an event.
func pointInLog(flag, text string, now time.Time) (ms int64, number uint64, err error) {
	if text == "" {
		return 0, 0, nil
	}
	if n, err := strconv.ParseUint(strings.TrimPrefix(text, "#"), 10, 64); err == nil {
		return 0, n, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d).UnixMilli(), 0, nil
	}
	for _, layout := range []string{groupcmd.EventTime, time.RFC3339, "2006-01-02 15:04:05", "2006-01-02T15:04:05",
		"2006-01-02 15:04", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.TrimSpace(text), time.Local); err == nil {
			return t.UnixMilli(), 0, nil
		}
	}
	return 0, 0, kit.Usage("%s %s: write how long ago (10m), a time (2026-01-31T12:00:00Z, or 2026-01-31 12:00 in "+
		"local time), or the number of an event (120)", flag, text)
}

// FollowEvents prints events as they come, for programs one JSON object per
// line. When the daemon restarts it goes on after the last one shown.
func FollowEvents(ctx context.Context, a *kit.App, c *kit.Client, q *v1.ListEventsRequest) error {
	connected := false
	for {
		stream, err := c.Events.Follow(ctx, &v1.FollowEventsRequest{Filter: q})
		admitted := false // a daemon that is still catching up may not know the user yet
		if err == nil {
			for stream.Receive() {
				connected, admitted = true, true
				if err := writeEvents(a, stream.Msg(), q); err != nil {
					return err
				}
			}
			err = stream.Err()
			stream.Close()
		}
		var e *connect.Error
		switch {
		case ctx.Err() != nil:
			return nil // ended by whoever called it
		case err != nil && !connected, admitted && errors.As(err, &e) &&
			kit.DetailOf(e).GetCode() == errcode.NotAllowed:
			return c.Failed(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(kit.Reconnect):
		}
	}
}

func writeEvents(a *kit.App, m *v1.FollowEventsResponse, q *v1.ListEventsRequest) error {
	for _, g := range m.GetGaps() {
		fmt.Fprintf(a.Err, "events %d to %d can't be shown: this node does not have them\n", g.GetFirst(), g.GetLast())
	}
	opts := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: "event/1"}}, Full: true}
	for _, e := range m.GetEvents() {
		var line []byte
		switch a.Output {
		case "json":
			line = opts.JSONLine(e)
		case "yaml":
			line = append([]byte("---\n"), opts.YAML(e)...)
		default:
			line = []byte(eventLine(e, q) + "\n")
		}
		if _, err := a.Out.Write(line); err != nil {
			return err
		}
		q.After = max(q.GetAfter(), e.GetNumber())
	}
	q.Limit = 0
	return nil
}
