# This file only gives programs short names. make help lists them.

GO ?= go
TESTRUN = $(GO) run ./internal/dev/testrun

# The packages are built with these flags. With them everywhere, Go compiles the tree once for all targets. Stack
# traces and profiles need no debugging data; for a debugger, run go build yourself.
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false $(shell $(GO) env GOFLAGS)

# With this environment the compiler collects its garbage less often, which saves a tenth of its time.
BUILD = GOGC=400 GOMEMLIMIT=3GiB $(GO) build

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*\#\# .*/\1/p' Makefile)

##@ Build

build: ## bin/holdfast
	$(BUILD) -ldflags='-s -w' -o bin/holdfast ./cmd/holdfast

package: ## a .deb, an .rpm and a tar in dist/
	GO=$(GO) packaging/build package dist

install: ## the files of the packages, on this machine or below DESTDIR
	GO=$(GO) packaging/build install "$(DESTDIR)"

generate: ## Go code from .proto files, and the generated pages of docs/reference
	$(GO) run ./internal/dev/protogen
	$(GO) generate ./...

console: ## the built files of the web console, which you commit; needs Node.js
	$(GO) test ./internal/node/console -run ClientFits -rewrite
	npm --prefix console run generate

console-pictures: ## as root: the pictures of docs/tasks/console.md
	mkdir -p bin/pictures
	SCREENSHOTS=$(CURDIR)/bin/pictures WHOLE_PAGES=1 $(TESTRUN) -only console-service
	cp bin/pictures/console-services.png bin/pictures/console-service.png docs/tasks

help: ## this list
	@awk -F ':.*## ' '/^##@/ { print gap substr($$0, 5); gap = "\n" } \
		/^[a-z0-9-]+:.*## / { printf "  %-20s %s\n", $$1, $$2 }' Makefile

##@ Demos, as root

demo: build ## a database on a mirror over two nodes, and one loses its power; leaves the cluster running
	./bin/holdfast lab demo

demo-web: build ## a web service moves after a crash; needs no root, and leaves the cluster running
	./bin/holdfast lab demo-web

demo-volume: build ## a mirror's daemons are killed, and a disk fails and is replaced
	./bin/holdfast lab demo-volume

demo-day2: build ## a database works while its volume is snapshotted, relaid, moved and grown
	./bin/holdfast lab demo-day2

demo-replica: build ## two sites; the link fails, the log overflows, a site loses its power and returns
	./bin/holdfast lab demo-replica

demo-sites: build ## a database is drilled at another cluster, and moves there; that site is lost
	./bin/holdfast lab demo-sites

demo-guest: build ## a virtual machine moves while its target and its node die; then a container
	./bin/holdfast lab demo-guest
	./bin/holdfast lab demo-container

demo-fs: build ## three nodes write to one directory through a power cut, a pause and killed daemons
	./bin/holdfast lab demo-fs

demo-backup: build ## PostgreSQL loses a table and its whole cluster, and comes back from a backup
	./bin/holdfast lab demo-backup

##@ Tests

test-changed: ## what the uncommitted changes and the last commit can affect; SINCE=COMMIT looks further back
	$(TESTRUN) $(if $(SINCE),-since '$(SINCE)') changed

test: ## rules, lint, cores, simulators, unit tests and a dozen real clusters
	$(TESTRUN) quick

test-system: ## as root: what CI runs after make test
	$(TESTRUN) system

test-release: ## as root: all suites; goes on after an interruption unless FRESH=1; AREA=NAME runs an area or a suite
	$(TESTRUN) -only '$(AREA)' $(if $(filter-out 0 no false,$(FRESH)),-fresh) release

test-list: ## all suites, with their sizes and areas
	@$(TESTRUN) list

lint: ## the rules of internal/dev/archtest, vet and staticcheck
	$(TESTRUN) -only lint

tidy-check: ## go.mod is tidy, and has nothing that go install refuses
	$(GO) mod tidy -diff
	! grep -E '^(replace|exclude)' go.mod

##@ Simulations: SEEDS=N seeds, from SEED on or from a fresh one

sim: ## clusters; SEED=S replays one seed with its whole trace
	$(if $(SEED),$(GO) run ./internal/dev/sim/simrun -seed $(SEED) -v,$(TESTRUN) -only sim)

sim-volumes: ## the same with a disk group that the nodes share
	$(if $(SEED),$(GO) run ./internal/dev/sim/simrun -volumes -seed $(SEED) -v,$(TESTRUN) -only sim-volumes)

sim-databases: ## a database with lagging followers, in each mode of replication
	$(TESTRUN) -only sim-databases

sim-snapshots: ## snapshots on disks that rot, fail and fill up
	$(TESTRUN) -only sim-snapshots

sim-replica: ## sites that replicate; then a broken variant of each rule
	$(TESTRUN) -only sim-replica,broken-replica

sim-tickets: ## tickets; then a broken variant of each rule
	$(TESTRUN) -only sim-tickets,broken-tickets

sim-sites: ## storms over two and three clusters; then, as root, broken drills
	$(TESTRUN) -only sim-sites,broken-drills

sim-fs: ## a cluster file system; then a broken variant of each rule
	$(TESTRUN) -only sim-fs,broken-fs

explore: ## as root: fresh seeds for all property tests and the simulator
	$(TESTRUN) -only explore,sim,sim-volumes

model: ## all states of the protocol models, and that broken variants are found out
	$(TESTRUN) -only models

##@ Single suites of test-release, as root

test-fs: ## ROUNDS=N of overlapping faults under a cluster file system, from SEED or a fresh one
	$(TESTRUN) -only fs-faults

test-fs-compare: ## SEEDS=N sequences of random system calls on XFS and on two nodes, from SEED or a fresh one
	$(TESTRUN) -only fs-compare

test-fs-many: ## a directory of FILES=N entries in a cluster file system
	$(TESTRUN) -only fs-many

test-sites: ## ROUNDS=N of overlapping faults under a database at two sites, from SEED or a fresh one
	$(TESTRUN) -only site-faults

test-install: ## the ten commands, recipes, set-up and an upgrade, on booted Debian systems
	$(TESTRUN) -only packages,install,install-recipes

test-upgrade: ## upgrades under load from each release; FROM=all adds each later format; or FROM="COMMIT ..."
	$(TESTRUN) -only upgrade

test-reboots: ## REBOOTS=N of the node with a unit, a database, two guests and a container
	$(TESTRUN) -only reboots

test-whole: ## whole Debian systems in QEMU, with udev, LVM, multipathd, firewalld, AppArmor and SELinux
	$(TESTRUN) -only whole-disks,whole-cluster,whole-selinux

test-apparmor: ## Debian 13 on its own kernel in QEMU, with a confined domain of libvirt
	$(TESTRUN) -only apparmor

test-arm64: ## the arm64 package, under emulation
	$(TESTRUN) -only arm64

test-vm: ## reservations, block devices, watchdogs and quotas in QEMU, and then GFS2
	$(TESTRUN) -only vm,vm-storage,vm-more,vm-ublk,vm-gfs2

test-vm-agents: ## the agents for NFS, LVM, md and iSCSI in QEMU
	$(TESTRUN) -only vm-agents

test-vm-gfs2: ## GFS2 on Linux 6.1 and 6.12 in QEMU; needs Debian 12's packages
	$(TESTRUN) -only vm-gfs2

test-agents: ## the OCF agents for Redis, MariaDB, Galera, PAF and pgsql
	$(TESTRUN) -only ocf-databases

test-recipes: ## a service by each recipe that needs no systemd loses its node
	$(TESTRUN) -only recipes,firewalls,vm-nfs

test-import: ## imports nine sample clusters, runs each in a lab, and kills a node
	$(TESTRUN) -only imported

test-import-meaning: ## crm_simulate judges the imports of 150 random CIBs, and of those in the directory SUITE
	$(TESTRUN) -only import-meaning,import-suite

test-monitors: ## shows crm_mon, pcs, hares and cmviewcl all pairs of troubles
	$(TESTRUN) -only monitors

test-console: ## a browser goes through the console's actions on services, storage, replicas, guests and sites
	$(TESTRUN) -only console-service,console-backups,console-actions

##@ Benchmarks, as root on a quiet machine

bench-all: build ## all figures of docs/benchmarks.md; TOPICS=a,b for some
	$(TESTRUN) -only needs,npm,peers
	$(BUILD) -o bin/volbench ./internal/dev/volbench
	$(GO) run ./internal/dev/benchrun -topics "$(TOPICS)"

bench: build ## Go benchmarks, and RUNS=N failovers in a lab
	$(GO) test -run '^$$' -bench . -benchmem ./...
	./bin/holdfast lab bench failover --runs $(or $(RUNS),5)

bench-volumes: ## the data path beside nbdkit and qemu-nbd; VOLUMES=-h lists the options
	$(BUILD) -o bin/volbench ./internal/dev/volbench
	./bin/volbench $(VOLUMES)

bench-replica: ## two sites beside a plain volume; REPLICA="-jobs floor" for one part
	$(BUILD) -o bin/volbench ./internal/dev/volbench
	./bin/volbench -groups replica -size 512 $(REPLICA)

bench-fs: build ## the cluster file system beside XFS, FUSE, GlusterFS and MooseFS; FS="--jobs tar" for one row
	$(TESTRUN) -only needs,peers
	./bin/holdfast lab bench fs $(FS)

bench-ocf: build ## what 200 OCF resources cost here and under Pacemaker
	$(TESTRUN) -only peers
	./bin/holdfast lab bench ocf

bench-console: ## first paint, delay of a change, cost of a viewer, and failovers beside 50 viewers
	$(TESTRUN) -only console-speed
