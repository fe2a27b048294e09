package lab

import (
	"os"
	"path/filepath"
	"testing"
)

// protectedClient notes each commit that was confirmed, and each that was not. It finds the database at either site.
const protectedClient = `n=0
until [ -e stop ]; do
	n=$((n + 1))
	if ./sql "INSERT INTO orders VALUES ($n)"; then echo $n >>confirmed; else echo $n >>refused; fi
	sleep 0.1
done
touch stopped`

// cancelledRestore is interrupted as soon as the block device has gone.
const cancelledRestore = `holdfast service restore shop monday --yes &
while [ -e /dev/holdfast/shop/data ] && kill -0 $!; do sleep 0.01; done
kill -INT $! || true
wait
holdfast service show shop`

// A restore of a replicated volume takes its block device away, and freezes the other site.
func TestProtectedRestore(t *testing.T) {
	t.Parallel()
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); os.Geteuid() != 0 || len(found) == 0 {
		t.Skip("it needs root and PostgreSQL")
	}
	r := newReader(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes"})
	r.must(r.AddPoints(r.ctx))
	r.says("n1", `truncate -s 900M d1 d2 d3 d4
		holdfast service create postgresql shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 --size 128M --dir /run/shop \
			--address 10.77.1.150/24 --yes
		holdfast site join >token`)
	r.says("n3", "holdfast site join --token-file token")
	r.says("n1", `holdfast service protect shop --site west --disk n3:$PWD/d3 --disk n4:$PWD/d4 --automatic --yes
		holdfast service snapshot shop monday`)
	for range 5 {
		r.says("n1", "holdfast service restore shop monday --yes", "has the data of monday")
	}
	t.Log("a restore that is cancelled has taken the device away, too")
	for range 5 {
		r.says("n1", cancelledRestore, "online")
	}
	r.says("n1", "if holdfast events | grep resource.faulted; then exit 1; fi")
	r.says("n3", "until holdfast site ready | grep 'also by itself'; do sleep 0.2; done")
}

// Five commands lead from two clusters to an automatic takeover, which loses nothing.
func TestServiceAtTwoSites(t *testing.T) {
	t.Parallel()
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); os.Geteuid() != 0 || len(found) == 0 {
		t.Skip("it needs root and PostgreSQL")
	}
	r := newReader(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes"})
	r.must(r.AddPoints(r.ctx))
	const commits = `n=$(wc -l <confirmed); until [ "$(wc -l <confirmed)" -gt $((n + 2)) ]; do sleep 0.1; done`
	const protect = "holdfast service protect shop --site west --automatic --yes"
	r.says("n1", `truncate -s 500M d1 d2 d3; truncate -s 100M small
		holdfast service create postgresql shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 --size 128M --dir /run/shop \
			--address 10.77.1.150/24 --yes
		login=$(holdfast service show shop --password | grep -o 'psql .*')
		echo "exec timeout 20 $login?connect_timeout=10 -qAtc \"\$1\"" >sql; chmod +x sql
		./sql 'CREATE TABLE orders (n int)'; touch confirmed
		holdfast site join >token`)
	r.says("n3", "holdfast site join --token-file token")
	r.shell("n4", "("+protectedClient+") >client.log 2>&1 </dev/null &\n"+commits)

	t.Log("bad input is refused, and the protection interrupts no client")
	r.refuses("n1", protect+" --disk n3:$PWD/d3 --disk n4:$PWD/small --address 10.77.1.2/24",
		"site west", "is in use", "the disks hold")
	r.says("n3", "mkdir p3 p4; holdfast pool add n3:$PWD/p3 n4:$PWD/p4")
	const another = "holdfast service create postgresql shop --size 128M --dir /run/shop --address 10.77.1.151/24 --yes"
	r.says("n3", another+"; holdfast service delete shop --yes")
	r.refuses("n1", protect, "kept data of another service", "holdfast site run west service delete shop --erase")
	r.says("n3", "holdfast service delete shop --erase --yes")
	r.says("n1", protect+"; test ! -e refused", "also by itself")
	r.says("n2", "holdfast service show shop --export | tee shop.yaml; holdfast apply -f shop.yaml", "name: west",
		"nothing was changed")
	r.refuses("n1", "holdfast service delete shop", "unprotect")
	r.refuses("n3", "holdfast service restart shop", "stands by")

	t.Log("it grows at both sites, and still moves within its own")
	r.says("n1", "holdfast service grow shop 160M; holdfast group drill shop --node n2")
	r.says("n1", "holdfast group switch shop --to n2; "+commits)
	r.says("n3", "until holdfast site ready | grep 'also by itself'; do sleep 0.2; done")

	t.Log("west takes over with each commit, and then does without east")
	for _, node := range []string{"n1", "n2"} {
		_, err := r.Kill(node)
		r.must(err)
	}
	r.says("n3", commits+"; rm -f refused; holdfast service show shop --export", "size: 160M")
	r.refuses("n3", "holdfast service unprotect shop", "--force")
	r.says("n3", "holdfast service unprotect shop --force; "+commits+`; test ! -e refused
		touch stop; until [ -e stopped ]; do sleep 0.1; done
		./sql 'SELECT n FROM orders' >kept; if grep -vxFf kept confirmed; then exit 1; fi`)
}
