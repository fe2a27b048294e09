package vxvm

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func rlinkName(r *v1.ReplicaInfo, m *v1.ReplicaMember) string {
	return "rlk_" + m.GetSite() + "_" + r.GetName()
}

type rlinkAction func(*vxCall, *v1.ReplicaInfo, *v1.ReplicaMember) error

// vxOfRlink runs a form whose operand is a link: once, or at the interval of -i.
func vxOfRlink(run rlinkAction) func(*vxCall) error {
	once := func(x *vxCall) error {
		all, err := replicacmd.ChooseReplicas(x.ctx, x.v, []string{x.group()})
		for _, r := range all {
			for _, m := range r.GetMembers() {
				if rlinkName(r, m) == x.operands[0] {
					return run(x, r, m)
				}
			}
		}
		return cmp.Or(err, tool.NotListed("RLINK", x.operands[0], "holdfast vxrvg getrlinks RVG"))
	}
	return vxInGroup(func(x *vxCall) error { return x.repeat(func() error { return once(x) }) })
}

// repeat at the interval of -i, or do it once.
func (x *vxCall) repeat(do func() error) error {
	seconds, err := strconv.ParseUint(cmp.Or(x.options["i"], "1"), 10, 16)
	if err != nil || seconds == 0 {
		return kit.Usage("-i takes a whole number above 0")
	}
	for ; ; x.pause(time.Duration(seconds) * time.Second) {
		if err := do(); err != nil || !x.has("i") {
			return err
		}
	}
}

// onLink runs a command for the Secondary of a link, which may be this site.
func (x *vxCall) onLink(command string, r *v1.ReplicaInfo, m *v1.ReplicaMember) error {
	if r.GetRole() != states.RolePrimary && m.GetSite() == r.GetPrimary() {
		return x.native("replica "+command, nil, volumecmd.RefOf(r).String())
	}
	return x.native("replica "+command, []string{"--site=" + m.GetSite()}, volumecmd.RefOf(r).String())
}

func vxrlink() vxTool {
	change := func(command string) func(*vxCall) error {
		return vxOfRlink(func(x *vxCall, r *v1.ReplicaInfo, m *v1.ReplicaMember) error {
			return x.onLink(command, r, m)
		})
	}
	shown := replicacmd.StatsShown{}
	return vxTool{Name: "vxrlink", short: "Show and control replication links", native: "replica", options: "afi:T",
		Forms: []vxForm{
			{"[-T] [-i SECONDS] status RLINK", vxOfRlink((*vxCall).rlinkStatus)},
			{"[-i SECONDS] stats RLINK", vxOfRlink(func(x *vxCall, r *v1.ReplicaInfo, m *v1.ReplicaMember) error {
				shown.Write(x.Out, r, m)
				return nil
			})},
			{"[-T] updates RLINK", vxOfRlink((*vxCall).rlinkUpdates)},
			{"pause RLINK", change("pause")},
			{"resume RLINK", change("resume")},
			{"[-af] att RLINK", change("resume")},
			{"[-f] det RLINK", change("stop")},
		},
		instead: map[string]string{
			"verify": "holdfast replica sites --probe calls the other sites, " +
				"and holdfast replica verify compares data",
			"restore": "holdfast replica add --checkpoint begins from a backup",
			"cplist":  "holdfast replica checkpoint lists the checkpoints",
			"recover": "links recover by themselves; holdfast explain replica says what one waits for",
		}}
}

func (x *vxCall) rlinkStatus(r *v1.ReplicaInfo, m *v1.ReplicaMember) error {
	name := rlinkName(r, m)
	switch {
	case m.GetState() == states.LinkResynchronising:
		fmt.Fprintf(x.Out, "Rlink %s is in AUTOSYNC. %d Kbytes remaining.\n", name, vrDCMBytes(m)>>10)
	case vrInDCM(m):
		fmt.Fprintf(x.Out, "DCM is in use on rlink %s. DCM contains %d Kbytes.\n", name, vrDCMBytes(m)>>10)
	case m.GetBehindBytes() > 0:
		fmt.Fprintf(x.Out, "Rlink %s has %d outstanding writes, occupying %d Kbytes (%d%%) on the SRL\n", name,
			m.GetBehindWrites(), m.GetBehindBytes()>>10, vrFull(r, m))
	case m.GetState() == states.LinkReplicating && replicacmd.SecondaryUsable(r, m):
		fmt.Fprintf(x.Out, "Rlink %s is up to date\n", name)
	}
	if m.GetState() != states.LinkReplicating && m.GetState() != states.LinkResynchronising {
		fmt.Fprintf(x.Out, "Rlink %s is not currently replicating (%s)\n", name, m.GetState())
	} else if !vrInDCM(m) && !replicacmd.SecondaryUsable(r, m) {
		fmt.Fprintf(x.Out, "Rlink %s is inconsistent\n", name)
	}
	if x.has("T") && m.GetBehind() != nil {
		fmt.Fprintf(x.Out, "Rlink %s is behind by %s\n", name, vrLag(m))
	}
	return nil
}

// rlinkUpdates counts writes, which all members number alike.
func (x *vxCall) rlinkUpdates(r *v1.ReplicaInfo, m *v1.ReplicaMember) error {
	if r.GetRole() == states.RolePrimary {
		return kit.Usage("run vxrlink updates at a Secondary; here, use vxrlink status")
	}
	n := uint64(r.GetWrites())
	fmt.Fprintf(x.Out, "Secondary has received an update ID of %d.%d, and is known to be %d Kbytes behind\n",
		n>>32, uint32(n), m.GetBehindBytes()>>10)
	if x.has("T") {
		fmt.Fprintf(x.Out, "Its last update was written at %s\n", replicacmd.TimeOf(r.GetLastWrite()))
	}
	return nil
}

func vrstat() vxTool {
	return vxTool{Name: "vrstat", short: "Show the traffic of replication links", native: "replica stats",
		options: "R", Forms: []vxForm{{"[-R] [RVG]", func(x *vxCall) error {
			shown := replicacmd.StatsShown{}
			x.options["i"] = "10"
			return x.repeat(func() error {
				all, err := x.replicas()
				if err == nil && len(all) == 0 {
					return replicacmd.ErrNoReplica
				}
				for _, r := range all {
					shown.Write(x.Out, r, replicacmd.LinksOf(r)...)
				}
				return err
			})
		}}}}
}

func vxrvg() vxTool {
	checkpoint := func(command string) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error {
			if !x.has("c") {
				return kit.Usage("-c CHECKPOINT is missing")
			}
			return x.native(command, nil, x.qualified(x.operands[0]), x.options["c"])
		})
	}
	volumes := func(command string) func(*vxCall) error {
		return vxOfReplica(func(x *vxCall, r *v1.ReplicaInfo) error {
			x.operands = kit.NamesOf(r.GetVolumes())
			return vxEach(func(x *vxCall, name string) error { return x.native(command, nil, x.qualified(name)) })(x)
		})
	}
	return vxTool{Name: "vxrvg", short: "Work on the volumes of a replica", native: "replica", options: "c:i:FSP:",
		Forms: []vxForm{
			{"[-c CHECKPOINT] checkstart RVG", checkpoint("replica checkpoint")},
			{"checkend RVG", vxOfReplica(func(*vxCall, *v1.ReplicaInfo) error { return nil })},
			{"[-c CHECKPOINT] checkdelete RVG", checkpoint("replica checkpoint --delete")},
			{"cplist RVG", vxOfReplica(func(x *vxCall, r *v1.ReplicaInfo) error {
				x.list(replicacmd.CheckpointRows(r.GetCheckpoints()...))
				return nil
			})},
			{"getdatavols RVG", vxOfReplica(func(x *vxCall, r *v1.ReplicaInfo) error {
				for _, v := range r.GetVolumes() {
					fmt.Fprintln(x.Out, v.GetName())
				}
				return nil
			})},
			{"getrlinks RVG", vxOfReplica(func(x *vxCall, r *v1.ReplicaInfo) error {
				for _, m := range r.GetMembers() {
					fmt.Fprintln(x.Out, rlinkName(r, m))
				}
				return nil
			})},
			{"[-i SECONDS] stats RVG", vxOfReplica(func(x *vxCall, r *v1.ReplicaInfo) error {
				x.operands = kit.NamesOf(r.GetVolumes())
				return x.stat()
			})},
			{"[-FS] [-P PREFIX] snapshot RVG", vxInGroup(func(x *vxCall) error {
				if x.has("F") == x.has("S") {
					return kit.Usage("give -F for full-sized snapshots, or -S for space-optimised ones")
				}
				flags := append(x.flagIf("F", "--kind=full"), "--name="+cmp.Or(x.options["P"], "SNAP"))
				return x.native("replica snapshot", flags, x.qualified(x.operands[0]))
			})},
			{"resync RVG", vxInGroup((*vxCall).resync)},
			{"start RVG", volumes("volume start")},
			{"stop RVG", volumes("volume stop")},
		},
		instead: map[string]string{
			"snapprint":     "holdfast snapshot list lists the snapshots",
			"snaprefresh":   "holdfast snapshot refresh gives snapshots the present content",
			"snaprestore":   "holdfast snapshot restore restores volumes",
			"snapback":      "holdfast snapshot reattach returns a mirror",
			"snapdestroy":   "holdfast snapshot delete deletes snapshots",
			"makeprimary":   "holdfast replica migrate and holdfast replica takeover change roles",
			"makesecondary": "holdfast replica migrate and holdfast replica takeover change roles",
			"recover":       "a replica recovers by itself; holdfast replica status shows it",
		}}
}
