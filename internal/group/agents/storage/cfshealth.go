package storage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// What is wrong with a CFSMount that is online.

const acknowledgeAction = "acknowledge"

// whyImpaired says why programs wait or fail; empty: they work.
func (m cfsMount) whyImpaired(own mounts.Mount, record *v1.MountedFS) string {
	if cover := coveredBy(own); cover != "" {
		return fmt.Sprintf("a later mount at %s hides it from programs", cover)
	}
	if waiting := m.dir.Noted(mountdir.Waiting); waiting != "" {
		return "programs wait: " + cmp.Or(state.FSTrouble(record), waiting)
	}
	if o, err := m.dir.Order(); err == nil && o.Flags&unix.MS_RDONLY == 0 && spoiled(own) != "" {
		return "somebody has made it read-only: run mount -i -o remount,rw " + own.Point
	}
	return cmp.Or(m.dir.Noted(mountdir.Damaged), m.dir.Noted(mountdir.Failing))
}

func (m cfsMount) warning(record *v1.MountedFS) string {
	serves := record.GetServer() == state.SessionOf(record, m.Host.Node).GetId()
	if reserved := m.dir.Noted(mountdir.Reserved); reserved != "" && serves { // else the note is a former server's
		return reserved
	}
	if lost := m.dir.Noted(mountdir.Lost); lost != "" {
		return fmt.Sprintf("%s; check it, and run holdfast resource action %s %s --node %s",
			lost, m.Resource, acknowledgeAction, m.Host.Node)
	}
	return ""
}

// acknowledge ends the warning of lost writes. Only a person knows when they no longer matter.
func (m cfsMount) acknowledge() agent.Result {
	lost := m.dir.Noted(mountdir.Lost)
	if lost == "" {
		return agent.Result{Output: "this node has no warning of lost writes"}
	}
	if err := m.dir.Note(mountdir.Lost, ""); err != nil {
		return host.Failed(err)
	}
	return agent.Result{Output: "acknowledged: " + lost}
}

// coveredBy returns the point of a mount that hides another one; empty: none does.
func coveredBy(own mounts.Mount) string {
	all, _ := mounts.Read(mounts.Own) // the monitor has just read it
	below := map[int]bool{own.ID: true}
	for parent := own.Parent; !below[parent]; {
		below[parent] = true
		if i := slices.IndexFunc(all, func(x mounts.Mount) bool { return x.ID == parent }); i >= 0 {
			parent = all[i].Parent
		}
	}
	for _, x := range all {
		if !below[x.ID] && below[x.Parent] && strings.HasPrefix(own.Point+"/", x.Point+"/") {
			return x.Point
		}
	}
	return ""
}
