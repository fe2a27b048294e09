package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// wholeDisk is a loop device that takes partitions.
func (r *reader) wholeDisk(name string) string {
	return r.loopDisk(filepath.Join(r.home, name), "900M")
}

func (r *reader) loopDisk(file, size string) string {
	r.must(exec.Command("truncate", "-s", size, file).Run())
	out, err := exec.Command("losetup", "--find", "--show", "--partscan", file).Output()
	r.must(err)
	device := strings.TrimSpace(string(out))
	held, err := os.Open(device)
	r.must(err)
	r.t.Cleanup(func() { _ = held.Close() })
	r.must(exec.Command("losetup", "--detach", device).Run()) // it goes when its last user has closed it
	return device
}

// Two databases share two disks and a port. They grow, lose a node, and give all their space back.
func TestServicesShareThePool(t *testing.T) {
	t.Parallel()
	r := newServiceLab(t)
	first, second := r.wholeDisk("d1"), r.wholeDisk("d2")
	disks := " n1:" + first + " n2:" + second
	const create = "holdfast service create postgresql shop --dir /run/shop --address 10.77.1.150/24 --yes --size "
	const apply = `echo '{kind: Service, name: wiki, recipe: postgresql, size: 128M, dir: /run/wiki,
		address: 10.77.1.151/24}' | holdfast apply --yes -f -`
	ask := func(service, query string) string {
		return "$(holdfast service show " + service + " --password | grep -o 'psql .*') -Atc \"" + query + "\"\n"
	}

	t.Log("a disk with data and a pool without room are refused")
	r.refuses("n3", create+"128M", "run holdfast pool add")
	r.shell("n2", "mkswap "+second)
	r.refuses("n3", "holdfast pool add"+disks, "add --erase n2:"+second)
	r.says("n3", "holdfast pool list", "the pool is empty")
	r.says("n3", "holdfast pool add"+disks+" --erase n2:"+second)
	r.refuses("n3", create+"800M", "its pool has", "nothing was changed")

	t.Log("each service runs on its own node")
	r.says("n3", create+"128M", "shop runs on n1")
	r.says("n3", apply)
	r.says("n2", "mountpoint /run/wiki; holdfast pool list", "shop 235", "wiki 235")
	r.says("n3", ask("shop", "create table t as select 'kept'"))
	r.refuses("n3", "holdfast pool remove"+disks, "has space on")

	t.Log("growth takes another slice")
	r.refuses("n3", "holdfast service grow shop 2G --yes", "holdfast pool add")
	r.says("n3", "holdfast service grow shop 256M --yes; holdfast pool list", "shop 406")

	t.Log("an empty list ends all schedules")
	r.says("n3", "holdfast service schedule shop nightly --keep 2")
	r.says("n3", "echo '{kind: Service, name: shop, schedules: []}' | holdfast apply -f -", "shop is changed")

	t.Log("both listen at port 5432 of one node, and a directory replaces the lost disk")
	r.loseFirstNode("shop", "wiki")
	r.says("n3", ask("shop", "table t")+ask("wiki", "select user, inet_server_port()"), "kept", "wiki|5432")
	r.says("n3", "mkdir space; holdfast pool add n3:$PWD/space")
	r.says("n3", "holdfast service add-node shop n3 --replace n1 --yes", "repeat this to free its space")
	r.must(r.Start("n1"))
	r.awaitWholeMirror("n2", "wiki/data")
	r.says("n3", "holdfast service remove-node shop n1 --yes")
	r.refuses("n3", "holdfast pool list | grep '^n1.*shop'")

	t.Log("a node replaces its own lost disk")
	_, err := r.Kill("n3")
	r.must(err)
	r.says("n2", "rm -r space; mkdir space")
	r.must(r.Start("n3"))
	r.awaitWholeMirror("n2", "wiki/data")
	r.says("n2", "until holdfast pool remove n3:$PWD/space; do sleep 1; done; holdfast pool add n3:$PWD/space")
	r.says("n2", "until holdfast service add-node shop n3 --replace n3 --dry-run; do sleep 1; done")
	r.says("n2", "holdfast service add-node shop n3 --replace n3", "shop is changed")
	r.awaitWholeMirror("n2", "shop/data")

	t.Log("kept data are found again")
	r.says("n3", "holdfast service delete shop --yes; "+create+"256M\n"+ask("shop", "table t"), "kept")

	t.Log("snapshots get room from the pool by themselves")
	const write = "dd if=/dev/urandom of=/run/wiki/junk bs=1M count=28 conv=notrunc,fsync"
	rewrite := func(snapshots string) {
		r.says("n2", "for s in "+snapshots+"; do holdfast service snapshot wiki $s; "+write+"; done")
	}
	r.says("n2", write) // zeros would take no room in a snapshot
	rewrite("first second")
	r.awaitText("holdfast operation list --all -o json", "the snapshots of wiki have more room")
	r.refuses("n3", "holdfast pool list | grep 'wiki 235'")
	r.says("n3", apply+" -o json", `"changed": false`)

	t.Log("they leave the last of the pool to the services, and warn instead")
	r.says("n3", "holdfast service grow shop 340M --yes; holdfast pool list | grep ^n2 >pool")
	rewrite("third fourth fifth")
	r.awaitText("holdfast service show wiki", "is filling up and can't grow")
	r.says("n3", "holdfast pool list | grep ^n2 | diff pool -")
	r.refuses("n3", "holdfast service show wiki | grep broken")
	r.says("n3", "for s in first second third fourth fifth; do holdfast service snapshot wiki $s --delete; done")

	t.Log("an erasure leaves nothing")
	r.says("n3", "holdfast service snapshot wiki monday; holdfast service delete wiki --yes")
	r.refuses("n3", "holdfast service delete wiki --erase", "its snapshots (monday)")
	r.says("n3", "holdfast service delete shop --erase --yes; holdfast service delete wiki --erase --yes")
	r.says("n3", "holdfast pool remove --yes n3:$PWD/space"+disks+"; rmdir space", "the pool is empty")
}
