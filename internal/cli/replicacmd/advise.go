package replicacmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/volume/advisor"
)

// adviceFlags are those of "replica advise".
type adviceFlags struct {
	advisor.Question
	collect, forget, export bool
	files, devices          []string
	counters, dates         string
	last                    time.Duration
	svg                     string
}

func parseFactor(text string) (float64, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || !(f >= 0.01 && f <= 1000) {
		return 0, errors.New("write a factor from 0.01 to 1000, such as 1.5")
	}
	return f, nil
}

func replicaAdvise(a *kit.App) *cobra.Command {
	o := &adviceFlags{Question: advisor.Question{Outage: 4 * time.Hour, Lag: 30 * time.Second}}
	c := a.WithOutput(&cobra.Command{
		Use: "advise [REPLICA... | GROUP/VOLUME...]", Short: "Say how large the log must be, and how fast the link",
		Args: kit.Args(0, volumecmd.MaxNamed), ValidArgsFunction: anywhere(a, kit.VolumeNames),
		Long: `Say how large the log must be, and how fast the link, for the writes that were measured.
Each replica keeps a record of them. For other volumes, begin one with --collect.
Several replicas, volumes or files are added up, as if they shared a link.`,
		Example: `  holdfast replica advise data/db data/log --collect
  holdfast replica advise data/db data/log --outage 1d --lag 10s
  holdfast replica advise data/db --bandwidth 100Mbit --growth 1.5 --svg report.svg
  holdfast replica advise --file samples.csv
  sadf -d -- -d | holdfast replica advise --file - --device sdb`,
	})
	f := c.Flags()
	f.BoolVar(&o.collect, "collect", false, "begin a record of volumes that are not replicated")
	f.BoolVar(&o.forget, "forget", false, "end that record, and delete it")
	f.StringArrayVar(&o.files, "file", nil,
		"read this table, or output of iostat, sar or sadf; - for standard input; may be repeated")
	f.StringSliceVar(&o.devices, "device", nil, "devices in that output whose writes count")
	choiceFlag(c, into(&o.dates), "dates", "how the files mean a date such as 03/04/31",
		string(advisor.DayFirst), string(advisor.MonthFirst))
	choiceFlag(c, into(&o.counters), "counters", "whether the files count for each interval, or have running totals",
		string(advisor.Interval), string(advisor.Total))
	f.Var(parsed("duration", parseSpan, into(&o.last)), "last", "use only the record of this time before now")
	f.Var(parsed("duration", parseSpan, into(&o.Outage)), "outage", "outage that the log must bridge (default 4h)")
	f.Var(parsed("duration", parseSpan, into(&o.Lag)), "lag",
		"time that a Secondary may be behind; 0: any (default 30s)")
	f.Var((*kit.SizeValue)(&o.Loss), "loss", "bytes that a Secondary may be behind")
	f.Var(parsed("rate", kit.ParseBandwidth, into(&o.Bandwidth)), "bandwidth",
		"what if the link had this rate, such as 200Mbit")
	f.Var((*kit.SizeValue)(&o.LogSize), "log-size", "what if the log had this size")
	f.Var(parsed("factor", parseFactor, into(&o.Growth)), "growth", "what if the load were so many times as high")
	f.Var(parsed("factor", parseFactor, into(&o.Compression)), "compression", "what if the data shrank by this factor")
	f.StringVar(&o.svg, "svg", "", "also write a report with pictures to this file")
	f.BoolVar(&o.export, "export", false, "print the samples instead, as a table that --file reads")
	c.RunE = func(c *cobra.Command, args []string) error {
		if o.collect || o.forget {
			only := map[bool]string{true: "collect", false: "forget"}[o.collect]
			if err := onlyFlags(c, "--"+only, only); err != nil {
				return err
			}
			return collectLoad(c.Context(), a, args, o.forget)
		}
		if len(args)+len(o.files) == 0 {
			return kit.Usage("name a replica, volumes, or a table of samples with --file").Hint(c)
		}
		if len(o.devices) > 0 && len(o.files) == 0 {
			return kit.Usage("--device chooses among the devices of a --file").Hint(c)
		}
		if o.Loss > 0 && !f.Changed("lag") {
			o.Lag = 0
		}
		record, err := gatherLoad(c.Context(), a, o, args)
		if err != nil {
			return err
		}
		if o.export {
			_, err := a.Out.Write(record.CSV())
			return err
		}
		return advise(a, strings.Join(append(args, o.files...), ", "), record, o)
	}
	return c
}

func collectLoad(ctx context.Context, a *kit.App, args []string, stop bool) error {
	if len(args) == 0 {
		return kit.Usage("name the volumes, as GROUP/VOLUME")
	}
	group, names, err := volumecmd.InOneGroup(args...)
	if err != nil {
		return err
	}
	v, err := a.DialVolumes()
	if err != nil {
		return err
	}
	q := &v1.CollectLoadRequest{Group: group, Volumes: names, Stop: stop}
	if _, err := kit.Call(ctx, v.Client, v.Loads.Collect, q); err != nil {
		return err
	}
	if stop {
		return a.Did(group, "the writes of "+strings.Join(args, ", ")+" are no longer recorded")
	}
	return a.Did(group, "the writes are recorded; after the busiest days, run holdfast replica advise "+
		strings.Join(args, " "))
}

func gatherLoad(ctx context.Context, a *kit.App, o *adviceFlags, args []string) (advisor.Record, error) {
	var records []advisor.Record
	for _, name := range o.files {
		var text []byte
		var err error
		if name == "-" {
			text, err = io.ReadAll(io.LimitReader(a.In, admin.MaxFile))
		} else {
			text, err = admin.ReadFile(name)
		}
		if len(text) >= admin.MaxFile {
			err = fmt.Errorf("it has %s or more: use a longer interval", kit.Size(admin.MaxFile))
		}
		var r advisor.Record
		if err == nil {
			r, err = advisor.Parse(text, advisor.Options{Counters: advisor.Counters(o.counters),
				Dates: advisor.DateOrder(o.dates), Devices: o.devices, Zone: time.Local})
		}
		if err != nil {
			return nil, kit.Usage("%s: %v", name, err)
		}
		records = append(records, r)
	}
	if len(args) > 0 {
		stored, err := storedLoads(ctx, a, o, args)
		if err != nil {
			return nil, err
		}
		records = append(records, stored...)
	}
	sum := advisor.Sum(records...)
	for o.last > 0 && len(sum) > 0 && time.Since(sum[0].End()) > o.last {
		sum = sum[1:]
	}
	if len(sum) == 0 {
		return nil, &kit.Failure{Code: errcode.Conflict, Message: "nothing was measured in that time",
			Next: "a sample takes ten seconds, and only the Primary's site takes them; try again later"}
	}
	return sum, nil
}

// storedLoads asks for each record once: a volume that is replicated stands for its replica.
func storedLoads(ctx context.Context, a *kit.App, o *adviceFlags, args []string) (records []advisor.Record, _ error) {
	v, err := a.DialVolumes()
	if err != nil {
		return nil, err
	}
	seen, logSize := map[string]bool{}, int64(0)
	for _, arg := range args {
		q, err := loadRequest(ctx, v, arg)
		if err != nil {
			return nil, err
		}
		key := fmt.Sprint(q.Group, "/", q.Replica, q.Volumes)
		if seen[key] {
			continue
		}
		m, err := kit.Call(ctx, v.Client, v.Loads.Advise, q)
		if err != nil {
			return nil, err
		}
		var r advisor.Record
		for _, s := range m.GetSamples() {
			r = append(r, advisor.Sample{Start: localTime(s.GetTime()), Length: s.GetLength().AsDuration(),
				Writes: s.GetWrites(), Bytes: s.GetBytes(), Logged: s.GetLogged(), Peak: s.GetPeak()})
		}
		seen[key], records, o.Size, logSize = true, append(records, r), o.Size+m.GetSize(), m.GetLogSize()
	}
	if len(seen) == 1 && o.LogSize == 0 {
		o.LogSize = logSize
	}
	return records, nil
}

func localTime(t *timestamppb.Timestamp) time.Time { return t.AsTime().Local() }

func loadRequest(ctx context.Context, v *kit.VolumeClient, arg string) (*v1.AdviseRequest, error) {
	ref, err := parseReplica(arg)
	if err != nil {
		return nil, err
	}
	if ref.Name == "" {
		r, err := ShowReplica(ctx, v, ref)
		return &v1.AdviseRequest{Group: ref.Group, Replica: r.GetName()}, err
	}
	all, err := ChooseReplicas(ctx, v, []string{ref.Group})
	q := &v1.AdviseRequest{Group: ref.Group, Volumes: []string{ref.Name}}
	for _, r := range all {
		for _, name := range append(kit.NamesOf(r.GetVolumes()), r.GetName()) {
			if name == ref.Name && q.Replica != ref.Name {
				q.Replica, q.Volumes = r.GetName(), nil
			}
		}
	}
	return q, err
}

func advise(a *kit.App, subject string, r advisor.Record, o *adviceFlags) error {
	advice := advisor.Advise(r, o.Question)
	if a.Output == "json" || a.Output == "yaml" {
		if err := showAdvice(a, r, advice); err != nil {
			return err
		}
	}
	var text strings.Builder
	writeAdvice(&text, r, o.Question, advice)
	plots := []advisor.Plot{
		{Title: "Writes to the log", Curve: advice.Rate, Line: float64(advice.Carries), Legend: "what the link carries",
			Format: func(v float64) string { return kit.Size(int64(v)) + "/s" }},
		{Title: "Backlog of a connected Secondary", Curve: advice.Backlog,
			Format: func(v float64) string { return kit.Size(int64(v)) }},
	}
	if advice.Loss == 0 {
		plots = plots[:1]
	}
	if a.Output == "table" {
		fmt.Fprint(a.Out, text.String())
		for _, p := range plots {
			fmt.Fprint(a.Out, "\n", p.Text())
		}
	}
	if o.svg == "" {
		return nil
	}
	return os.WriteFile(o.svg, advisor.SVG("Replication of "+subject, strings.Split(text.String(), "\n"), plots...),
		0o644)
}

func estimate(d time.Duration) string {
	if d == advisor.Never {
		return "for ever"
	}
	return roughly(d)
}

func writeAdvice(w io.Writer, r advisor.Record, q advisor.Question, a advisor.Advice) {
	var writes, bytes int64
	for _, s := range r {
		writes, bytes = writes+s.Writes, bytes+s.Bytes
	}
	within := listed(OnlyIf(q.Lag > 0, roughly(q.Lag)), OnlyIf(q.Loss > 0, kit.Size(q.Loss)))
	behind := "never behind"
	if a.Loss > 0 {
		behind = fmt.Sprintf("behind by up to %s and %s, at %s", estimate(a.Lag), kit.Size(a.Loss),
			a.Worst.Format(time.DateTime))
	}
	if a.Bandwidth < a.Least {
		behind = "too slow: the backlog grows without end, and no log holds it"
		a.Drain, q.Size, q.LogSize = 0, 0, 0
	}
	kit.Pairs(w,
		[2]string{"Measured", fmt.Sprintf("%s up to %s: %s%s", roughly(r.Length()),
			r[len(r)-1].End().Format(time.DateTime),
			kit.Size(bytes), OnlyIf(writes > 0, " in "+human.Count(int(writes), "write")))},
		[2]string{"The log takes", fmt.Sprintf("%s/s on average, %s/s at the 99th percentile, %s/s at the peak",
			kit.Size(a.Average), kit.Size(a.P99), kit.Size(a.Peak))},
		[2]string{"Link needed", bandwidth(a.Asynchronous) + OnlyIf(within != "", " to stay within "+within) + "; " +
			bandwidth(a.Synchronous) + " to be synchronous"},
		[2]string{"Log needed",
			OnlyIf(a.Bandwidth >= a.Least, kit.Size(a.LogSize)+" for an outage of "+roughly(q.Outage))},
		[2]string{"At " + bandwidth(a.Bandwidth), behind},
		[2]string{"Catching up", OnlyIf(a.Drain > 0, "takes "+estimate(a.Drain)+" after that outage")},
		[2]string{"First copy", OnlyIf(q.Size > 0 && a.Bandwidth > 0,
			"of "+kit.Size(q.Size)+" takes up to "+estimate(a.FirstCopy))},
		[2]string{"A log of " + kit.Size(q.LogSize), OnlyIf(q.LogSize > 0 && a.Bridges != advisor.Never,
			"bridges "+estimate(a.Bridges))})
	if r.Length() < 7*24*time.Hour {
		fmt.Fprintln(w, "That is less than a week of samples, so it may lack the busiest hours.")
	}
	if writes == 0 && bytes > 0 {
		fmt.Fprintln(w, "The samples do not count writes. Each costs up to 8 KiB more in the log.")
	}
}

// showAdvice for programs. Sizes are bytes, rates bytes a second, and a time of -1 never ends.
func showAdvice(a *kit.App, r advisor.Record, v advisor.Advice) error {
	seconds := func(d time.Duration) float64 {
		if d == advisor.Never {
			return -1
		}
		return d.Seconds()
	}
	report := struct {
		Schema       string  `json:"schema" yaml:"schema"`
		Measured     float64 `json:"measuredSeconds" yaml:"measuredSeconds"`
		Average      int64   `json:"averageRate" yaml:"averageRate"`
		P95          int64   `json:"p95Rate" yaml:"p95Rate"`
		P99          int64   `json:"p99Rate" yaml:"p99Rate"`
		Peak         int64   `json:"peakRate" yaml:"peakRate"`
		Least        int64   `json:"leastBandwidth" yaml:"leastBandwidth"`
		Asynchronous int64   `json:"asynchronousBandwidth" yaml:"asynchronousBandwidth"`
		Synchronous  int64   `json:"synchronousBandwidth" yaml:"synchronousBandwidth"`
		Bandwidth    int64   `json:"bandwidth" yaml:"bandwidth"`
		Loss         int64   `json:"worstLoss" yaml:"worstLoss"`
		Lag          float64 `json:"worstLagSeconds" yaml:"worstLagSeconds"`
		LogSize      int64   `json:"logSize" yaml:"logSize"`
		Drain        float64 `json:"catchUpSeconds" yaml:"catchUpSeconds"`
		Bridges      float64 `json:"bridgedSeconds" yaml:"bridgedSeconds"`
		FirstCopy    float64 `json:"firstCopySeconds" yaml:"firstCopySeconds"`
	}{"advice/1", seconds(r.Length()), v.Average, v.P95, v.P99, v.Peak, v.Least, v.Asynchronous, v.Synchronous,
		v.Bandwidth, v.Loss, seconds(v.Lag), v.LogSize, seconds(v.Drain), seconds(v.Bridges), seconds(v.FirstCopy)}
	if a.Output == "yaml" {
		return yaml.NewEncoder(a.Out).Encode(report)
	}
	out := json.NewEncoder(a.Out)
	out.SetIndent("", "  ")
	return out.Encode(report)
}
