package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// settings are the variables of the environment, and so of make, that change what a suite of a release does.
var settings = []string{"SEED", "SEEDS", "ROUNDS", "FILES", "FROM", "REBOOTS", "SUITE"}

// checkSettings that are numbers.
func checkSettings() error {
	for _, name := range []string{"SEED", "SEEDS", "ROUNDS", "FILES", "REBOOTS"} {
		value := os.Getenv(name)
		if n, err := strconv.ParseUint(value, 10, 63); value != "" && (err != nil || n == 0 && name != "SEED") {
			return fmt.Errorf("%s is %q: give a whole number above 0, or leave it out", name, value)
		}
	}
	return nil
}

// setting makes a flag with the value of a variable.
func setting(flag, variable, otherwise string) string {
	if !slices.Contains(settings, variable) {
		panic("testrun: settings lacks " + variable)
	}
	return "-" + flag + "=" + cmp.Or(os.Getenv(variable), otherwise)
}

// endless is the limit of tests whose length a setting decides.
const endless = 1000 * time.Hour

// releaseSuites are too long for CI, or try seeds that nobody has seen. What those find was there before the last
// change, and becomes a test of its own.
func releaseSuites() []suite {
	all := slices.Concat(simulationSuites(), clusterSuites(), machineSuites())
	for i := range all {
		all[i].size = release
	}
	return all
}

func simulationSuites() []suite {
	seeds := setting("seeds", "SEEDS", "200")
	fresh := []string{seeds, setting("first", "SEED", fmt.Sprint(time.Now().Unix()*1000))}
	simulate := func(picks ...func(test) bool) *goTests {
		return &goTests{picks: either(picks...), flags: fresh, limit: endless}
	}
	broken := func(dirs ...string) *goTests {
		picks := func(t test) bool { return slices.Contains(dirs, t.dir) && t.name == "TestBrokenVariants" }
		return &goTests{picks: picks, flags: []string{"-broken"}, limit: endless, atOnce: 1, verbose: true}
	}
	return []suite{
		{
			name: "sim", area: "cluster", about: "simulated clusters, with fresh seeds",
			actions: []action{simrun(fresh...)},
		},
		{
			name: "models", area: "cluster", about: "all states of the protocol models",
			needs: forModels, actions: []action{models},
		},
		{
			name: "sim-points", area: "cluster", about: "a fault at every step of each change of coordination points",
			tests: &goTests{picks: named("internal/dev/sim", "TestNoWindowWhilePointsChange"),
				flags: []string{"-sim.everystep"}, limit: endless},
		},
		{
			name: "sim-databases", area: "agents", about: "a simulated database with lagging followers",
			tests: simulate(containing("internal/dev/sim", "TestLeaderGroups")),
		},
		{
			name: "sim-volumes", area: "volumes", about: "simulated clusters with a shared disk group",
			actions: []action{simrun(append([]string{"-volumes"}, fresh...)...)},
		},
		{
			name: "sim-snapshots", area: "volumes", about: "snapshots on simulated disks that rot, fail and fill up",
			tests: simulate(containing("internal/volume/manager", "SnapshotSimulation"),
				containing("internal/volume/snapshot", "RandomHistories")),
		},
		{
			name: "sim-replica", area: "sites", about: "simulated sites that replicate",
			tests: simulate(containing("internal/volume/replica", "Simulation")),
		},
		{
			name: "broken-replica", area: "sites", about: "the simulation finds a broken variant of each rule",
			tests: broken("internal/volume/replica"),
		},
		{
			name: "sim-tickets", area: "sites", about: "simulated tickets",
			tests: simulate(containing("internal/cluster/ticket", "Test")),
		},
		{
			name: "broken-tickets", area: "sites", about: "the tests find a broken variant of each rule",
			tests: broken("internal/cluster/ticket", "internal/cluster/guard"),
		},
		{
			name: "sim-sites", area: "sites", about: "storms over two and three simulated clusters",
			tests: &goTests{picks: containing("internal/node/sites", "Test"), flags: []string{seeds}, limit: endless},
		},
		{
			name: "broken-drills", area: "sites", about: "the tests find a drill that lacks a rule",
			root: true, needs: forSystem, tests: broken("internal/node/sitedrill"),
		},
		{
			name: "sim-fs", area: "fs", about: "a simulated cluster file system",
			tests: simulate(containing("internal/dev/sim/files", "Simulation")),
		},
		{
			name: "broken-fs", area: "fs", about: "the simulation finds a broken variant of each rule",
			tests: broken("internal/dev/sim/files"),
		},
		{
			name: "sim-backups", area: "volumes", about: "backups, pruning and verification at once",
			tests: simulate(containing("internal/backup/repo", "Simulation")),
		},
		{
			name: "broken-backups", area: "volumes", about: "the simulation finds a broken variant of each rule",
			tests: broken("internal/backup/repo"),
		},
		{
			name: "seaweedfs", area: "volumes", about: "backups in a real S3 server, which micromamba installs",
			root: true, needs: forSystem, tests: &goTests{build: build{tags: "seaweedfs"},
				picks: either(named("internal/backup/s3", "TestSeaweedFS"), named(labDir, "TestBackupsInABucket")),
				limit: endless},
		},
		{
			name: "explore", area: "code", about: "fresh seeds for all property tests",
			root: true, needs: forSystem,
			tests: &goTests{picks: drawsAtRandom, limit: endless,
				flags: []string{"-rapid.seed=0", "-rapid.checks=2000"}},
		},
	}
}

func clusterSuites() []suite {
	first := setting("first", "SEED", fmt.Sprint(time.Now().Unix()))
	lab := func(name, area, about, tags string, picks func(test) bool, flags ...string) suite {
		tests := &goTests{build: build{tags: tags}, picks: picks, flags: flags,
			atOnce: 1, limit: endless, verbose: true}
		return suite{name: name, area: area, about: about, tests: tests,
			root: true, needs: forSystem, actions: []action{npm, holdfast}}
	}
	samba := lab("fs-samba", "fs", "the recipe cfs-samba, with smbtorture's tests of locks", "long",
		named(labDir, "TestSambaOnAClusterFS"))
	samba.needs = forSMB
	routed := lab("routed", "services", "a database behind a router, a load balancer, BGP and clouds", "long",
		containing(labDir, "TestRouted"))
	routed.needs = forRouting
	serviceCuts := lab("service-cuts", "services", "a power cut at each step of each operation on a service", "long",
		named(labDir, "TestServiceCuts"))
	serviceCuts.actions = append(serviceCuts.actions, provideNewestPostgres)
	consoleService := lab("console-service", "console", "a browser looks after a service", "actions",
		named(labDir, "TestConsoleService"))
	consoleService.actions = append(consoleService.actions, provideNewestPostgres)
	return []suite{
		{
			name: "long-labs", area: "code", about: "the longest tests of the lab",
			root: true, needs: forSystem, actions: []action{npm, holdfast, fetchKernels},
			tests: &goTests{picks: isLongLab, atOnce: clusters},
		},
		{
			name: "race-rest", area: "code", about: "the race detector, where make test-system does without it",
			root: true, needs: forSystem,
			actions: []action{provideNewestPostgres, fetchKernels, raceIod},
			tests:   &goTests{build: build{race: true}, picks: isRacedLast, atOnce: waiting, limit: time.Hour},
		},
		lab("fs-faults", "fs", "overlapping faults under a cluster file system", "long",
			named(labDir, "TestClusterFSFaults"), setting("fs-rounds", "ROUNDS", "200"), first),
		lab("fs-compare", "fs", "random system calls have the same results as on XFS", "",
			named(labDir, "TestClusterFSEqualsXFS"), setting("seeds", "SEEDS", "2000"),
			setting("first", "SEED", fmt.Sprint(time.Now().Unix()*1000))),
		lab("fs-many", "fs", "a directory of a million entries", "long",
			named(labDir, "TestClusterFSWithManyFiles"), setting("fs-files", "FILES", "1000000")),
		lab("site-faults", "sites", "overlapping faults under a database at two sites", "long",
			named(labDir, "TestSiteFaults"), setting("site-rounds", "ROUNDS", "150"), first),
		lab("ocf-databases", "agents", "the OCF agents for Redis, MariaDB, Galera, PAF and pgsql", "long",
			named(labDir, "TestRedisAgent", "TestMySQLAgent", "TestGaleraAgent", "TestPAFAgent", "TestPgsqlAgent")),
		lab("recipes", "services", "a service by each recipe that needs no systemd loses its node", "long",
			containing(labDir, "TestRecipes")),
		serviceCuts,
		samba,
		routed,
		lab("firewalls", "services", "set-up and services behind firewalld, and behind another firewall", "long",
			named(labDir, "TestFirewalldAtSetup", "TestFirewalldLetsClientsIn", "TestFirewallOfAnotherKind")),
		lab("guest-state", "services", "a guest keeps its UEFI variables and its TPM, and boots securely", "long",
			containing(labDir, "TestGuestState")),
		lab("imported", "import", "each sample of another product's cluster runs, and loses a node", "long",
			either(named(labDir, "TestImportedClusters", "TestDRBDMovesToAMirror"),
				containing(labDir, "TestPacemaker")), "-samples=."),
		lab("console-actions", "console", "a browser acts on storage, replicas, guests and sites", "actions",
			named(labDir, "TestConsoleActions", "TestConsoleSites", "TestConsolePages")),
		consoleService,
		lab("console-backups", "console", "a browser backs up a service, and restores it", "actions",
			named(labDir, "TestConsoleBackups")),
		lab("console-speed", "console", "failovers beside 50 viewers", "speed", named(labDir, "TestConsoleSpeed")),
		{
			name: "monitors", area: "import", about: "no other product's command hides a pair of troubles",
			needs: forSystem, tests: &goTests{picks: named("internal/cli", "TestNoMonitorHidesTrouble"),
				flags: []string{"-mixtures=420"}, limit: time.Hour},
		},
		{
			name: "import-meaning", area: "import", about: "crm_simulate judges the imports of 150 random CIBs",
			needs: forSystem, tests: &goTests{picks: named(corpusDir, "TestRandomConfigurations"),
				flags: []string{"-seeds=150"}, limit: time.Hour},
		},
		{
			name: "import-suite", area: "import", about: "crm_simulate judges the imports of the CIBs in SUITE",
			needs: forSystem, lacks: lacksCIBs, tests: &goTests{build: build{tags: "long"},
				picks: named(corpusDir, "TestSuite"), flags: []string{"-suite=" + cibs()},
				limit: endless, verbose: true},
		},
	}
}

// raceIod gives the tests of vold an iod with the race detector.
func raceIod(context.Context) error { return os.Unsetenv(testkit.PlainIodVariable) }

func machineSuites() []suite {
	booted := func(name, area, about string, picks func(test) bool, flags ...string) suite {
		tests := &goTests{build: build{tags: "machines"}, picks: picks, flags: flags, limit: endless, verbose: true}
		return suite{name: name, area: area, about: about, tests: tests, root: true, needs: forSystem}
	}
	whole := func(name, about, test string) suite {
		s := booted(name, "kernels", about, named(installDir, test))
		s.needs = slices.Concat(forSystem, forWholeSystems)
		return s
	}
	arm64 := booted("arm64", "installation", "the arm64 package, under emulation", named(installDir, "TestArm64"))
	arm64.needs = slices.Concat(forSystem, emulator)
	return []suite{
		booted("install-recipes", "services", "a database by hand, and the recipes that need systemd",
			named(installDir, "TestDatabase", "TestRecipes")),
		booted("ansible", "installation", "the playbooks, with the Ansible of Debian 12 and 13",
			named(installDir, "TestAnsible")),
		booted("upgrade", "installation", "upgrades under load from each release", named(installDir, "TestUpgrade"),
			setting("from", "FROM", "releases")),
		booted("upgrade-all", "installation", "one command upgrades a cluster, and stops at a node that fails",
			named(installDir, "TestUpgradeAll")),
		booted("upgrade-system", "installation", "Debian 12 becomes 13 under a running cluster",
			named(installDir, "TestUpgradeOfDebian")),
		booted("reboots", "installation", "the active node reboots again and again", named(installDir, "TestReboots"),
			setting("reboots", "REBOOTS", "20")),
		whole("whole-disks", "Debian 12 and 13 with udev, LVM, md and multipathd, from the last release on",
			"TestWholeDisks"),
		whole("whole-cluster", "the ten commands on three machines with firewalld and AppArmor", "TestWholeCluster"),
		whole("whole-selinux", "two nodes on which SELinux is enforced", "TestWholeSELinux"),
		booted("apparmor", "kernels", "Debian 13 on its own kernel, with a confined guest",
			named(installDir, "TestAppArmor")),
		arm64,
		{
			name: "vm-storage", area: "kernels", about: "a shared iSCSI disk, the nbd driver and quotas in QEMU",
			needs: forSystem, machines: []string{"shared-disk", "nbd", "nbd-orphans", "quotas"},
		},
		{
			name: "vm-crypt", area: "kernels", about: "dm-crypt reads and writes an encrypted volume, in QEMU",
			needs: slices.Concat(forSystem, []need{{"cryptsetup", "cryptsetup-bin"}}), machines: []string{"dm-crypt"},
		},
		{
			name: "vm-more", area: "kernels", about: "NVMe, a hardware watchdog and nodes that can't stop, in QEMU",
			needs: forSystem, machines: []string{"nvme", "hardware", "no-guard", "no-stop"},
		},
		{
			name: "vm-ublk", area: "kernels", about: "ublk devices on a kernel of Debian's backports in QEMU",
			needs: forSystem, machines: []string{"ublk", "ublk-orphans", "ublk-udev"},
		},
		{
			name: "vm-kinds", area: "kernels", about: "fio on all kinds of block devices side by side, in QEMU",
			needs: forSystem, machines: []string{"device-speed"},
		},
		{
			name: "vm-agents", area: "kernels", about: "the agents for NFS, LVM, md and iSCSI in QEMU",
			needs: forSystem, machines: []string{"agents"},
		},
		{
			name: "vm-upgrade", area: "kernels", about: "an upgrade under a mounted volume on Debian 12's kernel",
			needs: forSystem, machines: []string{"devices-upgrade"},
		},
		{
			name: "vm-udev", area: "kernels", about: "volumes and disks under udev, LVM, md and multipath in QEMU",
			needs: forSystem, machines: []string{"udev"},
		},
		{
			name: "vm-nfs", area: "services", about: "the recipe nfs in QEMU",
			needs: slices.Concat(forSystem, forWholeSystems), machines: []string{"nfs"},
		},
		{
			name: "vm-fs-nfs", area: "fs", about: "the recipe cfs-nfs on Linux 6.1 and 6.12 in QEMU",
			needs: slices.Concat(forSystem, forWholeSystems), machines: []string{"cfs-nfs"},
		},
		{
			name: "vm-gfs2", area: "fs", about: "GFS2 on Linux 6.1 and 6.12 in QEMU, from Debian 12's packages",
			needs: slices.Concat(forSystem, forWholeSystems), machines: []string{"gfs2"},
		},
	}
}

// containing picks the tests of one package that have a text in their names.
func containing(dir, text string) func(test) bool {
	return func(t test) bool { return t.dir == dir && strings.Contains(t.name, text) }
}

const corpusDir = "internal/dev/corpus"

// cibs is the directory that SUITE names.
func cibs() string {
	dir, _ := filepath.Abs(os.Getenv("SUITE")) // TestSuite fails without one
	return dir
}

func lacksCIBs() string {
	if os.Getenv("SUITE") == "" {
		return "set SUITE to cts/scheduler/xml of Pacemaker's source"
	}
	return ""
}

// drawsAtRandom picks the tests of packages with property tests. Rule A7 of internal/dev/archtest makes those import
// internal/dev/fixedseed.
func drawsAtRandom(t test) bool { return slices.Contains(withFixedSeeds(), t.dir) }

var withFixedSeeds = sync.OnceValue(func() (dirs []string) {
	all, _ := listPackages(context.Background(), "") // a suite without tests fails
	for _, p := range all {
		if slices.Contains(slices.Concat(p.TestImports, p.XTestImports), module+"internal/dev/fixedseed") {
			dirs = append(dirs, p.dir())
		}
	}
	return dirs
})
