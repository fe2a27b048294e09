package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The tables of this file sort the tests that need no build tag. A test that none of them names is a unit test: make
// test runs it, and make test-system runs it again with the race detector if its package has goroutines
// and is in racedTrees.

const (
	rulesDir = "internal/dev/archtest"
	labDir   = "internal/lab"
	voldDir  = "internal/node/vold"
)

// cores are packages that gain nothing from the race detector, which makes them several times slower. They get little
// of the processors, so their tests must not depend on real time.
var cores = map[string]string{
	"internal/dev/sim":           "one goroutine by design (rule A2 of internal/dev/archtest)",
	"internal/dev/sim/volumes":   "one goroutine, like the simulator that it lives in",
	"internal/dev/sim/files":     "one fiber runs at a time (rule A2)",
	"internal/cluster/witness":   "one goroutine by design, like the simulator",
	"internal/group/planner":     "a function of one goroutine (rule A2)",
	"internal/volume/target":     "one goroutine by design (rule A2)",
	"internal/volume/snapshot":   "one goroutine by design (rule A2)",
	"internal/volume/replica":    "one goroutine by design (rule A2)",
	"internal/volume/manager":    "one fiber runs at a time (rule A2); the tests of vold race it",
	"internal/volume/diskgroup":  "one goroutine by design (rule A2)",
	"internal/cluster/guard":     "one goroutine by design (rule A2)",
	"internal/cluster/state":     "one goroutine by design (rule A2)",
	"internal/cluster/consensus": "one goroutine by design (rule A2)",
	"internal/cluster/lockdisk":  "one goroutine by design (rule A2)",
	"internal/group/agent":       "one goroutine by design (rule A2)",
	"internal/node/engine":       "one goroutine by design (rule A2)",
	"internal/node/sites":        "one goroutine by design (rule A2)",
	"internal/cluster/notify":    "one goroutine by design (rule A2)",
	"internal/volume/layout":     "one goroutine by design (rule A2)",
	"internal/config":            "parses and checks in one goroutine",
	"internal/dev/corpus":        "parses and checks in one goroutine",
	"internal/dev/protogen":      "waits for compilers",
}

// drivers are packages whose unit tests use other programs, which forDrivers lists.
var drivers = []string{
	"internal/dev/testrun",
	"internal/group/agents/network",
	"internal/group/agents/storage",
	"internal/lab/bootimage",
	"internal/node/iod",
	"internal/node/machine",
	"internal/node/recipe",
	"internal/node/servicehost",
	"internal/volume/diskgroup/disks",
	"internal/volume/filesystem",
	"internal/volume/pool",
	"internal/volume/ring",
	"internal/volume/serve",
}

// later are the tests of cores and units that make test leaves to make test-system.
var later = []string{
	// These compute for long. Shorter simulations of the same cores stay.
	"internal/cluster/witness.TestAnySingleFailureLeavesASurvivor",
	"internal/dev/sim.TestHandOversInChaos",
	"internal/dev/sim.TestLeaderGroups",
	"internal/dev/sim.TestNoWindowWhilePointsChange",
	"internal/dev/sim/volumes.TestMoves",
	"internal/dev/sim/volumes.TestOverlaps",
	"internal/dev/sim/volumes.TestRules",
	"internal/dev/sim/volumes.TestTiers",
	"internal/node/sites.TestAutomaticStorms",
	"internal/node/sites.TestPromisesComeTrue",
	"internal/volume/manager.TestReplicasInChaos",
	"internal/volume/replica.TestRotInSimulation",
	"internal/volume/target.TestLastPlexHangs",
	"internal/volume/target.TestThinRelayoutUnderChaos",

	// These need large programs of other projects.
	"internal/cli.TestCIBHasUniqueIDs",
	"internal/cli.TestPacemakerAcceptsTheXML",
	"internal/cli/groupcmd.TestTypeImport",
	"internal/cluster/fence.TestFenceDummy",
	"internal/cluster/fence.TestMetadataOfOthers",
	"internal/cluster/fence.TestOneMachineForTwoNodes",
	"internal/cluster/fence.TestValidate",
	"internal/cluster/fence.TestWhatAgentsProve",
	"internal/cluster/notify/deliver.TestMIBIsValid",
	"internal/cluster/notify/deliver.TestTrapV2c",
	"internal/cluster/notify/deliver.TestTrapV3",
	"internal/dev/corpus.TestRandomConfigurations",
	"internal/node/monitoring.TestAlertsAndDashboard",
	"internal/node/monitoring.TestMetricsAndTheirPage",
	"internal/node/monitoring.TestNodeWithoutQuorumReportsNoGroups",
}

// importsAll are packages that nearly every change reaches, and whose tests take long. make test-changed runs those
// only if the package itself has changed.
var importsAll = []string{"internal/cli", "internal/dev/corpus", "internal/node/api"}

// racedTrees hold data or decide safety. make test-system applies the race detector there, and make test-release also
// everywhere else: it makes a test several times slower.
var racedTrees = []string{
	"internal/backup/s3",
	"internal/base",
	"internal/cluster",
	"internal/clusterfs",
	"internal/group/host",
	"internal/node",
	"internal/volume",
}

// slowWithDetector are the packages and tests in those trees that make test-system runs without the detector.
var slowWithDetector = []string{
	"internal/cluster/arbiter/arbiterd.TestSlowNode",
	"internal/cluster/identity.TestRestoreWithAuthority",
	"internal/node/clusterd.TestBackupIsRestored",
	"internal/node/clusterd.TestRollingUpgrade",
	"internal/node/operation/kinds", // a simulation in one goroutine
	"internal/node/sitedrill",
	"internal/volume/diskgroup/disks",
	voldDir,
}

// racedOfVold get the detector all the same. Together they reach each driver of the volume manager.
var racedOfVold = []string{
	"TestCommandsBetweenSites",
	"TestCutOff",
	"TestFailover",
	"TestLife",
	"TestMissingDisk",
	"TestNextVold",
	"TestPaths",
	"TestResizeExt4",
	"TestScrub",
	"TestSnapshotsShareAMoment",
	"TestThinReplica",
	"TestTiers",
}

// daemons are packages whose tests start daemons and other programs, and mostly wait for them. Each test gets a process
// of its own, so that several wait at once. They run in make test-system.
var daemons = []string{
	"internal/group/agents/external",
	"internal/group/agents/guest",
	"internal/group/agents/postgres",
	"internal/group/agents/server",
	"internal/group/agents/systemd",
	"internal/guest/nvram",
	"internal/guest/p2v",
	"internal/node/clusterd",
	"internal/node/sitedrill",
	voldDir,
}

// labs are like daemons, but run without the race detector, for the given reason.
var labs = map[string]string{
	labDir:                  "its nodes are the real program, with real timers",
	"internal/node/console": "the detector would slow its cluster of 1,000 groups",
	"internal/node/attach":  "its daemons get little memory: the detector alone needs more",
}

// tour has the tests of the lab that make test runs, each with the features for which it stands.
var tour = map[string]string{
	"TestCrash":                             "a service fails over, and the decision is explained",
	"TestPartition":                         "a node that is cut off stops before another one starts",
	"TestTwoNodesAndThreePoints":            "arbiters and lock disks",
	"TestPowerFencing":                      "fence devices",
	"TestManualOnGroups":                    "commands, dependencies, users, the console's sign-in, keys and agents",
	"TestMonitoring":                        "metrics and doctor",
	"TestImportedClusters":                  "imports",
	"TestLeaderGroup":                       "a database that promotes a standby",
	"TestServiceByRecipe":                   "recipes",
	"TestVolumeIsFreeAfterATotalPowerCut":   "a mirror over two nodes",
	"TestDemoDay2":                          "snapshots, relayout and growth under a database",
	"TestClusterFSHoldsGuestsAndContainers": "the cluster file system, guests and containers",
	"TestManualOnSites":                     "replicas and sites",
	"TestElectionOutlivesItsNode":           "replicas and sites",
}

// longLabs are the tests of the lab that only make test-release runs, since each takes a minute of processor time or
// more. Beside each stands what CI has of the same feature.
var longLabs = map[string]string{
	"TestClusterFSForAdministrators": "TestClusterFSCommands and TestClusterFSCheckpoints",
	"TestDemoOfOtherDatabases":       "TestDemo and TestDatabaseFaults",

	"TestCreationOfAFileSystemOutlivesClusterd": "the simulation of internal/node/operation/kinds",

	"TestProtectedRestore":     "TestRestoreEndsWithItsDevice, and the simulation of internal/node/operation/kinds",
	"TestServiceAtTwoSites":    "TestManualOnSites, and the simulation of internal/node/operation/kinds",
	"TestServiceUpgrade":       "the simulation of internal/node/operation/kinds",
	"TestEncryptedService":     "the row encryption of TestManual, and the tests of internal/node/vold",
	"TestEncryptedClusterFS":   "the same",
	"TestServicesShareThePool": "TestServiceForItsWholeLife, and the tests of internal/volume/pool",

	"TestBackupDemo":         "TestBackupsOfVolumes",
	"TestBackupsOfAService":  "TestBackupsOfVolumes, and the tests of internal/backup/schedule",
	"TestBackupsAtTwoSites":  "TestBackupsOfVolumes, and the tests of internal/backup/schedule",
	"TestFSDemo":             "TestClusterFSKeepsItsParts and TestClusterFSCommands",
	"TestReplicaDemo":        "TestManualOnSites, and the tests of internal/node/vold",
	"TestConsole":            "TestBrowser of internal/node/console",
	"TestDrill":              "TestTwoNodesAndArbiter, TestTwoNodesAndLockDisk and TestSplitWithPreferredSite",
	"TestGuestDemo":          "TestGuestsAreFollowedAndEvacuated, and the tests of internal/group/agents/guest",
	"TestImportedGuest":      "the tests of internal/guest/p2v",
	"TestMigrationIsRefused": "the tests of internal/group/agents/guest",
	"TestSitesDemo":          "the rows takeover and elect of TestManual, and the tests of internal/node/sitedrill",
	"TestTwelveYears":        "TestOfflineAuthority, and the tests of internal/cluster/identity",
	"TestSynchronousPair":    "TestLeaderGroup, and the tests of internal/group/agents/postgres",
}

// alone are tests that no other test of their suite runs beside, with the reason.
var alone = map[string]string{
	"internal/lab.TestOrphansAreRemoved":     "each new lab would remove its orphans",
	"internal/lab.TestLabWithoutDirectory":   "each new lab would remove its orphan",
	"internal/lab.TestLabSeesNoStrangeDisks": "another lab would take the loop device that it frees",
	"internal/lab.TestKilledUp":              "each new lab would remove its orphan",
}

// longest tests and packages begin first, in this order.
var longest = []string{
	"internal/dev/sim",
	"internal/dev/sim/volumes",
	"internal/volume/manager",
	"internal/volume/target",

	"internal/cli",
	"internal/node/iod",
	"internal/node/vold.TestLargeVolume",
	"internal/node/clusterd.TestRollingUpgrade",
	"internal/group/agents/guest.TestLibvirt",

	"internal/lab.TestManual",
	"internal/lab.TestDemo",
	"internal/lab.TestServiceForItsWholeLife",
	"internal/lab.TestClusterFSCommands",
	"internal/lab.TestReplicaDemo",
	"internal/lab.TestServiceByRecipe",
	"internal/lab.TestSitesDemo",
}

func isRule(t test) bool { return t.dir == rulesDir }

func isLater(t test) bool { return slices.Contains(later, t.String()) }

func isCore(t test) bool { return cores[t.dir] != "" && !isLater(t) }

func isDriver(t test) bool { return slices.Contains(drivers, t.dir) && !isLater(t) }

func isUnit(t test) bool { return hasUnitTests(t.dir) && !isDriver(t) && !isLater(t) }

func hasUnitTests(dir string) bool { return dir != rulesDir && cores[dir] == "" && !runsApart(dir) }

func isDaemon(t test) bool { return slices.Contains(daemons, t.dir) }

func isTour(t test) bool { return t.dir == labDir && tour[t.name] != "" }

func isLongLab(t test) bool { return t.dir == labDir && longLabs[t.name] != "" }

func isLab(t test) bool { return labs[t.dir] != "" && !isTour(t) && !isLongLab(t) }

// runsApart: each test of the package gets a process of its own.
func runsApart(dir string) bool { return slices.Contains(daemons, dir) || labs[dir] != "" }

// isRaced: make test-system runs the test with the race detector.
func isRaced(t test) bool {
	if t.dir == voldDir && slices.Contains(racedOfVold, t.name) {
		return true
	}
	isInTree := func(tree string) bool { return t.dir == tree || strings.HasPrefix(t.dir, tree+"/") }
	isSlow := slices.Contains(slowWithDetector, t.dir) || slices.Contains(slowWithDetector, t.String())
	return gainsFromDetector(t) && slices.ContainsFunc(racedTrees, isInTree) && !isSlow
}

func gainsFromDetector(t test) bool {
	return isDaemon(t) || hasUnitTests(t.dir) && hasGoroutines(t.dir)
}

// isPlainDaemon: make test-system runs the test without the race detector.
func isPlainDaemon(t test) bool { return isDaemon(t) && !isRaced(t) }

// isLaterPlain: make test-system runs the test without the race detector.
func isLaterPlain(t test) bool { return isLater(t) && !isRaced(t) }

// isRacedLast: make test-release runs the test with the race detector. vold then has an iod with the detector, too.
func isRacedLast(t test) bool {
	return t.dir == voldDir || (isDaemon(t) || hasUnitTests(t.dir)) && !isRaced(t)
}

var (
	concurrentCode = regexp.MustCompile(`(?m)^\s*go \S+.*[({]|\.Go\(|AfterFunc\(|"sync(/atomic)?"`)
	// concurrent has the answers of hasGoroutines.
	concurrent sync.Map
)

// hasGoroutines says whether a package or one of its tests starts a goroutine, or guards against one.
func hasGoroutines(dir string) bool {
	if answer, known := concurrent.Load(dir); known {
		return answer.(bool)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is a good one
	answer := slices.ContainsFunc(files, func(file string) bool {
		source, err := os.ReadFile(file)
		return err != nil || concurrentCode.Match(source)
	})
	concurrent.Store(dir, answer)
	return answer
}
