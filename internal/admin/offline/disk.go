// Package offline answers questions without a cluster: from a disk, from files, or from a lone volume manager.
package offline

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// DiskSchema of the result of inspect disk.
const DiskSchema = "inspect-disk/1"

// report in a form for programs. Configuration is what `dg restore` takes.
type report struct {
	Schema        string          `json:"schema"`
	Path          string          `json:"path"`
	Bytes         int64           `json:"bytes"`
	Disk          string          `json:"disk,omitempty"`
	Group         string          `json:"group,omitempty"`
	Records       []record        `json:"records"`
	Header        json.RawMessage `json:"header,omitempty"`
	Configuration json.RawMessage `json:"configuration,omitempty"`
	// Problem says why the disk can't be used; empty: it can.
	Problem string `json:"problem,omitempty"`
}

// record on the disk.
type record struct {
	Name    string `json:"name"`
	Address int64  `json:"address"`
	Says    string `json:"says,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// InspectDisk writes what its records say. It fails unless the disk is as it should be.
func InspectDisk(ctx context.Context, w io.Writer, path string, asJSON bool) error {
	v, size, err := disks.Inspect(ctx, path)
	if err != nil {
		return err
	}
	r := &report{Schema: DiskSchema, Path: path, Bytes: size}
	for i, h := range v.Headers {
		r.add(fmt.Sprintf("header, copy %d", i), ondisk.HeaderAddress(i), v.HeaderErrs[i],
			func() string { return fmt.Sprintf("sequence %d", h.GetSequence()) })
	}
	var config *ondisk.Config
	if v.View != nil {
		config = r.records(v.View)
		r.Disk = v.View.Disk.String()
		r.Header = raw(v.View.DiskHeader)
	}
	switch {
	case v.Foreign():
		r.Problem = "it is not a disk of Holdfast: " + v.Err.Error()
	case v.Guessed:
		r.Problem = "no copy of its header can be used; what follows was found where disks of this size have it: " +
			v.Err.Error()
	case v.Err != nil && v.View == nil:
		r.Problem = "stopped at the header, and found nothing behind it: it " + v.Err.Error()
	case v.Err != nil:
		r.Problem = "it " + v.Err.Error()
	case v.View.Lost() != nil:
		r.Problem = v.View.Lost().Error()
	}
	if config != nil {
		shown := proto.CloneOf(config.Group)
		if shown.Site != nil { // a report is passed on
			shown.Site.Key, shown.Site.LaterKeys, shown.Site.Invitations = nil, nil, nil
		}
		r.Configuration = raw(shown)
		r.Group = config.GetName()
		if err := diskgroup.Check(config.Group); err != nil && r.Problem == "" {
			r.Problem = "its configuration is invalid: " + err.Error()
		}
	}
	if asJSON {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		err = e.Encode(r)
	} else {
		_, err = io.WriteString(w, text(r, v.View, config))
	}
	if err == nil && r.Problem != "" {
		err = fmt.Errorf("%s can't be used as it is: %s", path, r.Problem)
	}
	return err
}

func raw(m proto.Message) json.RawMessage {
	b, err := protojson.Marshal(m)
	if err != nil {
		return nil // text that is no UTF-8: the table shows it
	}
	return b
}

func (r *report) add(name string, at int64, err error, says func() string) {
	one := record{Name: name, Address: at}
	if err != nil {
		one.Problem = err.Error()
	} else {
		one.Says = says()
	}
	r.Records = append(r.Records, one)
}

// records behind the header; the newest configuration is returned.
func (r *report) records(v *ondisk.View) (newest *ondisk.Config) {
	for i, c := range v.Configs {
		r.add(fmt.Sprintf("configuration, slot %d", i), v.Layout.Slots[i].Offset, v.ConfigErrs[i], func() string {
			return fmt.Sprintf("generation %d.%d, %s", c.GetEpoch(), c.GetGeneration(), caused(c.GetCause()))
		})
	}
	for i, m := range v.Marks {
		r.add(fmt.Sprintf("mark %d", i), ondisk.MarkAddress(i), v.MarkErrs[i], func() string {
			return fmt.Sprintf("generation %d.%d was decided", m.GetEpoch(), m.GetGeneration())
		})
	}
	if s := v.Slot(); s >= 0 {
		newest = v.Configs[s]
	}
	return newest
}

func caused(c *recordpb.Cause) string {
	s := fmt.Sprintf("%q", c.GetAction())
	if c.GetActor() != "" {
		s += " by " + c.GetActor()
	}
	if c.GetTime() != nil {
		s += " at " + c.GetTime().AsTime().Format("2006-01-02 15:04:05")
	}
	return s
}

func text(r *report, v *ondisk.View, config *ondisk.Config) string {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	row := func(name, format string, args ...any) {
		fmt.Fprintf(t, "%s:\t%s\n", name, printable.Line(fmt.Sprintf(format, args...)))
	}
	row("Path", "%s", r.Path)
	row("Size", "%d bytes", r.Bytes)
	if v != nil {
		row("Disk", "%s", r.Disk)
		if f := v.GetFingerprint(); f != "" {
			row("Made on", "%s", f)
		}
		if id := v.GroupID(); !id.IsZero() {
			row("Group", "%s (%v), which calls it %s", v.GetGroupName(), id, v.GetDiskName())
			row("Lock", "%s", lock(v.GetLock()))
		}
		row("Volumes", "%d bytes from %d on", v.Layout.Public.Length, v.Layout.Public.Offset)
	}
	_ = t.Flush() // into a strings.Builder
	fmt.Fprintln(&b)
	fmt.Fprintln(t, "RECORD\tAT\tSAYS")
	for _, one := range r.Records {
		says := one.Says
		if one.Problem != "" {
			says = "! " + one.Problem
		}
		fmt.Fprintf(t, "%s\t%d\t%s\n", one.Name, one.Address, printable.Line(says))
	}
	_ = t.Flush()
	if config != nil {
		fmt.Fprintf(&b, "\nConfiguration of group %s, generation %d.%d\n",
			printable.Line(config.GetName()), config.GetEpoch(), config.GetGeneration())
		fmt.Fprintln(t, "DISK\tIDENTITY\tSIZE\tCOPY\tLAST SEEN")
		for _, d := range config.GetDisks() {
			copies := "-"
			if diskgroup.HasCopy(config.Group, d.GetId()) {
				copies = "yes"
			}
			fmt.Fprintf(t, "%s\t%x\t%d\t%s\t%s\n", printable.Line(d.GetName()), d.GetId(), d.GetSize(), copies,
				printable.Line(d.GetLastHost()+":"+d.GetLastPath()))
		}
		_ = t.Flush()
		if len(config.GetVolumes()) > 0 {
			fmt.Fprintln(t, "VOLUME\tSIZE\tPLEXES")
			for _, one := range config.GetVolumes() {
				var plexes []string
				for _, p := range one.GetPlexes() {
					plexes = append(plexes, fmt.Sprintf("%d %s", p.GetNumber(),
						strings.ToLower(strings.TrimPrefix(p.GetState().String(), "PLEX_STATE_"))))
				}
				fmt.Fprintf(t, "%s\t%d\t%s\n",
					printable.Line(one.GetName()), one.GetLength(), strings.Join(plexes, ", "))
			}
			_ = t.Flush()
		}
	}
	return b.String()
}

func lock(l *recordpb.Lock) string {
	since := ""
	if l.GetSince() != nil {
		since = " since " + l.GetSince().AsTime().Format("2006-01-02 15:04:05")
	}
	switch l.GetState() {
	case recordpb.LockState_LOCK_STATE_HELD:
		return fmt.Sprintf("imported by host %s (%x)%s, epoch %d", l.GetHostName(), l.GetHost(), since, l.GetEpoch())
	case recordpb.LockState_LOCK_STATE_RESERVED:
		return fmt.Sprintf("deported to host %s (%x)%s", l.GetHostName(), l.GetHost(), since)
	case recordpb.LockState_LOCK_STATE_DESTROYED:
		return "the group was destroyed" + since
	}
	return "free" + since
}
