//go:build machines

package installtest

import (
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// The releases from which clusters upgrade. The second one brought protocol 2, snapshots and replicas.
const (
	firstRelease  = "d5e8bfb"
	secondRelease = "a475cdc"
	thirdRelease  = "d610eb83"
)

var from = flag.String("from", firstRelease,
	`commits to upgrade from; "releases": each release; "all": also each change of a format since the first`)

func TestUpgrade(t *testing.T) {
	t.Parallel()
	commits := *from
	if commits == "releases" || commits == "all" {
		commits = firstRelease + " " + secondRelease + " " + thirdRelease
	}
	if *from == "all" {
		// Every format has a page, which changes with it.
		const changes = `git log --reverse --format=%h --invert-grep --grep ^docs: "$1..HEAD" -- docs/formats`
		commits += " " + onHost(t, changes, firstRelease)
	}
	t.Logf("upgrades from %v", strings.Fields(commits))
	for _, commit := range strings.Fields(commits) {
		t.Run(commit, func(t *testing.T) { upgradeFrom(t, commit) })
	}
}

// The upgrade then finds the release in Go's cache, and no compiler disturbs the machines of other tests.
func TestBuildOfTheRelease(t *testing.T) { program(t, firstRelease) }

// program builds an earlier commit.
func program(t *testing.T, commit string) string {
	if _, err := host(`git cat-file -e "$1"`, commit); err != nil && commit == firstRelease &&
		onHost(t, "git rev-parse --is-shallow-repository") == "true" {
		t.Skip("this shallow clone lacks the release: git fetch --unshallow")
	}
	dir := t.TempDir()
	onHost(t, `git archive "$1" | tar -C "$2" -x
		GOGC=400 go -C "$2" build -trimpath -ldflags '-s -w' -o old ./cmd/holdfast`, commit, dir)
	return dir + "/old"
}

func upgradeFrom(t *testing.T, commit string) {
	old := program(t, commit)
	s := newSite(t, debian12)
	s.addCertificateClock()
	s.setUpByHand(old)
	s.follow("database.md", "Install PostgreSQL", "Make the mirror", "Make the database")
	load := s.startLoad()
	s.n1.await("holdfast status", "healthy: …")
	// goesOn is checked after each step of the upgrade.
	goesOn := load.goesOn
	var data *copies
	if _, err := host(`git merge-base --is-ancestor "$1" "$2"`, secondRelease, commit); err == nil {
		data = s.makeCopies()
		goesOn = func() {
			load.goesOn()
			data.check()
		}
	}
	var wiki *oldService
	if _, err := host(`git merge-base --is-ancestor "$1" "$2"`, thirdRelease, commit); err == nil {
		wiki = s.makeOldService()
	}
	script := s.n1.run("./old-script")
	s.n1.run("holdfast export >before.yaml")
	history := s.n1.run("holdfast events --limit 1000 -o json")

	s.follow("upgrade.md", "Before you begin", "If you wrote the units yourself", "The first node")
	s.n1.allRun("/usr/bin/holdfast", 5)
	s.n2.allRun("/root/old", 5)
	goesOn()
	s.follow("upgrade.md", "The way back")
	s.n1.allRun("/root/old", 5)
	goesOn()
	s.follow("upgrade.md", "The first node", "The other machines")
	s.n1.allRun("/usr/bin/holdfast", 5)
	s.n2.allRun("/usr/bin/holdfast", 5)
	s.n3.allRun("/usr/bin/holdfast", 1)
	goesOn()
	if commit == firstRelease || commit == thirdRelease {
		s.n1.refuses("holdfast upgrade --back", "…there is no way back: the cluster uses protocol…")
	}

	s.n1.run("holdfast export | diff before.yaml -")
	if now := s.n1.run("./old-script"); now != script {
		t.Errorf("the old script has printed\n%s\nand now prints\n%s", script, now)
	}
	s.n1.await("./old status", "healthy: …")
	check(t, kept("events", events(t, history), events(t, s.n1.run("holdfast events --limit 1000 -o json"))))

	if wiki != nil {
		wiki.becomesADocument()
	}

	s.outlivesItsCertificates()
	goesOn()

	if data != nil {
		data.swapRoles()
	}
	s.follow("database.md", "Cut the power")
	load.verify()
}

// An oldService was made by the recipe of a release that knew no documents.
type oldService struct {
	*site
	// login is its client's command.
	login string
}

func (s *site) makeOldService() *oldService {
	for _, m := range []*machine{s.n1, s.n2} {
		m.run("truncate -s 400M /srv/wiki.disk")
	}
	said := s.n1.run("holdfast service create postgresql wiki --yes --size 128M --address 10.0.1.101/24 " +
		"--set port=5433 --disk n1:/srv/wiki.disk --disk n2:/srv/wiki.disk")
	o := &oldService{site: s, login: regexp.MustCompile(`psql postgresql://\S+`).FindString(said)}
	o.ask("CREATE TABLE pages AS SELECT 'kept'")
	return o
}

func (o *oldService) ask(query string, want ...string) string {
	return o.n3.run(o.login+` -Atc "`+query+`"`, want...)
}

// becomesADocument checks it after the upgrade, and then deletes it.
func (o *oldService) becomesADocument() {
	o.n1.await("holdfast service show wiki", "…10.0.1.101…", "…128 MiB…", "…2 of 2 complete…")
	started := o.ask("SELECT pg_postmaster_start_time()")
	o.n1.run("holdfast service show wiki --export >wiki.yaml")
	o.n2.run("holdfast service show wiki --export | holdfast apply -f - -o json", `…"changed": false…`)
	o.ask("SELECT pg_postmaster_start_time()", started)

	o.n1.run("sed -i 's/^size: 128M/size: 192M/' wiki.yaml; holdfast apply -f wiki.yaml --yes", "wiki is changed")
	o.n1.run("holdfast apply -f wiki.yaml -o json", `…"changed": false…`)
	o.n1.run("holdfast service grow wiki +16M --yes; holdfast service show wiki", "…208 MiB…")
	o.ask("TABLE pages", "kept")
	o.n1.run("holdfast service delete wiki --erase --yes")
}

const certificateClock = "/etc/certificate-clock"

// addCertificateClock to all of Holdfast's units. The releases ignore it.
func (s *site) addCertificateClock() {
	s.onAll(`cd /etc/systemd/system; mkdir -p holdfast.service.d holdfast-.service.d
		printf '[Service]\nEnvironment=` + identity.ClockVariable + "=" + certificateClock + `\n' |
			tee holdfast.service.d/clock.conf holdfast-.service.d/clock.conf`)
}

// outlivesItsCertificates passes the ends of all that the release has signed. The failover that follows needs new
// connections, also to the arbiter.
func (s *site) outlivesItsCertificates() {
	const elevenYears = "96360h"
	nodes := []*machine{s.n1, s.n2}
	for _, m := range nodes {
		m.run("mkdir signed; cp /var/lib/holdfast/{ca,node}.pem signed")
	}
	s.onAll("echo " + elevenYears + " >" + certificateClock)
	for _, m := range nodes {
		m.await("diff -q signed /var/lib/holdfast || true", "…ca.pem differ", "…node.pem differ")
	}
	s.n1.await("holdfast status", "healthy: …")
}

// setUpByHand makes the cluster of install.md with the means of the first release.
func (s *site) setUpByHand(program string) {
	for _, m := range s.machines() {
		m.upload(program, "/root/old")
		m.run("./by-hand")
	}
	s.n3.await("holdfast arbiter token >token")
	s.n1.run("umask 077; echo " + s.n3.run("cat token") + ` >arb1.token
		holdfast setup --example >n1.yaml; holdfast setup -r n1.yaml --no-wait`)
	s.relax()
	s.n2.run("umask 077; echo " + s.n1.run("cat holdfast-tokens/n2.token") + ` >token
		holdfast setup -r - <<<'join: {token-file: token}'`)
	s.n1.run("holdfast setup -r n1.yaml")
}

// allRun checks that the machine has so many daemons, and that each runs this program.
func (m *machine) allRun(program string, daemons int) {
	m.t.Helper()
	same := "cmp /proc/$pid/exe " + program
	if program == "/usr/bin/holdfast" {
		same = "test /proc/$pid/exe -ef " + program
	}
	m.await(`all=$(pgrep -f '^[^ ]*holdfast (guard|clusterd|volumed|iod|vold|arbiter serve)( |$)')
		for pid in $all; do `+same+`; done; wc -w <<<$all`, strconv.Itoa(daemons))
}

func events(t *testing.T, text string) []any {
	var answer struct{ Events []any }
	check(t, json.Unmarshal([]byte(text), &answer))
	if len(answer.Events) == 0 {
		t.Fatalf("no events in %s", text)
	}
	return answer.Events
}

// kept checks that JSON has only gained keys, and elements at the ends of lists.
func kept(path string, before, after any) error {
	switch before := before.(type) {
	case map[string]any:
		after, _ := after.(map[string]any)
		for key, value := range before {
			if err := kept(path+"."+key, value, after[key]); err != nil {
				return err
			}
		}
	case []any:
		after, _ := after.([]any)
		if len(after) < len(before) {
			return fmt.Errorf("%s had %d elements, and has %d", path, len(before), len(after))
		}
		for i, value := range before {
			if err := kept(fmt.Sprintf("%s[%d]", path, i), value, after[i]); err != nil {
				return err
			}
		}
	default:
		if before != after {
			return fmt.Errorf("%s was %v, and is %v", path, before, after)
		}
	}
	return nil
}
