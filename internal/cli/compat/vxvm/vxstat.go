package vxvm

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

func vxstat() vxTool {
	return vxTool{Name: "vxstat", short: "Show the I/O of volumes and disks", native: "iod stats", options: "dvi:c:",
		Forms: []vxForm{{"[-dv] [-i SECONDS] [-c COUNT] [NAME...]", (*vxCall).stat}}}
}

// vxCounted is a line of vxstat, with the counters that it has shown so far.
type vxCounted struct {
	kind, name, id string
	shown          *iodpb.Counters
}

const vxStatLine = "%-3s %-15s %9v %9v %10v %10v %7v %7v\n"

func (x *vxCall) stat() error {
	seconds, badInterval := strconv.ParseUint(cmp.Or(x.options["i"], "1"), 10, 16)
	rounds, badCount := strconv.ParseUint(cmp.Or(x.options["c"], "1"), 10, 32)
	if badInterval != nil || badCount != nil || seconds == 0 || rounds == 0 {
		return kit.Usage("-i and -c take whole numbers above 0")
	}
	objects, err := x.counted()
	if err != nil {
		return err
	}
	for round := uint64(1); ; round++ {
		counters, err := x.counters()
		if err != nil {
			return err
		}
		if round == 1 {
			fmt.Fprintf(x.Out, "%39s %21s %15s\n", "OPERATIONS", "BLOCKS", "AVG TIME(ms)")
			fmt.Fprintf(x.Out, vxStatLine, "TYP", "NAME", "READ", "WRITE", "READ", "WRITE", "READ", "WRITE")
		}
		if x.has("i") {
			fmt.Fprintf(x.Out, "\n%s\n", time.Now().Format(time.ANSIC))
		}
		for _, o := range objects {
			fmt.Fprint(x.Out, o.advance(counters[o.id]))
		}
		if endless := x.has("i") && !x.has("c"); round == rounds && !endless {
			return nil
		}
		x.pause(time.Duration(seconds) * time.Second)
	}
}

func (x *vxCall) counted() ([]*vxCounted, error) {
	groups, err := x.showGroups()
	if err != nil {
		return nil, err
	}
	var all []*vxCounted
	add := func(wanted bool, kind, name, id string) {
		if len(x.operands) == 0 && wanted || slices.Contains(x.operands, name) {
			all = append(all, &vxCounted{kind: kind, name: name, id: id})
		}
	}
	for _, g := range groups {
		for _, d := range g.GetDisks() {
			add(x.has("d"), "dm", d.GetName(), d.GetId())
		}
		for _, v := range g.GetVolumes() {
			add(x.has("v") || !x.has("d"), "vol", v.GetName(), v.GetId())
		}
	}
	for _, name := range x.operands {
		if !slices.ContainsFunc(all, func(o *vxCounted) bool { return o.name == name }) {
			return nil, tool.NotListed("volume or disk", name, "holdfast vxprint -dv")
		}
	}
	return all, nil
}

// counters of this node's data path, by the identities of disks and volumes.
func (x *vxCall) counters() (map[string]*iodpb.Counters, error) {
	c, iod, err := volumecmd.DialIod(x.App)
	if err != nil {
		return nil, err
	}
	m, err := kit.Call(x.ctx, c, apiclient.Simple(iod.State), &iodpb.StateRequest{})
	all := map[string]*iodpb.Counters{}
	for _, d := range m.GetDisks() {
		all[hex.EncodeToString(d.GetId())] = d.GetCounters()
	}
	for _, v := range m.GetVolumes() {
		all[hex.EncodeToString(v.GetTable().GetVolume())] = v.GetCounters()
	}
	return all, err
}

// advance returns the line for what has happened since the last one.
func (o *vxCounted) advance(now *iodpb.Counters) string {
	was := o.shown
	if o.shown = now; now.GetReads() < was.GetReads() || now.GetWrites() < was.GetWrites() {
		was = nil // iod has restarted
	}
	reads, writes := now.GetReads()-was.GetReads(), now.GetWrites()-was.GetWrites()
	mean := func(micros, n int64) string { return fmt.Sprintf("%.2f", float64(micros)/1000/float64(max(n, 1))) }
	return fmt.Sprintf(vxStatLine, o.kind, o.name, reads, writes,
		sectors(now.GetReadBytes()-was.GetReadBytes()), sectors(now.GetWriteBytes()-was.GetWriteBytes()),
		mean(now.GetReadTime()-was.GetReadTime(), reads), mean(now.GetWriteTime()-was.GetWriteTime(), writes))
}
