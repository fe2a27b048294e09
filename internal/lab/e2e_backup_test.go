package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// backupShell has what the scripts of these tests share. await repeats a command until it succeeds.
const backupShell = `backup() { holdfast backup "$@" --key-file key; }
	await() { until eval "$1" >/dev/null 2>&1; do sleep 0.2; done; }
	`

func TestBackupsOfVolumes(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the nodes need namespaces of their own: run as root")
	}
	t.Parallel()
	r := newReader(t, Options{Nodes: 1, Sample: "volumes"})
	says := func(script string, want ...string) { t.Helper(); r.says("n1", backupShell+script, want...) }
	refuses := func(command string, want ...string) { t.Helper(); says("if "+command+"; then exit 1; fi", want...) }
	says(`await 'holdfast dg list'; holdfast disk init --create 900M d1; holdfast dg create data d1
		for v in db log; do holdfast volume create data/$v --size 96M; holdfast volume attach data/$v; done
		mkfs.ext4 -q /dev/holdfast/data/db; mkdir live view; mount /dev/holdfast/data/db live
		head -c 20M /dev/urandom >big; cp big live; echo monday-marker >live/note`)
	refuses("backup create repo data/db", "key of the backups can't be read")
	says("backup init repo", "Keep a copy")
	refuses("backup create repo data/none", "none")
	refuses("backup restore repo --to-file x", "no complete backup")

	t.Log("the second backup reads only the changes, and one snapshot of each volume stays")
	says(`backup create repo data/db data/log | cut -d' ' -f2 >monday; echo tuesday >live/note
		backup create repo data/log data/db -o json >made; cat made
		test $(sed -n 's/.*"read": "\?\([0-9]*\).*/\1/p' made) -lt 1000000
		test $(holdfast snapshot list | grep -c 'backup-') = 2; ! grep -r monday-marker repo`)
	refuses("backup restore repo --to-file x", "name one with --volume")
	refuses("backup restore repo --volume db --to-file big", "overwrites nothing")
	refuses("backup restore repo --volume db --to-volume data/log", "overwrites nothing")
	says(`backup restore repo --volume db --to-file db.img; backup restore repo --volume db --to-volume data/again
		kept=data/$(holdfast snapshot list | grep -o 'db.backup-[a-z0-9]*'); echo $kept >kept
		holdfast volume attach $kept; holdfast volume attach data/again
		cmp db.img /dev/holdfast/$kept; cmp db.img /dev/holdfast/data/again; holdfast volume detach $kept
		backup restore repo --configuration`, "kind: Cluster")

	t.Log("a mount shows an old backup beside the live file system, and leaves nothing behind")
	says(`holdfast backup mount repo $(cat monday) view --volume db --key-file key >mounted 2>&1 &
		await 'test -s mounted'; cat mounted view/note; cmp big view/big
		if touch view/new; then exit 1; fi; kill $!; wait $!; rm mounted
		holdfast backup mount repo view --image --volume db --key-file key >mounted 2>&1 & await 'test -s mounted'
		cmp view/db db.img; kill $!; wait $!; ! grep -e holdfast-backup -e /view /proc/mounts`, "monday-marker")

	t.Log("the bitmap of a refreshed snapshot is not trusted")
	says(`echo wednesday >live/note; sync; holdfast snapshot refresh $(cat kept); backup create repo data/db data/log
		backup restore repo --volume db --to-file w.img; debugfs -R 'cat note' w.img`, "wednesday")

	t.Log("a repository that is full or read-only keeps its backups")
	says(`mkdir small; mount -t tmpfs -o size=4m none small; backup init small; backup create small data/log`)
	refuses("backup create small data/db", "is full")
	says(`mount -o remount,ro small`)
	refuses("backup create small data/log", "is read-only")
	says(`backup verify small; backup restore small --to-file log.img; umount small`, "0 faults")

	t.Log("damage is found, leaves no half restore, and does not spread")
	says(`truncate -s -1 $(ls -S repo/packs/*/* | head -n 1)`)
	refuses("backup restore repo --volume db --to-volume data/half", "is damaged")
	refuses("backup verify repo", "damaged: packs/")
	says(`if holdfast volume list | grep half; then exit 1; fi; backup create repo data/db data/log
		backup prune repo --keep 1 --min-age 0s; backup verify repo; umount live
		backup restore repo --volume db --to-file new.img; debugfs -R 'dump big big2' new.img; cmp big big2`,
		"deleted 3 backups", "0 faults")
	says(`backup list repo data/log`, "data/db+log")

	t.Log("an encrypted volume comes back encrypted")
	says(`holdfast dg upgrade data --level 4; holdfast volume create data/secret --size 8M --encrypt
		yes patient-marker | head -c 8M >secret.img; cp secret.img $(holdfast volume attach data/secret)
		holdfast volume detach data/secret; backup init safe
		backup create safe data/secret; backup restore safe --to-volume data/twin
		cmp secret.img $(holdfast volume attach data/twin); ! grep -r -q patient-marker safe d1`, "no recovery key yet")
	refuses("backup restore safe --to-file secret.copy", "add --plain")

	t.Log("a schedule follows its volume's name, and its status asks the repository")
	says(`backup schedule data/twin --to safe --at 02:00
		await 'holdfast backup status | grep "twin can be restored"'
		holdfast volume detach data/twin; holdfast volume set data/twin --name heir
		holdfast volume create data/twin --size 8M
		await 'holdfast backup run data/heir 2>/dev/null >ran'; cat ran`, "of data/heir is complete")
	says(`rm -r safe/packs; ! backup verify safe; holdfast backup status`, "heir has no proof")
	refuses("backup delete repo $(backup list repo | awk 'NR == 2 { print $1 }')", "last good backup")

	t.Log("the kept snapshots give way")
	says(`holdfast volume resize data/db 80M --fs; holdfast volume detach data/log; holdfast volume delete data/log`)
}

func TestBackupOfAClusterFS(t *testing.T) {
	s := newFSSite(t)
	backup := "cd " + t.TempDir() + "; backup=" + s.rec.Binary + "' backup'; "
	s.sh("n2", "echo not-synced >note")
	s.sh("n1", backup+"$backup init repo --key-file key; mkdir view")
	for _, node := range []string{"n1", "n2", "n3"} {
		s.sh(node, backup+"$backup create repo data/home --key-file key 2>said || grep 'serves the disk' said")
	}
	s.sh("n3", backup+`$backup mount repo view --key-file key >mounted 2>&1 &
		until test -s mounted; do sleep 0.2; done; cat mounted; grep not-synced view/note && kill $! && wait $!`)
}

// TestBackupsOfAService moves one to another node, and restores it at another cluster.
func TestBackupsOfAService(t *testing.T) {
	t.Parallel()
	r := newServiceLab(t)
	says := func(node, script string, want ...string) { t.Helper(); r.says(node, backupShell+script, want...) }
	says("n1", "truncate -s 1G d1 d2; "+shopDocument+"\nsed -i 's/size:/unlock: [cluster], size:/' shop.yaml\n"+
		"holdfast apply -f shop.yaml --yes")
	says("n3", shopLogin+`; $(cat login) -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS n'`)
	r.refuses("n1", "holdfast service set shop --backup repo --key-file key --keep 7x", "7d,4w,12m")
	r.refuses("n1", "holdfast service set shop --backup repo --key-file key --at 25:00", "no time of day")
	says("n1", `test ! -e key; holdfast service set shop --backup repo --key-file key --at 2:00 --keep 7d,4w,12m
		await 'holdfast backup status | grep -e "^shop can be restored" -e Trouble'; holdfast backup status`,
		"shop can be restored", "shop has started")
	r.refuses("n2", "holdfast backup run shop", "n1 serves the disk group shop")

	t.Log("the schedule and the bitmap move with the service; a missed turn is made up for")
	says("n3", `$(cat login) -c 'INSERT INTO orders VALUES (1001)'; holdfast group switch shop --to n2; mv key away`)
	says("n2", `holdfast volume set shop/data --tag backup.good=2020-01-01T00:00:00Z
		await 'holdfast condition list | grep backup-failed'; await 'holdfast condition list | grep "n1: it lacks"'
		holdfast condition list; holdfast backup status; holdfast status --promises`,
		"broken: shop can be restored as it was", "shop has no recent backup",
		"key of the backups can't be read", "has no proof")
	says("n2", `mv away key; holdfast service set shop --drill-days 0; holdfast backup run shop -o json >made; cat made
		test $(sed -n 's/.*"read": "\?\([0-9]*\).*/\1/p' made) -lt 20000000
		await '! holdfast condition list | grep backup-'`)

	t.Log("a drill fails on data with which the service does not start")
	says("n2", `cp -a repo good; mv /run/shop/data/global/pg_control control; holdfast backup run shop
		cp -p control /run/shop/data/global/pg_control`)
	r.refuses("n2", "holdfast backup drill shop", "shop-server has not come online")
	says("n2", `holdfast service set shop --backup off; ! holdfast snapshot list | grep backup-`)
	r.refuses("n2", "holdfast backup restore good --service --key-file key", "overwrites nothing")

	t.Log("a new cluster gets the service back, also after an interruption")
	fresh := newServiceLab(t)
	restore := backupShell + "cp " + r.home + "/key " + r.home + `/login .; truncate -s 1G d1 d2
		restore="holdfast backup restore ` + r.home + `/good --key-file key --service -y"
		restore="$restore --disk n2:$PWD/d2 --disk n1:$PWD/d1 --dir /run/moved --address-move arp"
		`
	fresh.says("n1", restore+`$restore --bandwidth 100k &
		await 'holdfast volume list | grep data.restoring'; kill -9 $!`)
	fresh.refuses("n1", "holdfast service create postgresql shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 -y "+
		"--address 10.77.1.150/24", "no recipe has made")
	fresh.says("n1", restore+"$restore; holdfast service show shop", "shop runs on", "nightly")
	fresh.says("n1", "holdfast volume key list", "shop/data")
	fresh.says("n1", "holdfast service show shop --export", "/run/moved", "address_move: arp")
	fresh.says("n3", `$(cat login) -Atc 'SELECT count(*) FROM orders'`, "1001")
}

func TestBackupDemo(t *testing.T) {
	t.Parallel()
	out := runLab(t, testName(t), "demo-backup", "--dir", filepath.Join(t.TempDir(), "lab"))
	if !strings.Contains(out, "shop can be restored") || !strings.Contains(out, "The table is back") {
		t.Fatal(out)
	}
}
