//go:build machines

package installtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const firstService = "first-service.md"

// tenCommands are the sections that lead from fresh machines through a power cut.
var tenCommands = []string{"Make the cluster", "Make the database", "Cut the power"}

// typedCommands has each command once for each machine on which it is typed, without its comment.
func typedCommands(all []*step) (typed []string) {
	for _, s := range all {
		command, _, _ := strings.Cut(s.command, "  # ")
		for machine := range strings.SplitSeq(s.on, ",") {
			typed = append(typed, machine+"# "+strings.TrimSpace(command))
		}
	}
	return typed
}

// The page has at most ten commands, none of which hides another, and the README has the same ones.
func TestTenCommandsAreTen(t *testing.T) {
	var page []string
	for _, heading := range tenCommands {
		page = append(page, typedCommands(steps(t, firstService, heading))...)
	}
	if len(page) > 10 || strings.ContainsAny(strings.Join(page, " "), ";&|\n") {
		t.Errorf("%s has %d commands, or joins some:\n%s", firstService, len(page), strings.Join(page, "\n"))
	}
	if readme := typedCommands(steps(t, "../../README.md", "")); !slices.Equal(readme, page) {
		t.Errorf("the README has other commands:\n%s", strings.Join(readme, "\n"))
	}
}

// makeCluster follows the page's first section.
func (s *site) makeCluster() {
	page := steps(s.t, firstService, "Make the cluster")
	if s.firewalld { // setup has one more question, and Enter accepts its proposal
		for _, setup := range page[len(page)-2:] {
			setup.answers = append(setup.answers, "")
		}
	}
	s.take(page[:len(page)-1])
	s.relax()
	s.take(page[len(page)-1:])
}

func TestTenCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, debian12)
	load := s.typeTenCommands()

	t.Log("a shutdown moves the database, and is no failure")
	s.n2.await("holdfast status", "healthy: …")
	s.n2.do(&step{command: "poweroff"})
	s.n1.await("holdfast status", "degraded: …node n2 is stopped…")
	load.verify()

	want, err := os.ReadFile(filepath.Join(checkout, "api/holdfast.schema.json"))
	check(t, err)
	if s.n1.run("cat /usr/share/holdfast/holdfast.schema.json") != strings.TrimSpace(string(want)) {
		t.Error("the package lacks the JSON Schema")
	}
}

// typeTenCommands under a load, and bring the node back.
func (s *site) typeTenCommands() *load {
	s.makeCluster()
	s.follow(firstService, "Make the database")
	password := regexp.MustCompile(`postgresql://shop:(\w+)@`).FindStringSubmatch(strings.Join(s.clipboard, " "))[1]
	s.n3.run("umask 077; echo '*:*:shop:shop:" + password + "' >.pgpass")
	load := s.startLoad()
	page := steps(s.t, firstService, "Cut the power")
	for _, step := range page {
		step.command = strings.ReplaceAll(step.command, "PASSWORD", password)
	}
	s.take(page)
	load.goesOn()
	s.n1.powerOn()
	s.follow(firstService, "Bring the node back")
	s.n1.refuses("systemctl is-active postgresql@"+s.postgres+"-main", "inactive")
	load.goesOn()
	return load
}

// notesUnit is enabled and restarts by itself, as units of packages do.
const notesUnit = `useradd --system --uid 777 notes; install -d -o notes -m 750 /var/lib/notes
	cat >/etc/systemd/system/notes.service <<-EOF
	[Service]
	User=notes
	Restart=always
	ExecStart=/bin/sh -c 'hostname >>/var/lib/notes/starts; sync /var/lib/notes/starts; exec sleep 1d'
	[Install]
	WantedBy=multi-user.target
	EOF
	systemctl enable --now notes; until [ -s /var/lib/notes/starts ]; do sleep 0.1; done`

// TestRecipes runs what needs systemd: a unit, and a database of the distribution, each with its existing data.
func TestRecipes(t *testing.T) {
	t.Parallel()
	s := newSite(t, debian12)
	s.makeCluster()
	for _, m := range []*machine{s.n1, s.n2} {
		m.run(notesUnit + "\ntruncate -s 100M /root/disk")
	}
	const (
		unit = "holdfast service create unit notes --yes --disk n1:/root/disk --disk n2:/root/disk " +
			"--set unit=notes --set datadir=/var/lib/notes"
		database = "holdfast service create postgresql shop --yes --disk n1:/dev/sdb --disk n2:/dev/sdb " +
			"--address 10.0.1.100/24"
		orders = "PGPASSWORD=old psql -At -h 10.0.1.100 -U old -c 'TABLE orders'"
	)
	s.n1.await(`su - postgres -c "psql -c \"CREATE USER old PASSWORD 'old'\""`)
	s.n1.run(`su - postgres -c 'createdb -O old old'
		PGPASSWORD=old psql -h localhost -U old -c "CREATE TABLE orders AS SELECT 'gloves'"`)

	t.Log("what would fail at the first failover is refused at once")
	s.n2.run("systemctl stop notes; usermod --uid 778 notes; chown 778 /var/lib/notes")
	s.n3.refuses(unit, "FAILED  n1: /var/lib/notes has files, which the mirror would hide…",
		"FAILED  the nodes differ in the check …777:777 on n1 and 778:777 on n2…")
	s.n2.run("usermod --uid 777 notes; chown 777 /var/lib/notes; groupmod --gid 999999 postgres")
	s.n3.refuses(database, "FAILED  n1: PostgreSQL serves databases in /var/lib/postgresql/15/main/…",
		"FAILED  user postgres has different numbers…")
	s.n2.run("groupmod --gid " + s.n1.run("id -g postgres") + " postgres")
	s.n1.run("systemctl is-active notes postgresql@15-main; ! holdfast group show cvm")

	s.n3.run(unit+" --from /var/lib/notes", "notes runs on n1, and n2 can take it over")
	s.n3.run(database+" --from /var/lib/postgresql/15/main", "psql -h 10.0.1.100 -p 5432 -U USER DATABASE")
	s.n3.run(orders, "gloves")
	s.n1.await("cat /var/lib/notes/starts", "n1", "n1")
	s.n1.run("sync /var/lib/notes/starts; test -s /var/lib/postgresql/15/main/PG_VERSION")
	s.n1.await("holdfast status", "healthy: …")
	s.n1.do(&step{command: "poweroff -f --no-sync"})
	s.n2.await("cat /var/lib/notes/starts", "n1", "n1", "n2")
	s.n3.await(orders, "gloves")

	s.n1.powerOn()
	s.n2.await("holdfast status", "healthy: …")
	s.n3.run("holdfast service test notes; holdfast service delete notes --erase --yes")
	if original := s.n1.run("cat /var/lib/notes/starts; systemctl show -P Restart notes"); original != "n1\nalways" {
		t.Errorf("the original data, and the unit's own setting: %q", original)
	}

	t.Log("block devices are free after an erasure, and take a new service")
	s.n3.run("holdfast service delete shop --erase --yes")
	s.n3.run(database, "shop runs on n1, and n2 can take it over")
}
