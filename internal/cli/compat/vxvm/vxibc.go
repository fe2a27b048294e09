package vxvm

import (
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func vxibc() vxTool {
	verb := func(verb string) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error { return x.message(io.Discard, verb, nil) })
	}
	send := func(verb string) func(*vxCall) error {
		return vxInGroup(func(x *vxCall) error { return x.sendMessage(verb) })
	}
	const sending = "[-N] [-F SECONDS] [-f FILE] [-m TEXT] "
	return vxTool{Name: "vxibc", short: "Send and receive in-band messages", native: "replica message",
		options: "D:F:NR:f:m:n",
		Forms: []vxForm{
			{"[-D SECONDS] register APPLICATION RVG", verb("register")},
			{sending + "send APPLICATION RVG [RLINK]", send("send")},
			{"[-n] [-R SECONDS] [-f FILE] receive APPLICATION RVG", vxInGroup((*vxCall).receiveMessage)},
			{"unfreeze APPLICATION RVG", verb("unfreeze")},
			{"unregister APPLICATION RVG", verb("unregister")},
			{"status RVG", vxInGroup(func(x *vxCall) error {
				return x.nativeInto(x.Out, "replica message status", nil, x.qualified(x.operands[0]))
			})},
			{sending + "regsend APPLICATION RVG [RLINK]", send("regsend")},
			{"[-R SECONDS] regrecv APPLICATION RVG COMMAND...", vxInGroup(func(x *vxCall) error {
				return x.message(x.Out, "regrecv", nil, x.operands[2:]...)
			})},
		},
		instead: map[string]string{"stoprecv": "interrupt holdfast replica message regrecv; " +
			"it unfreezes and unregisters"}}
}

// message runs a command for the application and the replica that the first operands name.
func (x *vxCall) message(out io.Writer, verb string, flags []string, more ...string) error {
	for _, o := range [][2]string{{"D", "--deliver-timeout="}, {"F", "--freeze-timeout="}, {"R", "--timeout="}} {
		if seconds := x.options[o[0]]; x.has(o[0]) {
			if _, err := strconv.ParseUint(seconds, 10, 31); err != nil {
				return kit.Usage("EIBC_RANGE: -%s takes whole seconds; 0 means no limit", o[0])
			}
			flags = append(flags, o[1]+seconds+"s")
		}
	}
	return x.nativeInto(out, "replica message "+verb, flags,
		append([]string{x.qualified(x.operands[1]), x.operands[0]}, more...)...)
}

// sendMessage freezes unless told not to, as the original does.
func (x *vxCall) sendMessage(verb string) error {
	flags := append(x.flagIf("f", "--file="+x.options["f"]), "--freeze")
	if x.has("N") {
		flags[len(flags)-1] = "--no-snapshot"
	}
	if len(x.operands) == 3 {
		r, err := replicacmd.ShowReplica(x.ctx, x.v, volumecmd.ReplicaRef{Group: x.group(), Name: x.operands[1]})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(r.GetMembers(), func(m *v1.ReplicaMember) bool {
			return rlinkName(r, m) == x.operands[2]
		})
		if i < 0 {
			return tool.NotListed("RLINK", x.operands[2], "holdfast vxrvg getrlinks RVG")
		}
		flags = append(flags, "--site="+r.Members[i].GetSite())
	}
	return x.message(io.Discard, verb, flags, x.flagIf("m", x.options["m"])...)
}

func (x *vxCall) receiveMessage() error {
	if !x.has("f") {
		return x.message(x.Out, "receive", x.flagIf("n", "--no-wait"))
	}
	// The file is opened first, since a message that was received does not come again.
	f, err := os.OpenFile(x.options["f"], os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return kit.Usage("-f: %v", err)
	}
	defer f.Close()
	var body strings.Builder
	if err := x.message(&body, "receive", x.flagIf("n", "--no-wait")); err != nil {
		return err
	}
	return os.WriteFile(x.options["f"], []byte(body.String()), 0o600)
}
