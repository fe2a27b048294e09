package replicacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

var ErrNoReplica = &kit.Failure{Code: errcode.NotFound, Message: "there is no replica",
	Next: "holdfast replica pair and holdfast replica create make one"}

const statsLine = "%-8s  %-16s  %-10s  %-15s  %9s  %9s  %9s  %5s  %8s  %9s  %7s\n"

func replicaStats(a *kit.App) *cobra.Command {
	every, rounds := time.Second, int64(0)
	c := a.WithOutput(&cobra.Command{
		Use: "stats [REPLICA]", Short: "Show the traffic of links, once or continuously", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(replicaNames),
		Long: `Show the traffic of links. LOGGED is what the log has taken, DATA what the link has carried,
and WIRE the same after compression. The first lines are totals. With --follow, each later line
has the rates per second since the one before; JSON is one line of totals for each turn.`,
	})
	follow := c.Flags().BoolP("follow", "f", false, "go on until interrupted")
	c.Flags().Var(parsed("duration", parseSpan, into(&every)), "interval", "time between turns (default 1s)")
	c.Flags().Var(parsed("count", parseCount, into(&rounds)), "count", "end after so many turns")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		if every == 0 {
			return kit.Usage("--interval 0: give a time such as 1s")
		}
		if *follow = *follow || rounds > 1 || c.Flags().Changed("interval"); !*follow {
			rounds = 1
		}
		shown := StatsShown{}
		for round := int64(1); ; round++ {
			all, err := ChooseReplicas(ctx, v, args)
			if err == nil && len(all) == 0 && a.Output == "table" {
				return ErrNoReplica
			} else if err == nil {
				err = writeStats(a, all, shown, *follow)
			}
			if ctx.Err() != nil || err == nil && (round == rounds || retry.Sleep(ctx, every) != nil) {
				return nil
			} else if err != nil {
				return err
			}
		}
	})
	return c
}

// StatsShown has the counters of each link at its last line.
type StatsShown map[string]linkCounters

type linkCounters struct {
	at                 time.Time
	logged, data, wire int64
}

func writeStats(a *kit.App, all []*v1.ReplicaInfo, shown StatsShown, follow bool) error {
	m := &v1.ListReplicasResponse{Replicas: all}
	if follow && a.Output != "table" {
		return showInStream(a, "replicas/1", m)
	}
	return a.Show("replicas/1", m, func(w io.Writer) {
		for _, r := range all {
			shown.Write(w, r, LinksOf(r)...)
		}
	})
}

// Write a line for each link, and the header before the first.
func (shown StatsShown) Write(w io.Writer, r *v1.ReplicaInfo, links ...*v1.ReplicaMember) {
	for _, m := range links {
		if len(shown) == 0 {
			fmt.Fprintf(w, statsLine, "TIME", "REPLICA", "SITE", "LINK", "LOGGED", "DATA", "WIRE", "RATIO", "TRIP",
				"BEHIND", "LAG")
		}
		fmt.Fprint(w, shown.Line(r, m, time.Now()))
	}
}

func (shown StatsShown) Line(r *v1.ReplicaInfo, m *v1.ReplicaMember, at time.Time) string {
	t, key := m.GetTraffic(), volumecmd.RefOf(r).String()+" "+m.GetSite()
	now := linkCounters{at, r.GetPosition(), t.GetSent() + t.GetReceived(), t.GetSentWire() + t.GetReceivedWire()}
	was, when, seconds := shown[key], at.Format(time.TimeOnly), at.Sub(shown[key].at).Seconds()
	if shown[key] = now; was.at.IsZero() || now.wire < was.wire || now.logged < was.logged { // or iod has restarted
		was, when, seconds = linkCounters{}, "total", 1
	}
	rate := func(n int64) string { return kit.Size(int64(float64(n) / seconds)) }
	ratio := "-"
	if now.data > was.data && now.wire > was.wire {
		ratio = strconv.FormatFloat(float64(now.data-was.data)/float64(now.wire-was.wire), 'f', 1, 64)
	}
	return fmt.Sprintf(statsLine, when, volumecmd.RefOf(r), m.GetSite(), m.GetState(), rate(now.logged-was.logged),
		rate(now.data-was.data), rate(now.wire-was.wire), ratio, cmp.Or(kit.Span(t.GetRoundTrip()), "-"),
		kit.Size(m.GetBehindBytes()), roughly(m.GetBehind().AsDuration()))
}

// showInStream prints one of many results for programs: a line of JSON, or a document of YAML.
func showInStream(a *kit.App, schema string, m proto.Message) error {
	opts := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: schema}}, Full: true}
	text := opts.JSONLine(m)
	if a.Output == "yaml" {
		text = append([]byte("---\n"), opts.YAML(m)...)
	}
	_, err := a.Out.Write(text)
	return err
}
