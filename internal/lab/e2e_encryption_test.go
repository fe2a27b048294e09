package lab

import (
	"os"
	"path/filepath"
	"testing"
)

// clusterKeys is the file of each node.
const clusterKeys = "/var/lib/holdfast/volumes/keys.pem"

// TestEncryptedService: a database lives through a failover, restarts of its daemons, a power cut and the loss of its
// site. Its rows are on no disk, and in no state directory.
func TestEncryptedService(t *testing.T) {
	t.Parallel()
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); os.Geteuid() != 0 || len(found) == 0 {
		t.Skip("it needs root and PostgreSQL")
	}
	r := newReader(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes"})
	r.must(r.AddPoints(r.ctx))
	// The marker is put together by the database, so that no script has it.
	const insert = `./sql "INSERT INTO patients SELECT 'Miller' || 'HasMeasles' FROM generate_series(1, 1000)"`
	rows := func(n string) string {
		return `until ./sql 'SELECT count(*) FROM patients' >count; do sleep 0.2; done; grep -x ` + n + ` count`
	}
	r.says("n1", "until holdfast events | grep -q 'speak version'; do sleep 0.1; done")
	r.refuses("n1", "holdfast service create address front --address 10.77.1.151/24 --encrypt", "needs a mirror")
	r.says("n1", `truncate -s 500M d1 d2 d3 d4
		holdfast service create postgresql shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 --size 128M --dir /run/shop \
			--address 10.77.1.150/24 --encrypt --yes | tee made
		login=$(holdfast service show shop --password | grep -o 'psql .*')
		echo "exec timeout 20 $login?connect_timeout=10 -qAtc \"\$1\"" >sql; chmod +x sql
		./sql 'CREATE TABLE patients (note text)'; `+insert+`
		holdfast service show shop; holdfast volume key list; holdfast group drill shop --node n2
		holdfast site join >token`, "HFRK1-", "unlocked by cluster, recovery key", "n1,n2")
	r.says("n2", "holdfast service show shop --export | tee shop.yaml; holdfast apply -f shop.yaml", "unlock:",
		"nothing was changed")
	r.says("n1", "holdfast service snapshot shop monday; "+insert)

	t.Log("no planned move goes to a node without the key")
	r.says("n2", "cp "+clusterKeys+" keys.pem; echo damaged >"+clusterKeys)
	for _, move := range []string{"group switch shop", "node evacuate n1", "node stop n1 --evacuate"} {
		r.refuses("n1", "holdfast "+move+" --dry-run", "n2 can't unlock shop/data")
		r.refuses("n1", "holdfast "+move, "n2 can't unlock shop/data")
	}
	r.says("n2", "cat keys.pem >"+clusterKeys)

	t.Log("the data path is replaced and killed under the mounted file system, and then the service moves")
	r.says("n1", `iod=$(cat /run/holdfast/iod.lock); kill -TERM $iod; tail --pid $iod -s 0.1 -f /dev/null
		./sql "UPDATE patients SET note = note"`)
	r.says("n1", "kill -KILL $(cat /run/holdfast/iod.lock /run/holdfast/vold.lock); "+insert+"; "+rows("3000"))
	r.says("n1", "holdfast group switch shop --to n2; "+rows("3000"))

	t.Log("the cluster comes back from a power cut without a person")
	r.killAll("n1", "n2")
	r.must(r.Start("n1"))
	r.must(r.Start("n2"))
	r.says("n3", rows("3000"))
	r.awaitWholeMirror("n1", "shop/data")

	t.Log("a restored cluster has the key")
	r.says("n1", `(umask 077; echo correct horse battery >pass)
		holdfast cluster backup east.backup --passphrase-file pass
		holdfast cluster restore east.backup --node n1 --out new --passphrase-file pass --despite-points
		grep -c 'BEGIN HOLDFAST VOLUME KEY' new/n1/volumes/keys.pem; ! grep -q 'VOLUME KEY' east.backup`)

	t.Log("another site takes over")
	r.says("n3", "holdfast site join --token-file token")
	r.says("n1", "holdfast service protect shop --site west --disk n3:$PWD/d3 --disk n4:$PWD/d4 --automatic --yes; "+
		insert)
	r.says("n3", "until holdfast site ready | grep 'also by itself'; do sleep 0.2; done")
	r.killAll("n1", "n2")
	r.says("n3", rows("4000")+"; holdfast volume key unlock shop/data --recovery-key-file made")
	r.says("n4", "for dir in . "+r.Dir()+`; do
		if grep -rlD skip -e MillerHasMeasles -e "$(grep HFRK1 made)" --exclude made $dir; then exit 1; fi; done`)
}

func (r *reader) killAll(nodes ...string) {
	for _, node := range nodes {
		_, err := r.Kill(node)
		r.must(err)
	}
}

// TestEncryptedClusterFS: each node reads what another has written, also when the server's node has died.
func TestEncryptedClusterFS(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("the nodes need namespaces of their own: run as root")
	}
	r := newReader(t, Options{Sample: "volumes"})
	r.says("n2", "holdfast disk init --create 500M d2; holdfast disk share d2")
	r.says("n1", `until holdfast events | grep -q 'speak version'; do sleep 0.1; done
		holdfast disk init --create 500M d1; holdfast dg create vault --shared --level 4 d1 n2:$PWD/d2
		holdfast fs create vault/home --size 300M --mirrors 2 --mount /run/home --encrypt
		printf 'Miller%s\n' HasMeasles >/run/home/note; sync /run/home/note`, "HFRK1-")

	t.Log("the server does not follow the master to a node without the key")
	r.says("n1", "until holdfast fs show /run/home | grep -qx 'Server: *n1'; do sleep 0.2; done")
	r.says("n2", "cp "+clusterKeys+" keys.pem; echo damaged >"+clusterKeys)
	r.says("n1", "if holdfast group drill fs-vault-home --node n2; then exit 1; fi", "can't be unlocked")
	r.says("n1", "until holdfast status | grep -q 'could not become its server'; do sleep 0.2; done")
	r.says("n2", "holdfast dg master vault --to n2")
	r.says("n1", "until grep -rqsD skip 'the server stays here' "+r.Dir()+"/nodes/n1; do sleep 0.2; done")
	r.says("n1", "date >/run/home/later; sync /run/home/later")
	r.says("n2", "cat keys.pem >"+clusterKeys)

	r.killAll("n1")
	r.says("n3", "cat /run/home/note; if grep -l MillerHasMeasles d1 d2; then exit 1; fi", "MillerHasMeasles")
}
