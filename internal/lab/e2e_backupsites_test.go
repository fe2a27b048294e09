package lab

import (
	"os"
	"path/filepath"
	"testing"
)

// The backups of a protected service go on at whichever site has it.
func TestBackupsAtTwoSites(t *testing.T) {
	t.Parallel()
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); os.Geteuid() != 0 || len(found) == 0 {
		t.Skip("it needs root and PostgreSQL")
	}
	r := newReader(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes"})
	r.must(r.AddPoints(r.ctx))
	says := func(node, script string, want ...string) { t.Helper(); r.says(node, backupShell+script, want...) }
	const isProven = `await 'holdfast backup status | grep -e "^shop can be restored" -e Trouble'
		holdfast backup status; holdfast service show shop
		`
	// Each node has its own /run, so only n1 has this key at first.
	says("n1", `truncate -s 700M d1 d2 d3 d4
		holdfast service create postgresql shop --disk n1:$PWD/d1 --disk n2:$PWD/d2 --size 128M --dir /run/shop \
			--address 10.77.1.150/24 --yes
		holdfast service set shop --backup repo --key-file /run/key --keep 7d; cp -p /run/key key
		holdfast site join >token
		`+isProven, "shop can be restored")
	says("n2", "cp -p key /run/key")
	says("n3", "holdfast site join --token-file token")

	t.Log("the protection takes the schedule along, and the standby says what it lacks")
	says("n1", "holdfast service protect shop --site west --automatic --yes --disk n3:$PWD/d3 --disk n4:$PWD/d4")
	says("n3", `await 'holdfast condition list | grep "n4: it lacks /run/key"'; cp -p key /run/key
		holdfast backup status`, "backed up by site east", "keeps 7d", "1 backup in the repository")
	says("n4", "cp -p key /run/key")
	r.refuses("n3", "holdfast backup run shop", "stands by")

	t.Log("the end of the schedule reaches the standby, and so does a new one")
	says("n1", "holdfast service set shop --backup off")
	says("n3", "holdfast backup status", "nothing has a schedule")
	says("n1", "holdfast service set shop --backup second --key-file /run/key --keep 3d\n"+isProven,
		"shop can be restored")
	says("n3", "holdfast backup status; test $(backup list second | grep -c complete) = 1", "keeps 3d")

	t.Log("west backs it up after a move, and east gives its snapshot up")
	says("n1", `await 'holdfast site ready'; holdfast group switch shop --to-site west
		await '! holdfast snapshot list | grep backup-'`)
	says("n3", isProven+"test $(backup list second | grep -c complete) = 2",
		"holds: shop can be restored as it was")
	says("n1", "holdfast status --promises >promises; if grep restored promises; then exit 1; fi")

	t.Log("east takes over, and makes up for a missed turn")
	says("n1", `holdfast volume set shop/data --tag backup.good=2020-01-01T00:00:00Z
		await 'holdfast site ready | grep "also by itself"'
		if holdfast condition list | grep backup-old; then exit 1; fi`)
	for _, node := range []string{"n3", "n4"} {
		_, err := r.Kill(node)
		r.must(err)
	}
	says("n1", `await 'test $(backup list second | grep -c complete) = 3'
		holdfast service set shop --keep 5d`, "gets this change only when it answers")

	t.Log("west hears of that change when it returns, and loses the schedule with the protection")
	for _, node := range []string{"n3", "n4"} {
		r.must(r.Start(node))
	}
	says("n3", `await 'holdfast backup status | grep "keeps 5d"'`)
	says("n1", `await 'holdfast site ready'; holdfast service unprotect shop; holdfast backup status
		test $(backup list second | grep -c complete) = 3`, "keeps 5d")
	says("n3", "holdfast backup status", "nothing has a schedule")
}
