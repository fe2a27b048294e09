package lab

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"text/tabwriter"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// ResyncOptions of a bench.
type ResyncOptions struct {
	// Rate of the link, Mbit/s.
	Rate int
	// Missed is what the returning node's disk lacks, MiB.
	Missed int
}

// missedPieces are the places of the volume in which the missed data lies.
const missedPieces = 8

// ResyncBench has a node miss writes to a mirrored volume, and writes a table in Markdown of how its disk gets them over a slow link when the
// node is back. The lab is removed, unless something went wrong.
func ResyncBench(ctx context.Context, w io.Writer, o Options, b ResyncOptions) error {
	piece := b.Missed / missedPieces
	if b.Rate < 1 || piece < 1 {
		return bad("a link has 1 Mbit/s at least, and a node misses %d MiB at least", missedPieces)
	}
	o.Nodes, o.Arbiters, o.Sample, o.LinkRate = 2, 1, "volumes", int64(b.Rate)*1e6
	lab, err := Bring(ctx, o)
	if err != nil {
		return err
	}
	d := &databaseLab{stage: stage{w: io.Discard, lab: lab}}
	if err := d.resync(ctx, w, b, piece); err != nil {
		return fmt.Errorf("%w; the lab is left as it is: holdfast lab logs n1 --name %s, holdfast lab down --name %[2]s", err, lab.Name())
	}
	return lab.Down()
}

func (d *databaseLab) resync(ctx context.Context, w io.Writer, b ResyncOptions, piece int) error {
	if _, err := d.lab.AwaitSettled(ctx); err != nil {
		return err
	}
	nodes := d.lab.Nodes()
	stays, leaves := nodes[0], nodes[1]
	if err := d.mirror(ctx, 4*b.Missed); err != nil {
		return err
	}
	if err := d.await(ctx, stays, v1.VolumeState_VOLUME_STATE_HEALTHY); err != nil {
		return err
	}
	if _, err := d.lab.Kill(leaves); err != nil {
		return err
	}
	// On a busy machine the one that stays can lose its lease for a moment, and the device with it.
	write := fmt.Sprintf("until [ -b %s ]; do sleep 0.1; done; for i in $(seq 0 %d); do dd if=/dev/urandom of=%[1]s bs=1M count=%[3]d seek=$((i*%[4]d)) oflag=direct conv=notrunc; done",
		databaseDevice, missedPieces-1, piece, 4*piece)
	if _, err := d.lab.Output(ctx, stays, "sh", "-ec", write); err != nil {
		return err
	}
	if err := d.lab.Start(leaves); err != nil {
		return err
	}
	if err := d.await(ctx, stays, v1.VolumeState_VOLUME_STATE_SYNCING); err != nil {
		return err
	}
	begin := monotonic()
	if err := d.await(ctx, stays, v1.VolumeState_VOLUME_STATE_HEALTHY); err != nil {
		return err
	}
	took := monotonic() - begin
	copied, err := d.lab.written(ctx, leaves, d.disk(leaves))
	if err != nil {
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintln(t, "| link\t| volume\t| missed\t| copied\t| time\t| share of the link\t|\n| ---\t| ---\t| ---\t| ---\t| ---\t| ---\t|")
	fmt.Fprintf(t, "| %d Mbit/s\t| %d MiB\t| %d MiB\t| %.1f MiB\t| %.1f s\t| %.0f %%\t|\n", b.Rate, 4*b.Missed, piece*missedPieces,
		float64(copied)/(1<<20), took.Seconds(), 100*float64(copied)*8/1e6/took.Seconds()/float64(b.Rate))
	return t.Flush()
}

// written is how many bytes a node's disk was given since the node has booted.
func (l *Lab) written(ctx context.Context, node, path string) (int64, error) {
	p, err := l.rec.Plan.node(node)
	if err != nil {
		return 0, err
	}
	iod := iodpb.NewIodServiceClient(overSocket(filepath.Join(p.RunDir(), "iod.sock")), "http://iod")
	state, err := iod.State(ctx, connect.NewRequest(&iodpb.StateRequest{}))
	if err != nil {
		return 0, err
	}
	for _, d := range state.Msg.Disks {
		if d.Path == path {
			return d.Counters.WriteBytes, nil
		}
	}
	return 0, fmt.Errorf("%s does not have disk %s open", node, path)
}
