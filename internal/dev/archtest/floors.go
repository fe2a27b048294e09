// Package archtest holds the rules of the source tree as tables, each row with
// its reason. Its tests fail when the tree breaks one:
//
//	A1  a package imports only packages of lower floors, or of its own row (floors)
//	A2  a protocol core gets bytes, time and chance as arguments (cores, forbiddenImports, forbiddenCalls)
//	A3  every package says in a package comment what it is for
//	A4  Go files are formatted and short enough to be held in mind
//	A5  no text names one machine's paths or is marked unfinished
//	A6  links between documents resolve, and so do documents named in comments; the index lists every page
//	A7  packages whose tests draw from rapid import internal/dev/fixedseed: they draw the same in every run
//
// A new package gets a row in floors before it compiles here: where it stands
// is a decision, not an accident.
package archtest

// module is the prefix of all import paths below.
const module = "github.com/holdfast-ha/holdfast/"

// maxLines is the length of a Go file that one can hold in mind.
const maxLines = 700

// A floor is a set of packages that may see those of the floors below, and
// each other only where the row says so.
type floor struct {
	packages []string
	why      string
	// Packages of this floor may import each other.
	inside bool
}

// floors, lowest first. A name ending in "/..." stands for the tree below it,
// which counts as one package; the most exact name wins.
var floors = []floor{
	{packages: []string{"internal/base/errcode", "internal/base/atomicfile", "internal/base/human"},
		why: "every floor reports errors, writes files and names sizes"},
	{packages: []string{"api/holdfast/v1", "internal/base/wire", "internal/base/boltfile", "internal/base/protoyaml", "internal/dev/protogen", "internal/dev/archtest", "internal/dev/testrun", "internal/dev/fixedseed", "internal/linux/signature"},
		why: "vocabulary, framing and tools of the repository know nothing of clusters"},
	{packages: []string{"api/inband"},
		why: "other programs import it, and get nothing but the API with it"},
	{packages: []string{"internal/base/secret", "internal/base/audit"},
		why: "what may be shown of a message follows from the message alone", inside: true},
	{packages: []string{"internal/base/source", "internal/base/cf"},
		why: "the text of other products' files is read without knowing what it means", inside: true},
	{packages: []string{"internal/lab/bootimage"},
		why: "small machines are made of a distribution's packages"},
	{packages: []string{"internal/base/invariant"},
		why: "any floor may check its rules"},
	{packages: []string{"internal/base/fiber"},
		why: "coroutines in a fixed order know nothing of what they run"},
	{packages: []string{"internal/base/fiber/live"},
		why: "a daemon gives them its clock"},
	{packages: []string{"internal/guest/oci", "internal/lab/busybox"},
		why: "a container is described and entered without a cluster"},
	{packages: []string{"internal/guest/converge", "internal/guest/qmp"},
		why: "QEMU's protocol, and how a migration comes to an end, need no description of a machine"},
	{packages: []string{"internal/guest/qemu", "internal/guest/vitals"},
		why: "a virtual machine is described, asked and judged without a cluster"},
	{packages: []string{"internal/guest/virt"},
		why: "a domain of libvirt is checked like a machine of our own"},
	{packages: []string{"internal/guest/p2v", "internal/guest/cloudinit"},
		why: "the disks of a new guest are filled through plain devices"},
	{packages: []string{"internal/cli/top"},
		why: "the live screen knows tables and keys, and nothing of clusters"},
	{packages: []string{"internal/node/servicemap"},
		why: "a map follows from answers of the API alone"},
	{packages: []string{"internal/base/schema"},
		why: "what a field may hold follows from the schema alone"},
	{packages: []string{"internal/dev/attributes"},
		why: "the reference page is written from the schema"},
	{packages: []string{"internal/volume/replicapb"},
		why: "tables and records both carry the configuration of a replica"},
	{packages: []string{"internal/volume/block", "internal/volume/tablepb", "internal/volume/recordpb"},
		why: "requests, tables and records are the words of the volumes"},
	{packages: []string{"internal/volume/block/blocktest"},
		why: "what every device promises is tried on all of them"},
	{packages: []string{"internal/volume/volsim"},
		why: "simulated disks and time are for the tests of every floor above"},
	{packages: []string{"internal/volume/ondisk"},
		why: "what stands on a disk is known without daemons"},
	{packages: []string{"internal/volume/ring", "internal/volume/target", "internal/volume/nbd", "internal/volume/fuse", "internal/volume/blockdev"},
		why: "loops, targets and exports know devices, and not each other"},
	{packages: []string{"internal/volume/multipath"},
		why: "paths are devices that show the same header"},
	{packages: []string{"internal/volume/filesystem"},
		why: "file systems are resized on block devices, whoever serves these"},
	{packages: []string{"internal/volume/advisor"},
		why: "logs and links are sized from samples, wherever these come from"},
	{packages: []string{"internal/volume/health"},
		why: "what a machine says about its devices needs nothing of the volumes"},
	{packages: []string{"internal/volume/serve"},
		why: "sockets of the loop carry the sessions of clients"},
	{packages: []string{"internal/volume/remote"},
		why: "disks of other nodes are NBD over TLS, with a gate that knows imports"},
	{packages: []string{"internal/volume/diskgroup"},
		why: "who decides about records knows nothing of I/O"},
	{packages: []string{"internal/volume/layout"},
		why: "volumes are placed on what a disk group is"},
	{packages: []string{"internal/volume/diskgroup/session"},
		why: "imports and commits have one order and the same time limits, on real disks and on simulated ones"},
	{packages: []string{"internal/volume/diskgroup/disks"},
		why: "the core decides, here are the disks"},
	{packages: []string{"internal/volume/iodpb", "internal/volume/sitepb"},
		why: "iod is asked in tables, and other sites in configurations"},
	{packages: []string{"internal/volume/snapshot"},
		why: "snapshots are a layer above any device, and know no targets"},
	{packages: []string{"internal/volume/replica"},
		why: "replication is a layer above any device, and knows neither targets, snapshots nor sockets"},
	{packages: []string{"internal/volume/sitelink"},
		why: "links carry the frames of replicas, and know nothing of logs or volumes"},
	{packages: []string{"internal/volume/datapath", "internal/volume/manager"},
		why: "the cores of iod and vold speak in iod's words, open nothing, and do not know each other"},
	{packages: []string{"internal/cluster/notify/eventcode", "internal/cluster/notify/deliver"},
		why: "what events mean, and how one is told, needs no cluster"},
	{packages: []string{"internal/cluster/timers", "internal/cluster/link"},
		why: "what the timers and addresses of a cluster are follows from its configuration alone"},
	{packages: []string{"internal/cluster/witness/witnesspb"},
		why: "what coordination points are asked is described without clusters"},
	{packages: []string{"internal/cluster/witness"},
		why: "the register and its points know raft's messages and nothing of views"},
	{packages: []string{"internal/cluster/lockdisk/lockdiskpb"},
		why: "what stands on a lock disk has the same parts as what an arbiter keeps"},
	{packages: []string{"internal/cluster/lockdisk"},
		why: "a lock disk is one kind of point"},
	{packages: []string{"internal/cluster/lockdisk/device"},
		why: "the core decides, here is the disk"},
	{packages: []string{"internal/cluster/fence"},
		why: "fencing acts on what it is told: devices, programs, watchdogs"},
	{packages: []string{"internal/cluster/state/statepb"},
		why: "what is replicated is described in objects only"},
	{packages: []string{"internal/cluster/guard/guardpb", "internal/cluster/peer/peerpb"},
		why: "frames between processes carry parts of the replicated state"},
	{packages: []string{"internal/cluster/guard", "internal/cluster/state"},
		why: "the lease must not depend on how decisions are made, nor applying on who leads"},
	{packages: []string{"internal/cluster/view"},
		why: "who may be evicted is judged from statements and state"},
	{packages: []string{"internal/cluster/consensus"},
		why: "raft replicates what the floors below define"},
	{packages: []string{"internal/cluster/logstore"},
		why: "the disk under raft knows nothing of who uses it"},
	{packages: []string{"internal/cluster/identity"},
		why: "a node's identity comes with the log that it begins with"},
	{packages: []string{"internal/cluster/peer"},
		why: "connections between nodes rest on who they are"},
	{packages: []string{"internal/cluster/arbiter", "internal/cluster/arbiter/..."},
		why: "the arbiter serves points to clusters that it knows by their certificates only", inside: true},
	{packages: []string{"internal/cluster/notify"},
		why: "who is told of what follows from the replicated events"},
	{packages: []string{"internal/group/planner", "internal/group/agent"},
		why: "deciding and doing know the state, and not each other"},
	{packages: []string{"internal/group/packages"},
		why: "packages are groups that somebody else wrote down otherwise"},
	{packages: []string{"internal/group/agents", "internal/config"},
		why: "bundled agents and configuration files describe what planner and runtime use"},
	{packages: []string{"internal/foreign"},
		why: "what is imported is judged as a configuration is"},
	{packages: []string{"internal/foreign/vcs", "internal/foreign/serviceguard", "internal/foreign/pacemaker"},
		why: "importers share drafts and reports, and do not know each other"},
	{packages: []string{"internal/dev/corpus"},
		why: "the samples of all importers are tried together, and in labs"},
	{packages: []string{"internal/cli/setup", "internal/cli/setup/..."},
		why: "a response file is judged as a configuration is, with tokens, before anything is done", inside: true},
	{packages: []string{"internal/cli/upgrade", "internal/linux/systemctl"},
		why: "an upgrade is judged from answers of the API, and units are known by their names"},
	{packages: []string{"internal/node/engine"},
		why: "the engine joins the cores; it is a core itself"},
	{packages: []string{"internal/node/api"},
		why: "the API is a view of the engine"},
	{packages: []string{"internal/dev/apifake"},
		why: "a node in memory, for tests of what speaks to the API"},
	{packages: []string{"internal/node/console"}, why: "the console stands in front of the API"},
	{packages: []string{"internal/node/history", "internal/node/history/..."},
		why: "a history keeps numbers, wherever they come from", inside: true},
	{packages: []string{"internal/node/monitoring"},
		why: "metrics and checks are made from what the daemons answer"},
	{packages: []string{"internal/node/points"},
		why: "coordination points are used by the daemon, and asked by commands that run without one"},
	{packages: []string{"internal/node/..."},
		why: "daemons wire cores to the machine"},
	{packages: []string{"internal/dev/volbench"},
		why: "the data path is measured as iod runs it"},
	{packages: []string{"internal/cli"},
		why: "the CLI speaks to the API and to nothing else"},
	{packages: []string{"internal/cli/arbitercmd"},
		why: "the arbiter's commands end as those of the CLI do, and speak to an arbiter only"},
	{packages: []string{"internal/cli/lockdiskcmd", "internal/cli/inspectcmd"},
		why: "commands on disks end as those of the CLI do, and speak to nobody"},
	{packages: []string{"internal/lab", "internal/lab/..."},
		why: "labs run the daemons and the CLI as they are", inside: true},
	{packages: []string{"internal/dev/sim", "internal/dev/sim/..."},
		why: "the simulator runs every core; nothing runs the simulator", inside: true},
	{packages: []string{"internal/dev/vmtest", "internal/dev/vmtest/..."},
		why: "virtual machines run the tests of other packages as they are"},
	{packages: []string{"internal/dev/installtest"},
		why: "booted machines get the packages as users do"},
	{packages: []string{"cmd/holdfast"},
		why: "the one binary holds everything"},
}

// cores are the deterministic packages. The simulator itself is one: a seed
// decides everything that it does.
var cores = []string{
	"internal/cluster/guard",
	"internal/cluster/state",
	"internal/cluster/view",
	"internal/cluster/consensus",
	"internal/cluster/witness",
	"internal/cluster/lockdisk",
	"internal/cluster/notify",
	"internal/group/planner",
	"internal/group/agent",
	"internal/volume/block",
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
	"internal/volume/datapath",
	"internal/volume/diskgroup/session",
	"internal/volume/manager",
	"internal/base/fiber",
	"internal/base/invariant",
	"internal/node/engine",
	"internal/dev/sim",
	"internal/dev/sim/volumes",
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
	{"internal/dev/sim", "crypto/rand"}: "raft draws its election jitter from crypto/rand.Reader; the simulator puts its seed there",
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
