package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	// shopClient commits numbers, and notes each that was acknowledged.
	shopClient = `touch acked; (export PGCONNECT_TIMEOUT=2; i=0; while [ ! -e enough ]; do i=$((i+1))
		! timeout 3 $(cat login) -qc "INSERT INTO orders VALUES ($i)" || echo $i >>acked; sleep 0.3
		done) >/dev/null 2>&1 &`
	shopLogin = `holdfast service show shop --password | sed -n 's/^Login: *//p' >login`
	// shopIsWhole waits for one more commit, and looks for all.
	shopIsWhole = `tail -n 0 -f acked | head -n 1; sort acked >wanted
		$(cat login) -Atc 'SELECT n FROM orders' | sort | comm -23 wanted - >lost; cat lost; test ! -s lost`
	shopDocument = `cat >shop.yaml <<END
{kind: Service, name: shop, recipe: postgresql, address: 10.77.1.150/24, size: 128M, dir: /run/shop,
 disks: ["n1:$PWD/d1", "n2:$PWD/d2"], schedules: [{name: nightly, at: "02:30", timeZone: Europe/Berlin, keep: 2}]}
END`
)

// newShop has PostgreSQL on n1 and n2, and its client on n3.
func newShop(t *testing.T) *reader {
	r := newServiceLab(t)
	r.shell("n1", "truncate -s 1G d1 d2; truncate -s 550M d3; "+shopDocument)
	r.refuses("n3", "holdfast apply -f shop.yaml", "It will erase", "add --yes")
	r.says("n3", "holdfast apply -f shop.yaml --yes; "+shopLogin+"; $(cat login) -c 'CREATE TABLE orders (n int)'")
	r.shell("n3", shopClient)
	return r
}

// awaitText repeats a command on n3 until it prints a text.
func (r *reader) awaitText(command, text string) {
	said := ""
	r.await(func(*v1.StatusResponse) string {
		if !strings.Contains(said, text) {
			said = r.shell("n3", command+" 2>&1 || :")
			return "no " + text
		}
		return ""
	})
}

func TestServiceForItsWholeLife(t *testing.T) {
	t.Parallel()
	r := newShop(t)
	r.says("n3", "holdfast apply -f shop.yaml -o json", `"changed": false`)
	r.refuses("n3", "holdfast service grow shop 64M", "would destroy data")
	r.refuses("n3", "holdfast service grow shop 9G", "more on n1")
	r.refuses("n3", "holdfast service set shop --address 10.77.1.3/24", "is in use")
	r.refuses("n3", "holdfast service remove-node shop n1", "needs two nodes")

	t.Log("it grows while it is down because it is full")
	r.says("n1", "holdfast group offline shop; holdfast resource online shop-disks --node n1\n"+
		"holdfast resource online shop-files --node n1; fallocate -l 1G /run/shop/junk || :")
	r.refuses("n3", "holdfast group online shop")
	r.says("n3", "holdfast service grow shop +64M; "+shopIsWhole)
	// It has failed on both nodes, and runs on the one that tried last.
	r.says("n1", "mountpoint /run/shop || holdfast group switch shop --to n1")

	t.Log("address and password change; a restore can be undone")
	r.says("n3", "holdfast service snapshot shop monday; holdfast service set shop --address 10.77.1.151/24\n"+shopLogin)
	r.refuses("n3", "holdfast service new-password shop; $(cat login) -c ''", "authentication failed")
	r.says("n3", shopLogin+"; "+shopIsWhole+"; $(cat login) -c 'CREATE TABLE later ()'")
	// The old data have the old password, so the client commits nothing to them.
	r.says("n3", `holdfast service restore shop monday -o yaml | sed -n 's/^snapshot: //p' >undo
		$(holdfast service show shop --password | sed -n 's/^Login: *//p') -c 'CREATE TABLE later ()'
		holdfast service restore shop $(cat undo); `+shopIsWhole)

	t.Log("a line that a person has changed is neither undone nor passed over")
	r.says("n1", "holdfast service set shop clients=10.77.0.0/16\n"+
		"sed -i 's/^host all all 10.77.0.0/host shop shop 10.77.0.0/' /run/shop/data/pg_hba.conf")
	r.refuses("n3", "holdfast service set shop clients=10.0.0.0/8", "was changed by hand", "shop runs again")

	t.Log("a service that was stopped stays so")
	r.says("n3", `holdfast service show shop --export | sed 's/keep: 2/keep: 3/' >shop.yaml; holdfast group offline shop
		holdfast apply -f shop.yaml; holdfast service show shop`, "stays stopped", "offline", "keeps 3")
	r.says("n3", "holdfast service restart shop")

	t.Log("a script can forbid that a document gives a copy up")
	const replace = `echo "{kind: Service, name: shop, nodes: [n2, n3], disks: ['n3:$PWD/d3']}" | holdfast apply -f -`
	r.refuses("n3", replace+" --no-removal", "remove the copy on n1", "take it off n1", "[HF2005]")
	r.says("n3", "holdfast apply -f shop.yaml --no-removal -o json", `"changed": false`)

	t.Log("a lost node is replaced")
	r.loseFirstNode("shop")
	r.says("n3", "holdfast service add-node shop n3 --disk n3:$PWD/d3 --replace n1; holdfast service show shop\n"+
		shopIsWhole, "2 of 2 complete: n2, n3")

	t.Log("it grows by itself")
	// The database has more or fewer log files by now. 24 MiB are a seventh of the room, and enough for one more.
	r.says("n2", `holdfast service grow shop --limit 220M
		fallocate -l $(( $(df -m --output=avail /run/shop | tail -n 1) - 24 ))M /run/shop/more`)
	r.awaitText("holdfast service show shop", "220 MiB")
	r.says("n3", shopIsWhole+"; touch enough")

	t.Log("the new copy grows onto another disk too")
	r.says("n3", "truncate -s 400M d4 d5; holdfast service grow shop 600M --disk n2:$PWD/d4 --disk n3:$PWD/d5")
}

// newestPostgres is the directory of a second version's programs; empty: this machine has only one.
func (r *reader) newestPostgres() (programs, major string) {
	if programs = os.Getenv("HOLDFAST_TEST_NEWEST_POSTGRES"); programs == "" {
		return "", ""
	}
	return programs, strings.TrimSpace(r.shell("n1", programs+"/postgres -V | grep -oE '[0-9]+' | head -n 1"))
}

// addPostgres shows a node another major version, until its next power cut. A drill would not see a mount below /usr.
func (r *reader) addPostgres(node, programs, major string) {
	r.shell(node, "mkdir -p /run/pg/lib/postgresql; ln -s "+filepath.Dir(programs)+" /run/pg/lib/postgresql/"+major+
		"; mount -t overlay -o lowerdir=/run/pg:/usr overlay /usr")
}

// A major upgrade goes back if it fails, and goes on if its node loses its power.
func TestServiceUpgrade(t *testing.T) {
	t.Parallel()
	r := newShop(t)
	r.says("n3", "holdfast service upgrade shop", "no node has a newer one")
	r.refuses("n3", "holdfast service upgrade shop --to 99", "n1: PostgreSQL 99 is not installed")
	r.refuses("n3", "holdfast service upgrade shop --to 13", "can't go back")
	programs, major := r.newestPostgres()
	if programs == "" {
		t.Log("this machine has one version of PostgreSQL, so nothing is converted")
		return
	}
	r.addPostgres("n1", programs, major)
	r.addPostgres("n2", programs, major)
	upgrade := "holdfast service upgrade shop --to " + major
	r.refuses("n3", "$(cat login) -c 'CREATE TABLE odd (p regproc)'; "+upgrade, "reg*", "shop runs again")
	r.says("n3", shopIsWhole+"; $(cat login) -c 'DROP TABLE odd'")

	r.shell("n1", upgrade+" >/dev/null 2>&1 &\nuntil ls /run/shop/upgrade.*/said 2>/dev/null; do sleep 0.05; done")
	r.refuses("n3", "holdfast group online shop", "has begun to upgrade the service shop")
	r.loseFirstNode("shop")
	r.awaitText("holdfast operation list --all -o json", "shop runs version "+major)
	r.says("n3", shopIsWhole+"; touch enough; $(cat login) -c 'SELECT version()'", "PostgreSQL "+major)

	t.Log("the way back")
	said := r.says("n3", `holdfast service restore shop $(holdfast service show shop | grep -o '^before-[^ ]*')
		$(cat login) -c 'SELECT version()'`)
	if strings.Contains(said, "PostgreSQL "+major) {
		t.Error(said)
	}
}
