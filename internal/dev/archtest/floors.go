// Package archtest holds the rules of the source tree as tables, each row with
// its reason. Its tests fail when the tree breaks one:
//
//	A1  a package imports only from earlier folders, and from lower floors of its own (folders)
//	A2  a protocol core gets bytes, time and chance as arguments (cores, forbiddenImports, forbiddenCalls)
//	A3  every package says in a package comment what it is for
//	A4  Go files are formatted and short enough to be held in mind
//	A5  no text names one machine's paths or is marked unfinished
//	A6  links between documents resolve, and so do documents named in comments; the index lists every page
//	A7  packages whose tests draw from rapid import internal/dev/fixedseed: they draw the same in every run
//	A8  only tests import api/holdfast/v1; internal/base/apiclient and apiserver say why
//	A9  no code searches our own errors and messages (sentences_test.go)
//	A10 states are compared with named constants
//	A11 commands import no core and no daemon, except to start them (commands_test.go)
//	A12 commands work from another machine, or the manual says why not
//
// A new package in a folder with floors gets one of them: where it stands is a
// decision, not an accident.
package archtest

// module is the prefix of all import paths below.
const module = "github.com/holdfast-ha/holdfast/"

// maxLines is the length of a Go file that one can hold in mind.
const maxLines = 700

// A folder may import only itself and the folders before it.
type folder struct {
	path string
	why  string
	// floors order the packages within the folder, lowest first. Packages of one floor do not import each other. A name
	// stands for the tree below it, unless a more exact name follows. Without floors, any order is allowed.
	floors []string
}

var folders = []folder{
	{path: "api", why: "other programs import the API, and get nothing else with it"},
	{path: "internal/base", why: "small jobs that every folder has know nothing of machines or clusters"},
	{path: "internal/linux", why: "what the kernel and systemd say needs nothing of the product"},
	{path: "internal/volume", why: "volumes work without a cluster, and each layer knows only devices",
		floors: []string{
			"replicapb",
			"block tablepb recordpb xts",
			"volsim ondisk keywrap",
			"fair holemap crypt",
			"ring target nbd fuse blockdev",
			"multipath filesystem advisor health serve diskgroup ublk",
			"remote layout",
			"diskgroup/session",
			"diskgroup/disks iodpb sitepb keypb",
			"snapshot replica pool",
			"sitelink",
			"datapath manager",
		}},
	{path: "internal/backup", why: "a repository is written, read and pruned without a volume manager or a cluster",
		floors: []string{
			"store schedule imagefs",
			"s3 repo",
			"access",
		}},
	{path: "internal/guest", why: "machines and containers are described, run and moved without a cluster",
		floors: []string{
			"oci converge qmp nvram",
			"qemu vitals",
			"virt p2v cloudinit",
		}},
	{path: "internal/cluster", why: "membership and fencing do not know what runs, nor the lease who leads",
		floors: []string{
			"timers link witness ticket notify/eventcode notify/deliver",
			"lockdisk fence state/statepb",
			"ticketwire",
			"guard state",
			"view consensus notify",
			"logstore",
			"identity",
			"peer",
			"arbiter",
		}},
	{path: "internal/clusterfs", why: "the cores of the cluster file system know neither kernel nor cluster",
		floors: []string{
			"fspb live",
			". plockpb",
			"locks link mountdir gfs2",
			"client server xfs plock fsconfig",
			"store fusefs lockspace",
			"dlm",
		}},
	{path: "internal/group", why: "deciding and doing know the state, and not each other",
		floors: []string{
			"planner agent attr",
			"packages host",
			"agents/cloud agents/dnsquery agents/process agents/systemd agents/clusterstate agents/external",
			"agents/network agents/storage agents/server",
			"agents/guest agents/postgres",
			"catalog",
		}},
	{path: "internal/config", why: "configuration files describe what planner and agents use"},
	{path: "internal/foreign", why: "what is imported is judged as a configuration is; importers do not know each other",
		floors: []string{
			".",
			"vcs serviceguard pacemaker",
		}},
	{path: "internal/node", why: "daemons wire the cores to the machine; the API is a view of the engine",
		floors: []string{
			"health",
			"engine sites servicemap history recipe operation",
			"sitenet sitedrill siteplan service",
			"operation/siteops operation/storageops operation/runhost operation/volumeops operation/keyops",
			"operation/fsops operation/guestops operation/clusterops operation/serviceops operation/backupops",
			"operation/kinds contents",
			"api",
			"console monitoring points",
			".",
		}},
	{path: "internal/admin", why: "what no daemon can do is started by a command, and knows nothing of command lines"},
	{path: "internal/cli", why: "commands use the daemons, and no daemon uses a command",
		floors: []string{
			"kit top",
			"volumecmd guestcmd arbitercmd inspectcmd lockdiskcmd compat/tool",
			"replicacmd fscmd servicecmd",
			"sitecmd backupcmd",
			"groupcmd",
			"clustercmd",
			"setupcmd upgradecmd topcmd compat/vcs compat/serviceguard compat/pacemaker compat/vxvm compat/cfs",
			"compat",
			".",
		}},
	{path: "internal/lab", why: "labs run the daemons and the commands as they are"},
	{path: "cmd", why: "the one binary holds everything but the tools of this repository"},
	{path: "internal/dev", why: "simulators, fakes and generators are never shipped"},
}

// cores are the deterministic packages. The simulator itself is one: a seed
// decides everything that it does.
var cores = []string{
	"internal/cluster/guard",
	"internal/cluster/state",
	"internal/cluster/view",
	"internal/cluster/consensus",
	"internal/cluster/witness",
	"internal/cluster/ticket",
	"internal/cluster/ticketwire",
	"internal/cluster/lockdisk",
	"internal/cluster/notify",
	"internal/clusterfs/locks",
	"internal/clusterfs/client",
	"internal/clusterfs/server",
	"internal/clusterfs/plock",
	"internal/clusterfs/lockspace",
	"internal/group/planner",
	"internal/group/planner/ballot",
	"internal/group/planner/election",
	"internal/group/planner/migration",
	"internal/group/planner/model",
	"internal/group/planner/orders",
	"internal/group/planner/placement",
	"internal/group/planner/refusal",
	"internal/group/planner/room",
	"internal/group/agent",
	"internal/volume/block",
	"internal/volume/block/onloop",
	"internal/volume/fair",
	"internal/volume/holemap",
	"internal/volume/crypt",
	"internal/volume/keywrap",
	"internal/volume/ondisk",
	"internal/volume/target",
	"internal/volume/volsim",
	"internal/volume/nbd",
	"internal/guest/vitals",
	"internal/guest/converge",
	"internal/volume/multipath",
	"internal/volume/advisor",
	"internal/volume/diskgroup",
	"internal/volume/layout",
	"internal/volume/snapshot",
	"internal/volume/replica",
	"internal/volume/replica/adding",
	"internal/volume/replica/badblocks",
	"internal/volume/replica/examining",
	"internal/volume/replica/flaws",
	"internal/volume/replica/inbox",
	"internal/volume/replica/journal",
	"internal/volume/replica/logformat",
	"internal/volume/replica/mending",
	"internal/volume/replica/messaging",
	"internal/volume/replica/needs",
	"internal/volume/replica/parts",
	"internal/volume/replica/pledge",
	"internal/volume/replica/reading",
	"internal/volume/replica/rescue",
	"internal/volume/replica/rounds",
	"internal/volume/replica/terms",
	"internal/volume/replica/transfer",
	"internal/volume/replica/writefailure",
	"internal/volume/datapath",
	"internal/volume/diskgroup/session",
	"internal/volume/manager",
	"internal/volume/manager/tiering",
	"internal/volume/manager/zeroing",
	"internal/volume/manager/calls",
	"internal/volume/manager/core",
	"internal/volume/manager/freezing",
	"internal/volume/manager/gueststate",
	"internal/volume/manager/records",
	"internal/volume/manager/rehearsal",
	"internal/volume/manager/replication",
	"internal/volume/manager/snapshotting",
	"internal/volume/manager/torn",
	"internal/volume/manager/scrub",
	"internal/volume/manager/trust",
	"internal/volume/manager/unlocking",
	"internal/volume/manager/writeload",
	"internal/base/fiber",
	"internal/base/invariant",
	"internal/node/engine",
	"internal/node/sites",
	"internal/node/health",
	"internal/node/operation",
	"internal/node/operation/clusterops",
	"internal/node/operation/fsops",
	"internal/node/operation/guestops",
	"internal/node/operation/keyops",
	"internal/node/operation/volumeops",
	"internal/dev/sim",
	"internal/dev/sim/volumes",
	"internal/dev/sim/files",
}

// forbiddenImports of cores, trees included.
var forbiddenImports = map[string]string{
	"net":                "a core gets bytes, not sockets",
	"os":                 "a core gets facts, not files; its caller decides what a process may touch",
	"syscall":            "a core runs on no machine in particular",
	"golang.org/x/sys":   "a core runs on no machine in particular",
	"crypto/rand":        "chance is an argument, or a failure cannot be replayed",
	"time/tzdata":        "time is a duration since some start",
	"log":                "what a core has to say is part of what it returns",
	"log/slog":           "what a core has to say is part of what it returns",
	"runtime":            "a core does not know what runs it",
	"go.etcd.io/bbolt":   "a core says what to persist; its caller does it",
	"connectrpc.com/...": "a core gets messages, not connections",
}

// exempt from one row of forbiddenImports, with the reason.
var exempt = map[[2]string]string{
	{"internal/base/fiber", "runtime"}:  "a panic leaves a coroutine without its stack",
	{"internal/dev/sim", "crypto/rand"}: "raft draws its election jitter from there; the simulator seeds it",
	{"internal/dev/sim", "runtime"}:     "a core that panics is a finding, told with its stack",
}

// forbiddenCalls of cores by package; "*" is any use of a package-level
// function other than those named in allowedCalls.
var forbiddenCalls = map[string]map[string]string{
	"time": {
		"Now": clock, "Since": clock, "Until": clock, "Sleep": clock, "After": clock, "AfterFunc": clock,
		"NewTimer": clock, "NewTicker": clock, "Tick": clock,
	},
	"math/rand":    {"*": chance},
	"math/rand/v2": {"*": chance},
}

const (
	clock  = "time is an argument, so that virtual time is as good as any"
	chance = "the package-level source cannot be seeded per run; take a *rand.Rand"
)

// allowedCalls make a source from a seed.
var allowedCalls = []string{"New", "NewSource", "NewPCG", "NewChaCha8", "NewZipf"}
