# This file only gives programs short names.

GO ?= go
SEEDS ?= 200
SEED ?=
RUNS ?= 5
VOLUMES ?=
DESTDIR ?=
FROM ?= releases
ALL ?=

# The packages are built with this flag. With it everywhere, Go compiles the tree once for all targets.
export GOFLAGS := -trimpath $(shell $(GO) env GOFLAGS)

.PHONY: build demo demo-web demo-volume demo-day2 test test-vm explore model bench bench-ocf bench-volumes sim sim-volumes generate lint
.PHONY: sim-databases sim-snapshots sim-replica demo-replica bench-replica demo-guest demo-fs sim-fs test-fs
.PHONY: package install test-all test-install test-reboots test-apparmor test-arm64 test-import test-upgrade tidy-check test-vm-agents
.PHONY: test-monitors test-import-meaning test-recipes test-agents demo-sites sim-sites test-sites
.PHONY: sim-tickets test-fs-many console test-console console-pictures bench-console bench-all bench-fs test-vm-gfs2

build: ## bin/holdfast
	$(GO) build -o bin/holdfast ./cmd/holdfast

package: ## a .deb, an .rpm and a tar in dist/
	GO=$(GO) packaging/build package dist

install: ## the files of the packages, on this machine or below DESTDIR
	GO=$(GO) packaging/build install "$(DESTDIR)"

demo: build ## a database on a mirror over the disks of two nodes, and one loses its power; leaves the cluster to play with
	./bin/holdfast lab demo

demo-web: build ## three nodes on this machine, a web service, a crash, the move; leaves the cluster to play with
	./bin/holdfast lab demo-web

demo-day2: build ## a database works while its volume is snapshotted, relaid, moved and grown; then it is restored
	./bin/holdfast lab demo-day2

demo-replica: build ## two sites; the link fails, the log overflows, a site loses its power and comes back
	./bin/holdfast lab demo-replica

demo-sites: build ## a database is drilled at another cluster, and moves there; that site is lost, and returns
	./bin/holdfast lab demo-sites

demo-guest: build ## a virtual machine moves while a client reads, and its target and its node die; then a container
	./bin/holdfast lab demo-guest
	./bin/holdfast lab demo-container

demo-fs: build ## three nodes write to one directory and one SQLite database; power, a pause and killed daemons
	./bin/holdfast lab demo-fs

demo-volume: build ## a mirrored volume on three disks; its daemons are killed, a disk fails and is replaced
	./bin/holdfast lab demo-volume

test: ## everything that must hold; as root nothing may be skipped. ALL=1 adds test-install, and test-vm without GFS2
	$(GO) run ./internal/dev/testrun $(if $(ALL),-all)

test-all: ## as root: test, test-install and test-vm without GFS2, in less time than one after the other
	$(MAKE) test ALL=1

test-vm: ## what needs a kernel of its own: reservations, watchdogs, quotas, and then GFS2; in QEMU, about 20 minutes
	$(GO) run ./internal/dev/vmtest
	$(MAKE) test-vm-gfs2

test-vm-agents: ## the agents for NFS, LVM, md and iSCSI against a kernel that has them, in QEMU
	$(GO) run ./internal/dev/vmtest -only agents

test-vm-gfs2: ## GFS2 on Linux 6.1 and 6.12 in QEMU, through a kill, a pause and a cut link; needs Debian 12's packages
	$(GO) run ./internal/dev/vmtest -only gfs2 -limit 45m

INSTALLTEST = $(GO) test -tags machines -count=1 -parallel 4 -v ./internal/dev/installtest

test-install: ## as root: the ten commands, recipes, set-up, a database and an upgrade, on booted Debian systems
	$(GO) run ./internal/dev/testrun -only needs
	$(INSTALLTEST) -timeout 20m -skip 'TestReboots|TestAppArmor|TestArm64'

test-reboots: ## as root, on Debian 13: REBOOTS=N of the node with a unit, a database, two guests and a container
	$(GO) run ./internal/dev/testrun -only needs
	$(INSTALLTEST) -timeout 0 -run TestReboots -reboots $(or $(REBOOTS),20)

test-apparmor: ## as root: Debian 13 on its own kernel in QEMU, with a confined domain of libvirt, a volume and a reboot
	$(GO) run ./internal/dev/testrun -only needs
	$(INSTALLTEST) -timeout 45m -run TestAppArmor

test-arm64: ## as root: builds the arm64 package, and runs it and the tests of the formats under emulation
	$(GO) run ./internal/dev/testrun -only emulator
	$(INSTALLTEST) -timeout 45m -run TestArm64

test-import: ## as root: imports nine sample clusters, DRBD, GFS2, bundles and SAP; runs each in a lab, and kills a node
	$(GO) run ./internal/dev/testrun -only needs
	$(GO) test -count=1 -timeout 30m -v -run '^TestImportedClusters$$' ./internal/lab -samples .
	$(GO) test -count=1 -tags long -timeout 20m -v -run '^Test(DRBD|Pacemaker)' ./internal/lab

test-monitors: ## shows crm_mon, pcs, hares and cmviewcl all pairs of troubles
	$(GO) test -count=1 -timeout 30m -run '^TestNoMonitorHidesTrouble$$' ./internal/cli -mixtures 420

test-import-meaning: ## compares imports with crm_simulate: 150 random ones, and the CIBs in the directory SUITE
	$(GO) test -count=1 -timeout 1h -run '^TestRandomConfigurations$$' ./internal/dev/corpus -seeds 150
	$(if $(SUITE),$(GO) test -count=1 -tags long -timeout 2h -v -run '^TestSuite$$' ./internal/dev/corpus \
		-suite $(abspath $(SUITE)))

test-recipes: ## as root: makes a service by each recipe that needs no systemd, and kills their node
	$(GO) run ./internal/dev/testrun -only needs
	$(GO) test -count=1 -tags long -timeout 15m -v -run '^TestRecipes' ./internal/lab
	$(GO) run ./internal/dev/vmtest -only nfs

test-agents: ## as root: the OCF agents for Redis, MariaDB, Galera, PAF and pgsql promote, switch and lose their leader
	$(GO) run ./internal/dev/testrun -only needs
	$(GO) test -count=1 -tags long -timeout 15m -v -run '^Test(Redis|MySQL|Galera|PAF|Pgsql)Agent$$' ./internal/lab

test-fs: ## as root: ROUNDS=N of overlapping faults under a cluster file system, from SEED or from a fresh one
	$(GO) test -count=1 -tags long -timeout 0 -v -run '^TestClusterFSFaults$$' ./internal/lab \
		-fs-rounds $(or $(ROUNDS),200) -first $(or $(SEED),$$(date +%s))

test-sites: ## as root: ROUNDS=N of overlapping faults under a database at two distant sites, from SEED or a fresh one
	$(GO) test -count=1 -tags long -timeout 0 -v -run '^TestSiteFaults$$' ./internal/lab \
		-site-rounds $(or $(ROUNDS),150) -first $(or $(SEED),$$(date +%s))

test-fs-many: ## as root: a directory of FILES=N entries in a cluster file system; a million by default
	$(GO) test -count=1 -tags long -timeout 0 -v -run '^TestClusterFSWithManyFiles$$' ./internal/lab \
		-fs-files $(or $(FILES),1000000)

test-upgrade: ## as root: upgrades under load from both releases; FROM=all adds each later format; or FROM="COMMIT ..."
	$(GO) run ./internal/dev/testrun -only needs
	$(INSTALLTEST) -timeout 0 -run TestUpgrade -from "$(FROM)"

tidy-check: ## go.mod is tidy, and has nothing that go install refuses
	$(GO) mod tidy -diff
	! grep -E '^(replace|exclude)' go.mod

explore: ## fresh seeds for property tests and the simulator, which test runs with the same ones each time
	$(GO) run ./internal/dev/testrun -only explore -sim 10m

lint: ## the quick half of test: gofmt, vet, staticcheck, the rules of internal/dev/archtest
	$(GO) run ./internal/dev/testrun -only rules,vet,staticcheck

model: ## protocol models: every state, and that broken variants are found out (about a minute)
	$(GO) run ./internal/dev/testrun -only needs,models

bench: build ## Go benchmarks, and a short failover measurement in a lab
	$(GO) test -run '^$$' -bench . -benchmem ./...
	./bin/holdfast lab bench failover --runs $(RUNS)

bench-all: build ## as root, on a quiet machine: all figures of docs/benchmarks.md; TOPICS=a,b for some
	$(GO) run ./internal/dev/testrun -only needs,npm,peers
	$(GO) build -o bin/volbench ./internal/dev/volbench
	$(GO) run ./internal/dev/benchrun -topics "$(TOPICS)"

bench-volumes: ## the data path beside nbdkit and qemu-nbd; VOLUMES="-seconds 1 -repeats 1" for a short run, -h for the rest
	$(GO) build -o bin/volbench ./internal/dev/volbench
	./bin/volbench $(VOLUMES)

bench-replica: ## two sites beside a plain volume and the floor of two durable copies; REPLICA="-jobs floor" for one part
	$(GO) build -o bin/volbench ./internal/dev/volbench
	./bin/volbench -groups replica -size 512 $(REPLICA)

bench-fs: build ## as root: the cluster file system beside XFS and GlusterFS; FS="--jobs tar --files 1000000" for one row
	$(GO) run ./internal/dev/testrun -only needs,peers
	./bin/holdfast lab bench fs $(FS)

bench-ocf: build ## as root: what 200 OCF resources cost here and under Pacemaker, which is installed for it, in the same minutes
	$(GO) run ./internal/dev/testrun -only peers
	./bin/holdfast lab bench ocf

sim: ## SEEDS=N fresh seeds, or SEED=S for one again with its whole trace
	$(GO) run ./internal/dev/sim/simrun $(if $(SEED),-seed $(SEED) -v,-seeds $(SEEDS))

sim-volumes: ## the same with a disk group that the nodes share
	$(GO) run ./internal/dev/sim/simrun -volumes $(if $(SEED),-seed $(SEED) -v,-seeds $(SEEDS))

sim-databases: ## SEEDS=N seeds of a database that replicates by itself, from SEED on or from a fresh one
	$(GO) test ./internal/dev/sim -run TestLeaderGroups -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)

sim-snapshots: ## SEEDS=N seeds of snapshots from SEED on, or from a fresh one: the whole manager, then the layer alone
	$(GO) test ./internal/volume/manager -run SnapshotSimulation -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)
	$(GO) test ./internal/volume/snapshot -run RandomHistories -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)

sim-fs: ## SEEDS=N seeds of a cluster file system from SEED on, or from a fresh one
	$(GO) test ./internal/dev/sim/files -run Simulation -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)

sim-sites: ## SEEDS=N storms over two and three clusters with a global group; then, as root, broken drills
	$(GO) test ./internal/node/sites -timeout 0 -seeds $(SEEDS)
	$(GO) test ./internal/node/sitedrill -run BrokenVariants -timeout 0 -v -broken

sim-tickets: ## SEEDS=N seeds of tickets from SEED on, or from a fresh one; then a broken variant of each rule
	$(GO) test ./internal/cluster/ticket -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)
	$(GO) test ./internal/cluster/ticket ./internal/cluster/guard -run BrokenVariants -timeout 0 -v -broken

sim-replica: ## SEEDS=N seeds of replicated sites from SEED on, or from a fresh one; then broken variants
	$(GO) test ./internal/volume/replica -run Simulation -timeout 0 -seeds $(SEEDS) -first $(or $(SEED),$$(date +%s)000)
	$(GO) test ./internal/volume/replica -run BrokenVariants -timeout 0 -v -broken

console: ## the built files of the web console, with a client for today's API; needs Node.js
	$(GO) test ./internal/node/console -run ClientFits -rewrite
	npm --prefix console run generate

test-console: ## as root: a browser goes through the console's actions on storage, replicas, guests and sites
	$(GO) test -count=1 -tags actions -timeout 30m -v -run '^TestConsole(Actions|Sites|Pages)$$' ./internal/lab

bench-console: ## as root: first paint, delay of a change, cost of a viewer, and failovers beside 50 viewers
	$(GO) test -count=1 -tags speed -v ./internal/lab -run TestConsoleSpeed

console-pictures: ## as root: the pictures of docs/tasks/console.md
	mkdir -p bin/pictures
	SCREENSHOTS=$(CURDIR)/bin/pictures $(GO) test -count=1 ./internal/lab -run 'TestConsole$$'
	cp bin/pictures/console-lost-dark.png bin/pictures/console-switch.png docs/tasks

generate: ## Go code from .proto files, and the generated pages of docs/reference
	$(GO) run ./internal/dev/protogen
	$(GO) generate ./...
