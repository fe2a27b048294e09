package vxvm

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

const VrAttributes = " [synchronous=MODE] [srlprot=MODE] [latencyprot=MODE] [latency_high_mark=N] " +
	"[latency_low_mark=N] [bandwidth_limit=RATE] [compression=on|off]"

var vrFlags = map[string]string{
	"synchronous": "synchronous", "srlprot": "log-protection", "latencyprot": "latency-protection",
	"latency_high_mark": "high-writes", "latency_low_mark": "low-writes", "bandwidth_limit": "bandwidth",
	"compression": "compression",
}

func vradmin() vxTool {
	// A form's first operand is the replica, and its second one a site.
	link := func(command, siteFlag string, flags ...string) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error {
			all := slices.Clone(flags)
			for _, site := range x.operands[1:] {
				all = append(all, siteFlag+"="+site)
			}
			if command == "remove" {
				all = append(all, x.flagIf("f", "--force")...)
			}
			return x.native("replica "+command, append(all, x.settings()...), x.qualified(x.operands[0]))
		})
	}
	volumes := func(command string) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error {
			return x.native("replica "+command, nil, x.qualified(x.operands[0]), x.operands[1])
		})
	}
	return vxTool{Name: "vradmin", short: "Set up and run replication", native: "replica", options: "ac:fls",
		Forms: []vxForm{
			{"createpri RVG VOLUMES SRL", vxInGroup((*vxCall).createPrimary)},
			{"addsec RVG PRIMARY SECONDARY", vxInGroup((*vxCall).addSecondary)},
			{"addbunker RVG PRIMARY BUNKER", vxInGroup((*vxCall).addBunker)},
			{"[-f] delbunker RVG BUNKER", link("remove", "--site")},
			{"[-af] [-c CHECKPOINT] startrep RVG [SECONDARY]", func(x *vxCall) error {
				if x.has("a") == (x.has("f") || x.has("c")) || x.has("f") && x.has("c") {
					return kit.Usage("vradmin startrep needs one of -a, -c and -f")
				}
				return link("resume", "--site")(x)
			}},
			{"[-fs] stoprep RVG [SECONDARY]", link("stop", "--site")},
			{"pauserep RVG [SECONDARY]", link("pause", "--site")},
			{"resumerep RVG [SECONDARY]", link("resume", "--site")},
			{"resync RVG", vxInGroup((*vxCall).resync)},
			{"fbsync RVG", vxInGroup((*vxCall).resync)},
			{"set RVG [SECONDARY]" + VrAttributes, link("set", "--site")},
			{"addvol RVG VOLUME", volumes("add --existing")},
			{"[-f] delvol RVG VOLUME", volumes("remove")},
			{"resizevol RVG VOLUME LENGTH", vxInGroup((*vxCall).growReplica)},
			{"resizesrl RVG LENGTH", vxInGroup((*vxCall).growReplica)},
			{"[-s] migrate RVG [NEWPRIMARY]", link("migrate", "--to")},
			{"takeover RVG", link("takeover", "")},
			{"verifydata RVG SECONDARY", link("verify", "--site")},
			{"[-f] delsec RVG SECONDARY", link("remove", "--site")},
			{"[-f] delpri RVG", vxOfReplica((*vxCall).deletePrimary)},
			{"[-l] repstatus RVG", vxOfReplica((*vxCall).repstatus)},
			{"printrvg [RVG]", (*vxCall).printRVGs},
		},
		instead: map[string]string{
			"syncrvg": "holdfast replica resume sends what differs, and holdfast replica verify compares",
			"syncvol": "holdfast replica add --existing sends what differs of a volume",
			"makesec": "an old Primary becomes a Secondary by itself when it reaches the new one: " +
				"holdfast replica status",
			"activatebunker":   "holdfast replica takeover at the Secondary replays the bunker's log",
			"deactivatebunker": "a bunker needs no activation, and its replay ends by itself",
			"ibc":              "holdfast replica message regrecv runs a command at a message",
			"changeip":         "holdfast replica set-site changes addresses",
			"printvol":         "holdfast replica show lists the volumes",
			"protocol":         "links always use TLS over TCP",
			"packet_size":      "links always use TLS over TCP",
		}}
}

// vxOfReplica runs a form whose last operand is a replica.
func vxOfReplica(run func(*vxCall, *v1.ReplicaInfo) error) func(*vxCall) error {
	return vxInGroup(func(x *vxCall) error {
		r, err := replicacmd.ShowReplica(x.ctx, x.v,
			volumecmd.ReplicaRef{Group: x.group(), Name: x.operands[len(x.operands)-1]})
		if err != nil {
			return err
		}
		return run(x, r)
	})
}

func (x *vxCall) settings() (flags []string) {
	for _, key := range slices.Sorted(maps.Keys(x.attributes)) {
		value := x.attributes[key]
		switch key + "=" + value {
		case "compression=on":
			value = "auto"
		case "compression=off":
			value = "none"
		case "bandwidth_limit=none":
			value = "0"
		}
		if key == "bandwidth_limit" { // it counts bits, also without a unit
			value = strings.TrimSuffix(strings.ToLower(value), "bps") + "bps"
		}
		flags = append(flags, "--"+vrFlags[key]+"="+value)
	}
	return flags
}

func (x *vxCall) createPrimary() error {
	var volumes []string
	for name := range strings.SplitSeq(x.operands[1], ",") {
		volumes = append(volumes, x.qualified(name))
	}
	return x.native("replica create", []string{"--name=" + x.operands[0], "--log=" + x.operands[2]}, volumes...)
}

func (x *vxCall) addSecondary() error { return x.addSite("replica add --existing --stopped") }
func (x *vxCall) addBunker() error    { return x.addSite("replica add --bunker --stopped") }

func (x *vxCall) addSite(command string) error {
	r, err := replicacmd.ShowReplica(x.ctx, x.v, volumecmd.ReplicaRef{Group: x.group(), Name: x.operands[0]})
	if err != nil {
		return err
	}
	if x.operands[1] != r.GetPrimary() {
		return kit.Usage("the Primary's site is %s, not %s; holdfast replica sites lists the names", r.GetPrimary(),
			x.operands[1])
	}
	return x.native(command, []string{"--to=" + x.operands[2]}, volumecmd.RefOf(r).String())
}

// resync resumes only stale links: others catch up by themselves, or somebody has paused them.
func (x *vxCall) resync() error {
	r, err := replicacmd.ShowReplica(x.ctx, x.v, volumecmd.ReplicaRef{Group: x.group(), Name: x.operands[0]})
	for _, m := range replicacmd.LinksOf(r) {
		if err == nil && m.GetState() == states.LinkStale {
			err = x.onLink("resume", r, m)
		}
	}
	return err
}

func (x *vxCall) growReplica() error {
	length, relative := strings.CutPrefix(x.operands[len(x.operands)-1], "+")
	n, err := vxBytes(length)
	if err != nil {
		return err
	}
	if length = fmt.Sprint(replicacmd.OnlyIf(relative, "+"), n); len(x.operands) == 2 {
		return x.native("replica grow", []string{"--log=" + length}, x.qualified(x.operands[0]))
	}
	return x.native("replica grow", nil, x.qualified(x.operands[0]), x.operands[1], length)
}

func (x *vxCall) deletePrimary(r *v1.ReplicaInfo) error {
	if len(r.GetMembers())+len(r.GetBunkers()) > 0 {
		return &kit.Failure{Code: errcode.Conflict, Message: "replica " + volumecmd.RefOf(r).String() +
			" has other members",
			Next: "remove them with vradmin delsec; holdfast replica delete ends it at all sites"}
	}
	return x.native("replica delete", nil, volumecmd.RefOf(r).String())
}

func vrDataStatus(r *v1.ReplicaInfo, m *v1.ReplicaMember) string {
	switch {
	case !replicacmd.SecondaryUsable(r, m):
		return "inconsistent"
	case m.GetOverflowed() || m.GetState() == states.LinkStale || m.GetState() == states.LinkStopped:
		return "consistent, stale"
	case m.GetBehindBytes() > 0 || r.GetRole() != states.RolePrimary && !m.GetConnected():
		return "consistent, behind"
	}
	return "consistent, up-to-date"
}

var vrLinkStatus = map[string]string{
	"replicating": "replicating (connected)", "resynchronising": "resync in progress (autosync)",
	"disconnected": "paused due to network disconnection", "paused": "paused by user",
	"stopped": "not replicating (stopped)", "stale": "not replicating (stale)",
	"conflict": "not replicating (Primary-Primary configuration)",
}

func vrLag(m *v1.ReplicaMember) string {
	s := m.GetBehind().GetSeconds()
	return fmt.Sprintf("%dh %dm %ds", s/3600, s/60%60, s%60)
}

func vrLine(w io.Writer, name string, value any) { fmt.Fprintf(w, "  %-28s%v\n", name+":", value) }

func (x *vxCall) repstatus(r *v1.ReplicaInfo) error {
	w, primary := x.Out, r.GetRole() == states.RolePrimary
	fmt.Fprintf(w, "Replicated Data Set: %s\n\nPrimary:\n", r.GetName())
	vrLine(w, "Host name", r.GetPrimary())
	vrLine(w, "RVG name", r.GetName())
	if primary {
		vrLine(w, "DG name", r.GetGroup())
		vrLine(w, "RVG state", kit.Either(r.GetState() != states.ReplicaFailed, "enabled", "disabled")+" for I/O")
	}
	vrLine(w, "Data volumes", len(r.GetVolumes()))
	vrLine(w, "SRL name", r.GetLog())
	vrLine(w, "SRL size", kit.Size(r.GetLogSize()))
	vrLine(w, "Total secondaries", len(r.GetMembers()))
	for _, m := range replicacmd.LinksOf(r) {
		s, site := m.GetSettings(), m.GetSite()
		if !primary {
			site = r.GetSite()
		}
		fmt.Fprintf(w, "\nSecondary%s:\n", replicacmd.OnlyIf(!primary && !m.GetConnected(), " (last known state)"))
		vrLine(w, "Host name", site)
		vrLine(w, "RVG name", r.GetName())
		if x.has("l") {
			vrLine(w, "Rlink", rlinkName(r, m))
			vrLine(w, "Configured mode", "synchronous="+s.GetSynchronous())
			vrLine(w, "Latency protection", s.GetLatencyProtection())
			vrLine(w, "SRL protection", s.GetLogProtection())
			vrLine(w, "Bandwidth Limit", replicacmd.DescribeLimits(s))
			vrLine(w, "Compression Mode", s.GetCompression())
		}
		vrLine(w, "Data status", vrDataStatus(r, m))
		vrLine(w, "Replication status", cmp.Or(vrLinkStatus[m.GetState()], "N/A"))
		vrLine(w, "Current mode", replicacmd.OnlyIf(!m.GetSynchronous(), "a")+"synchronous")
		if vrInDCM(m) {
			vrLine(w, "Logging to", fmt.Sprintf("DCM (contains %d Kbytes)", vrDCMBytes(m)>>10))
		} else {
			vrLine(w, "Logging to",
				fmt.Sprintf("SRL (%d Kbytes behind, %d %% full)", m.GetBehindBytes()>>10, vrFull(r, m)))
		}
		vrLine(w, "Timestamp Information", map[bool]string{true: "behind by " + vrLag(m), false: "N/A"}[primary])
	}
	for _, m := range r.GetBunkers() {
		fmt.Fprintf(w, "\nBunker (%s):\n", kit.Either(m.GetBunkerOf() == r.GetPrimary(), "Secondary", "idle"))
		vrLine(w, "Host name", m.GetSite())
		vrLine(w, "RVG name", r.GetName())
		vrLine(w, "Replication status", cmp.Or(vrLinkStatus[m.GetState()], "N/A"))
		vrLine(w, "Current mode", replicacmd.OnlyIf(!m.GetSynchronous(), "a")+"synchronous")
	}
	return nil
}

func vrInDCM(m *v1.ReplicaMember) bool {
	return m.GetOverflowed() || m.GetState() == states.LinkResynchronising
}

func vrDCMBytes(m *v1.ReplicaMember) int64 { return m.GetResyncBytes() - m.GetResyncDone() }

func vrFull(r *v1.ReplicaInfo, m *v1.ReplicaMember) int64 {
	return 100 * m.GetBehindBytes() / max(r.GetLogSize(), 1)
}

// replicas of -g, or all; with an operand, those of that name.
func (x *vxCall) replicas() ([]*v1.ReplicaInfo, error) {
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Replicas.List, &v1.ListReplicasRequest{Group: x.group()})
	if err != nil || len(x.operands) == 0 {
		return m.GetReplicas(), err
	}
	named := slices.DeleteFunc(m.Replicas, func(r *v1.ReplicaInfo) bool { return r.GetName() != x.operands[0] })
	if len(named) == 0 {
		return nil, tool.NotListed("RVG", x.operands[0], "holdfast replica list")
	}
	return named, nil
}

func (x *vxCall) printRVGs() error {
	all, err := x.replicas()
	for _, r := range all {
		fmt.Fprintf(x.Out, "Replicated Data Set: %s\n", r.GetName())
		member := func(site, more string) {
			role := map[bool]string{true: "Primary", false: "Secondary"}[site == r.GetPrimary()]
			fmt.Fprintf(x.Out, "%s:\n        HostName: %s%s\n        RvgName: %s\n", role, site, more, r.GetName())
		}
		member(r.GetSite(), " <localhost>")
		fmt.Fprintf(x.Out, "        DgName: %s\n", r.GetGroup())
		for _, m := range r.GetMembers() {
			member(m.GetSite(), "")
		}
	}
	return err
}
