package fscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
)

func list(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List cluster file systems, and where they are mounted", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			all, err := kit.Call(ctx, c, c.ClusterFS.List, &v1.ListClusterFSRequest{})
			if err != nil {
				return err
			}
			return a.Show("fs-list/1", all, func(w io.Writer) { writeList(w, all.GetFileSystems()) })
		}),
	})
}

func writeList(w io.Writer, all []*v1.ClusterFS) {
	if len(all) == 0 {
		fmt.Fprintln(w, "There is no cluster file system. holdfast fs create makes one.")
		return
	}
	rows := [][]string{{"VOLUME", "MOUNT POINT", "STATE", "SERVER", "MOUNTED ON"}}
	for _, fs := range all {
		rows = append(rows, []string{
			fs.GetVolume(), strings.Join(pointsOf(fs), " "), stateOf(fs), fs.GetServer(),
			strings.Join(fsconfig.Nodes(fs, (*v1.ClusterFSMount).GetMounted), " "),
		})
	}
	kit.Table(w, rows...)
}

// pointsOf returns where a file system is mounted; if nowhere, where it would be.
func pointsOf(fs *v1.ClusterFS) (points []string) {
	anywhere := slices.ContainsFunc(fs.GetMounts(), (*v1.ClusterFSMount).GetMounted)
	for _, m := range fs.GetMounts() {
		if m.GetMounted() == anywhere && !slices.Contains(points, m.GetMountPoint()) {
			points = append(points, m.GetMountPoint())
		}
	}
	return points
}

func stateOf(fs *v1.ClusterFS) string {
	faulted := fsconfig.Nodes(fs, func(m *v1.ClusterFSMount) bool { return m.GetState() == states.MountFaulted })
	impaired := fsconfig.Nodes(fs, func(m *v1.ClusterFSMount) bool { return m.GetMounted() && m.GetMessage() != "" })
	switch {
	case fs.GetTrouble() != "":
		return "waiting"
	case len(faulted) > 0:
		return "faulted on " + strings.Join(faulted, " ")
	case len(impaired) > 0:
		return "impaired on " + strings.Join(impaired, " ")
	case fsconfig.IsGFS2(fs) && len(fsconfig.Nodes(fs, (*v1.ClusterFSMount).GetMounted)) > 0:
		return "mounted"
	case fs.GetServer() == "":
		return "unmounted"
	}
	return "served"
}

func show(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "show FS", Short: "Show who mounts a file system, who holds locks, and who waits", Args: kit.Args(1, 1),
		Example: "  holdfast fs show data/home\n  holdfast fs show /srv/home",
	}
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error { return r.show(ctx) })
}

func (r run) show(ctx context.Context) error {
	d, err := kit.Call(ctx, r.cluster, r.cluster.Contents.ShowFS, &v1.ShowFSRequest{Fs: r.fs.GetVolume()})
	if err != nil {
		d = &v1.ClusterFSDetails{FileSystem: r.fs, Unknown: err.Error()}
	}
	return r.Show("fs/1", d, func(w io.Writer) { writeDetails(w, d) })
}

func writeDetails(w io.Writer, d *v1.ClusterFSDetails) {
	fs := d.GetFileSystem()
	pairs := [][2]string{{"Volume", fs.GetVolume()}, {"State", stateOf(fs)}, {"Server", fs.GetServer()}}
	switch {
	case fs.GetTrouble() != "":
		pairs[1][1] += ": " + fs.GetTrouble()
	case d.GetUnknown() == "":
		size := fmt.Sprintf("%s, %s free", kit.Size(int64(d.GetSize())), kit.Size(int64(d.GetFree())))
		pairs = append(pairs, [2]string{"Size", size})
	case fs.GetServer() != "":
		pairs = append(pairs, [2]string{"Size, locks", "not known: " + d.GetUnknown()})
	}
	if fsconfig.IsGFS2(fs) {
		pairs[2] = [2]string{"Type", fs.GetType()}
	}
	kit.Pairs(w, pairs...)
	rows := [][]string{{"NODE", "MOUNT POINT", "OPTIONS", "STATE", "GROUP", "NOTE"}}
	for _, m := range fs.GetMounts() {
		state, note := m.GetState(), m.GetMessage()
		if state == states.MountOffline {
			note = ""
		}
		if next := m.GetNextMountPoint(); next != "" && note == "" {
			note = "the next mount is at " + next
		}
		rows = append(rows, []string{m.GetNode(), m.GetMountPoint(), m.GetOptions(), state, m.GetGroup(), note})
	}
	kit.Section(w, "Mounts", rows...)
	rows = [][]string{{"FILE", "LOCK", "NODE", "PROCESS", "WAITS FOR"}}
	for _, l := range d.GetLocks() {
		process, waits := kit.Either(isReservation(l), reservedFor, fmt.Sprint(l.GetPid())), ""
		if other := l.GetWaitsFor(); isReservation(other) {
			waits = reservedFor
		} else if other != nil {
			waits = fmt.Sprintf("process %d on %s", other.GetPid(), other.GetNode())
		}
		rows = append(rows, []string{fileOf(l), kindOf(l), l.GetNode(), process, waits})
	}
	kit.Section(w, "Locks", rows...)
	if d.GetMoreLocks() > 0 {
		fmt.Fprintf(w, "and %d more locks\n", d.GetMoreLocks())
	}
}

// reservedFor stands for the holder of a lock that no node has.
const reservedFor = "NFS clients that may reclaim"

func isReservation(l *v1.FSLock) bool { return l != nil && l.GetNode() == "" && l.GetPid() == 0 }

// fileOf names a lock's file.
func fileOf(l *v1.FSLock) string {
	return cmp.Or(printable.Name(l.GetPath()), fmt.Sprint("inode ", l.GetInode()))
}

func kindOf(l *v1.FSLock) string {
	kind := kit.Either(l.GetExclusive(), "exclusive", "shared")
	switch {
	case l.GetFlock():
		return kind + " flock"
	case l.GetFirst() == 0 && l.GetLast() == math.MaxInt64:
		return kind
	case l.GetLast() == math.MaxInt64:
		return fmt.Sprintf("%s, from byte %d", kind, l.GetFirst())
	}
	return fmt.Sprintf("%s, bytes %d to %d", kind, l.GetFirst(), l.GetLast())
}
