package p2v

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
)

// freezeScript keeps file systems frozen for as long as dots arrive (I3). FAT, which holds boot loaders, can't freeze.
const freezeScript = `for m; do
	shift
	if test "$(stat -fc %T "$m")" = msdos; then sync; else set -- "$@" "$m"; fi
done
frozen=0
trap 'status=$?; for m; do test $((frozen -= 1)) -lt 0 || fsfreeze -u "$m" || status=1; done; exit $status' EXIT
trap '' HUP PIPE
trap 'exit 1' INT TERM
for m; do fsfreeze -f "$m" || exit; frozen=$((frozen + 1)); done
echo ready
while test "$(timeout 60 head -c 1)" = .; do :; done`

const heartbeat = 5 * time.Second

// freeze the file systems that are mounted from the disks.
func (m *Import) freeze(ctx context.Context) (thaw func() error, err error) {
	machine := m.Disks[0].Machine
	points, err := m.mountPoints(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(points) == 0:
		return func() error { return nil }, nil
	case machine.Host == "": // the node may need it to write the copy
		return nil, fmt.Errorf("the source is mounted on this node; unmount %s", strings.Join(points, " and "))
	}
	s, err := machine.open(ctx, freezeScript, points...)
	if err != nil {
		return nil, fmt.Errorf("freeze the file systems of %s: %w", machine.Host, err)
	}
	go func() {
		for range time.Tick(heartbeat) {
			if _, err := io.WriteString(s.in, "."); err != nil {
				return
			}
		}
	}()
	return s.end, nil
}

func (m *Import) mountPoints(ctx context.Context) (points []string, err error) {
	for _, d := range m.Disks {
		if d.device == "" {
			continue
		}
		out, err := d.Machine.Run(ctx, `lsblk -nro MOUNTPOINT "$1"`, d.path)
		if err != nil {
			return nil, err
		}
		for line := range strings.SplitSeq(out, "\n") { // with escapes such as \x20
			point, err := strconv.Unquote(`"` + strings.ReplaceAll(line, `"`, `\"`) + `"`)
			if err == nil && strings.HasPrefix(point, "/") && !slices.Contains(points, point) {
				points = append(points, point)
			}
		}
	}
	return points, nil
}
