package sitedrill_test

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// These run as root. So each may open only a way to the node that TestMain makes, or one that the probes only look at.
var variants = []testkit.Variant{
	{"D1 the copy gets the live volume", "snapshots.go", `"/" + s.GetName()`, `"/" + s.GetSource()`},
	{"D1 a file system has no overlay", "sandbox.go", `"overlay", unix.MS_NODEV, options)`,
		`"overlay", unix.MS_NODEV, options)
		if point == "` + nodeFiles + `" { err = mount(point, newRoot+point, "", unix.MS_BIND, "") }`},
	{"D2 the copy has the node's network", "run.go", " | unix.CLONE_NEWNET", ""},
	{"D2 the copy may make devices", "sandbox.go", `"MKNOD": unix.CAP_MKNOD, `, ""},
	{"D3 an unknown agent runs", "part.go", ` && r.GetInSiteDrill() == "run"`, ""},
	{"D3 a stub skips checks", "part.go", "isStub && len(r.GetChecks()) > 0", "false"},
	{"D4 the copy stays outside of its limits", "sandbox.go", "p.Cgroups.join,", ""},
	{"D4 a takeover does not cancel it", "run.go", "state.HoldsTicket(s, d.GetGroup())", "false"},
	{"D5 the snapshots have no mark", "snapshots.go", " Comment: markOf(d.GetGroup()),", ""},
	// Last, since any later variant would be blamed for the copy that it leaves.
	{"D5 the copy outlives clusterd", "inside.go", "os.Exit(1)", ""},
}

func TestBrokenVariants(t *testing.T) {
	// Only those whose sandboxes mount no control groups: a broken one would show the machine's.
	testkit.BrokenVariants(t, variants, "^Test(Sandbox|Plan)", "UNSAFE")
}
