package volumecmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func DialIod(a *kit.App) (*kit.Client, iodpb.IodServiceClient, error) {
	address, err := a.Beside("iod.sock")
	if err != nil {
		return nil, nil, err
	}
	return dialIodAt(a, address)
}

func dialIodAt(a *kit.App, address string) (*kit.Client, iodpb.IodServiceClient, error) {
	h, base, err := a.Transport(address)
	if err != nil {
		return nil, nil, err
	}
	return &kit.Client{Address: address}, iodpb.NewIodServiceClient(h, base), nil
}

// IodCommands look into the data path itself, also while vold is down.
func IodCommands(a *kit.App) []*cobra.Command {
	var runDir string
	dial := func() (*kit.Client, iodpb.IodServiceClient, error) {
		if runDir == "" || a.Remote() { // DialIod refuses another machine
			return DialIod(a)
		}
		socket, err := filepath.Abs(filepath.Join(runDir, "iod.sock"))
		if err != nil {
			return nil, nil, err
		}
		return dialIodAt(a, socket)
	}
	ask := func(f func(ctx context.Context, c *kit.Client, iod iodpb.IodServiceClient,
		args []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			c, iod, err := dial()
			if err != nil {
				return err
			}
			return f(cmd.Context(), c, iod, args)
		}
	}
	table := a.WithOutput(&cobra.Command{
		Use: "table [VOLUME]", Short: "Show how the data path maps volumes to disks", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: ask(func(ctx context.Context, c *kit.Client, iod iodpb.IodServiceClient, args []string) error {
			m, err := kit.Call(ctx, c, apiclient.Simple(iod.State), &iodpb.StateRequest{})
			if err != nil {
				return err
			}
			keepVolume(m, args)
			disks := map[string]string{}
			for _, d := range m.GetDisks() {
				disks[string(d.GetId())] = d.GetPath()
			}
			return a.Show("iod-table/1", m, func(w io.Writer) {
				for _, v := range m.GetVolumes() {
					fmt.Fprintf(w, "%s  %s, blocks of %d bytes, generation %d\n", v.GetTable().GetName(),
						kit.Size(v.GetTable().GetRoot().GetLength()), v.GetTable().GetBlockSize(),
						v.GetTable().GetGeneration())
					writeTarget(w, v.GetTable().GetRoot(), "  ", disks)
				}
			})
		}),
	})
	stats := a.WithOutput(&cobra.Command{
		Use: "stats [VOLUME]", Short: "Show what the data path has done since its start", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: ask(func(ctx context.Context, c *kit.Client, iod iodpb.IodServiceClient, args []string) error {
			m, err := kit.Call(ctx, c, apiclient.Simple(iod.State), &iodpb.StateRequest{})
			if err != nil {
				return err
			}
			keepVolume(m, args)
			return a.Show("iod-stats/1", m, func(w io.Writer) {
				rows := [][]string{{"", "READS", "MEAN", "BYTES", "WRITES", "MEAN", "BYTES", "FLUSHES", "ERRORS",
					"IN FLIGHT"}}
				for _, v := range m.GetVolumes() {
					rows = append(rows, counters(v.GetTable().GetName(), v.GetCounters()))
				}
				for _, d := range m.GetDisks() {
					rows = append(rows, counters(d.GetPath(), d.GetCounters()))
				}
				tableOf(w, rows)
			})
		}),
	})
	loops := a.WithOutput(&cobra.Command{
		Use: "loops", Short: "Show which disk groups share a processor", Args: kit.Args(0, 0),
		RunE: ask(func(ctx context.Context, c *kit.Client, iod iodpb.IodServiceClient, _ []string) error {
			m, err := kit.Call(ctx, c, apiclient.Simple(iod.State), &iodpb.StateRequest{})
			if err != nil {
				return err
			}
			return a.Show("iod-loops/1", &iodpb.StateResponse{Loops: m.Loops}, func(w io.Writer) { writeLoops(w, m) })
		}),
	})
	var most uint32
	trace := a.WithOutput(&cobra.Command{
		Use: "trace", Short: "Show the last requests, newest last", Args: kit.Args(0, 0),
		RunE: ask(func(ctx context.Context, c *kit.Client, iod iodpb.IodServiceClient, _ []string) error {
			m, err := kit.Call(ctx, c, apiclient.Simple(iod.Trace), &iodpb.TraceRequest{Most: most})
			if err != nil {
				return err
			}
			state, err := kit.Call(ctx, c, apiclient.Simple(iod.State), &iodpb.StateRequest{})
			if err != nil {
				return err
			}
			names := map[string]string{}
			for _, v := range state.GetVolumes() {
				names[string(v.GetTable().GetVolume())] = v.GetTable().GetName()
			}
			return a.Show("iod-trace/1", m, func(w io.Writer) {
				rows := [][]string{{"SINCE BOOT", "VOLUME", "REQUEST", "OFFSET", "LENGTH", "TOOK", "ERROR"}}
				for _, r := range m.GetRecords() {
					name := cmp.Or(names[string(r.GetVolume())], hex.EncodeToString(r.GetVolume()))
					rows = append(rows,
						[]string{fmt.Sprintf("%.6f", time.Duration(r.GetAt()).Seconds()), name, r.GetOp(),
							strconv.FormatInt(r.GetOffset(), 10), strconv.FormatInt(r.GetLength(), 10),
							kit.SpanOf(time.Duration(r.GetTook())), r.GetError()})
				}
				tableOf(w, rows)
			})
		}),
	})
	trace.Flags().Uint32Var(&most, "most", 50, "how many")
	all := []*cobra.Command{table, stats, loops, trace}
	for _, c := range all {
		c.Flags().StringVar(&runDir, "run-dir", "", "iod's directory for sockets, if the API's socket is elsewhere")
	}
	return all
}

func tableOf(w io.Writer, rows [][]string) { kit.Table(w, rows...) }

// keepVolume leaves only the volume that was named, if one was. No site's key is ever shown.
func keepVolume(m *iodpb.StateResponse, args []string) {
	for _, v := range m.GetVolumes() {
		if replica := v.GetTable().GetReplica(); replica != nil {
			replica.Key = nil
		}
	}
	if len(args) == 0 {
		return
	}
	var keep []*iodpb.VolumeState
	for _, v := range m.GetVolumes() {
		if v.GetTable().GetName() == args[0] {
			keep = append(keep, v)
		}
	}
	m.Volumes = keep
}

func counters(name string, c *iodpb.Counters) []string {
	mean := func(total, n int64) string {
		if n == 0 {
			return ""
		}
		return kit.SpanOf(time.Duration(total/n) * time.Microsecond)
	}
	n := func(v int64) string { return strconv.FormatInt(v, 10) }
	return []string{name, n(c.GetReads()), mean(c.GetReadTime(), c.GetReads()), kit.Size(c.GetReadBytes()),
		n(c.GetWrites()), mean(c.GetWriteTime(), c.GetWrites()), kit.Size(c.GetWriteBytes()),
		n(c.GetFlushes()), n(c.GetErrors()), n(c.GetInFlight())}
}

// writeTarget draws a table as a tree.
func writeTarget(w io.Writer, t *tablepb.Target, indent string, disks map[string]string) {
	line := func(format string, args ...any) { fmt.Fprintf(w, indent+format+"\n", args...) }
	below := func(list []*tablepb.Target) {
		for _, t := range list {
			writeTarget(w, t, indent+"  ", disks)
		}
	}
	switch k := t.GetKind().(type) {
	case *tablepb.Target_Extent:
		line("%s of %s from byte %d on", kit.Size(t.GetLength()), disks[string(k.Extent.GetDisk())],
			k.Extent.GetOffset())
	case *tablepb.Target_Concat:
		line("concat, %s", kit.Size(t.GetLength()))
		below(k.Concat.GetParts())
	case *tablepb.Target_Stripe:
		line("stripe, %s in units of %s", kit.Size(t.GetLength()), kit.Size(int64(k.Stripe.GetUnit())))
		below(k.Stripe.GetColumns())
	case *tablepb.Target_Mirror:
		line("mirror, %s in regions of %s", kit.Size(t.GetLength()), kit.Size(int64(k.Mirror.GetRegion())))
		for _, p := range k.Mirror.GetPlexes() {
			fmt.Fprintf(w, "%s  plex %d, %s\n", indent, p.GetNumber(), kit.Word(p.GetState()))
			writeTarget(w, p.GetData(), indent+"    ", disks)
		}
	case *tablepb.Target_Relayout:
		line("relayout, %s; the second layout has %s", kit.Size(t.GetLength()), kit.Size(k.Relayout.GetBorder()))
		below([]*tablepb.Target{k.Relayout.GetFrom(), k.Relayout.GetTo()})
	case *tablepb.Target_Shift:
		from, to := k.Shift.GetFrom(), k.Shift.GetTo()
		line("%s of %s from byte %d on, moving to byte %d of %s", kit.Size(t.GetLength()),
			disks[string(from.GetDisk())], from.GetOffset(), to.GetOffset(), disks[string(to.GetDisk())])
	case *tablepb.Target_Missing:
		line("%s missing: %s", kit.Size(t.GetLength()), k.Missing.GetReason())
	default:
		line("%s of zeroes", kit.Size(t.GetLength()))
	}
}
