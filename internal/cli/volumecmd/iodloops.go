package volumecmd

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// writeLoops shows which disk groups share a processor.
func writeLoops(w io.Writer, state *iodpb.StateResponse) {
	if len(state.GetLoops()) == 0 {
		_, _ = io.WriteString(w, "This iod is of an older release, and has one loop.\n")
		return
	}
	rows := [][]string{{"LOOP", "PROCESSOR TIME", "VOLUMES", "DISK GROUPS"}}
	for i, loop := range state.GetLoops() {
		var groups []string
		for _, id := range loop.GetVolumes() {
			group, _, _ := strings.Cut(state.Volume(id).GetTable().GetName(), "/")
			groups = append(groups, group)
		}
		slices.Sort(groups)
		rows = append(rows, []string{
			strconv.Itoa(i + 1), kit.SpanOf(time.Duration(loop.GetBusy()) * time.Microsecond),
			strconv.Itoa(len(loop.GetVolumes())), strings.Join(slices.Compact(groups), ", "),
		})
	}
	tableOf(w, rows)
}
