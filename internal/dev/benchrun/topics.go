package main

// A topic is one section of docs/benchmarks.md, and the commands that make its figures.
type topic struct {
	name     string
	commands []string
}

const (
	lab      = "bin/holdfast lab bench "
	volbench = "bin/volbench -size 512 -seconds 1 "
	product  = "bin/volbench -size 256 -seconds 1 -groups product "
	inMemory = "-dir /dev/shm/holdfast-volbench"
	goBench  = "go test -run '^$' -bench "
)

var topics = []topic{
	{"failover", []string{
		lab + "failover --runs 20 --tests crash,process,switch,cold",
		lab + "failover --runs 5 --tests partition,clusterd",
		lab + "failover --runs 20 --tests crash --peerinact 300ms",
	}},
	{"points", []string{
		lab + "failover --runs 5 --peerinact 1s " + // auto would rise after the first split
			"--tests arbiter-crash,arbiter-split,disk-crash,disk-split,preferred-split",
	}},
	{"database", []string{
		lab + "database --runs 3 --faults power,network,process,iod,vold,other,disk,switch",
		lab + "database --runs 1 --faults pause", // it makes auto rise, and so all later failovers longer
	}},
	{"patroni", []string{lab + "patroni --runs 3"}},
	{"sites", []string{lab + "replica --rounds 14"}},
	{"takeover", []string{
		lab + "sites --rounds 18",
		goBench + "Tickets ./internal/cluster/arbiter/arbiterd",
		goBench + "Deadline ./internal/node/guardd",
	}},
	{"guests", []string{lab + "migrate --moves 6"}},
	{"idle", []string{lab + "failover --tests idle", lab + "ocf"}},
	{"scale", []string{
		lab + "failover --runs 3 --tests crash --nodes 32",
		lab + "failover --runs 1 --tests swarm",
		lab + "containers",
		goBench + "'PlanNodeFailure|SimulateNodeFailure' -benchtime 10x ./internal/group/planner",
		goBench + "Diff -benchtime 3x ./internal/node/api",
		goBench + "Import/200 -benchtime 3x ./internal/node/vold",
	}},
	{"arbiter", []string{"bin/holdfast arbiter bench --idle 30s --elections 5s"}},
	{"console", []string{"go test -count=1 -tags speed -v ./internal/lab -run TestConsoleSpeed"}},
	{"device", []string{"unshare --mount --pid --fork --mount-proc bash internal/dev/benchrun/device.sh"}},
	{"volumes", []string{volbench + "-groups '^(memory|file|mirror|device)$'"}},
	{"mirrors", []string{product + "-jobs mirrors", product + "-jobs mirrors " + inMemory}},
	{"devices", []string{"go run ./internal/dev/vmtest -only device-speed -v"}},
	{"loops", []string{
		"TMPDIR=/dev/shm " + goBench + "Loops -benchtime 5x ./internal/node/iod",
		goBench + "Workers -benchtime 7x ./internal/volume/serve",
		product + "-jobs loops " + inMemory,
	}},
	{"encryption", []string{"unshare --mount --pid --fork --mount-proc bash internal/dev/benchrun/encryption.sh"}},
	{"backups", []string{
		"unshare --mount --pid --fork --mount-proc bash internal/dev/benchrun/backups.sh",
		goBench + "Increment -benchtime 1x ./internal/backup/repo",
	}},
	{"neighbours", []string{product + "-jobs neighbours"}},
	{"space", []string{product + "-jobs space"}},
	{"durable", []string{volbench + "-groups '^nodes$'"}},
	{"copying", []string{volbench + "-groups '^(copies|moves)$'", lab + "resync"}},
	{"snapshots", []string{volbench + "-groups '^snapshots$'"}},
	{"regions", []string{goBench + "CostOfTheMap -benchtime 1x ./internal/volume/target"}},
	{"sizes", []string{product + "-jobs sizes " + inMemory}},
	{"tiers", []string{
		goBench + "Tiers -benchtime 1x ./internal/volume/manager",
		goBench + "CountAccess ./internal/volume/target",
	}},
	{"memory", []string{"unshare --mount --pid --fork --mount-proc bash internal/dev/benchrun/memory.sh"}},
	{"pauses", []string{
		goBench + "Pause -benchtime 15x ./internal/node/iod",
		goBench + "Takeover -benchtime 5x ./internal/node/vold",
		volbench + "-groups '^paths$'",
	}},
	{"replicas", []string{product + "-jobs 'replicas|primary' " + inMemory, product + "-jobs 'replicas|bound'"}},
	{"drbd", []string{"go run ./internal/dev/vmtest -only drbd -limit 30m"}},
	{"replication", []string{"bin/volbench -size 256 -seconds 1 -groups replica"}},
	{"fs", []string{lab + "fs --repeats 1"}},
}
