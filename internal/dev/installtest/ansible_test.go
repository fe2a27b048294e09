//go:build machines

package installtest

import (
	"flag"
	"regexp"
	"strings"
	"testing"
)

var byHand = flag.Bool("by-hand", false, "TestAnsible only boots its machines, and keeps them until Ctrl-C")

func TestAnsible(t *testing.T) {
	t.Run("debian12", func(t *testing.T) { runPlaybooks(t, ansibleDebian12) })
	t.Run("debian13", func(t *testing.T) { runPlaybooks(t, ansibleDebian13) })
}

func runPlaybooks(t *testing.T, system *system) {
	c := newController(t, system)
	if *byHand {
		c.lend()
		return
	}
	c.formCluster()
	login := c.n1.run("holdfast service show shop --password | sed -n 's/^Login: *//p'")
	c.n3.run(login + ` -c "CREATE TABLE orders AS SELECT 'gloves'"`)
	c.changeService()
	c.addNode()
	c.removeNode()
	c.upgrade()
	c.n3.await(login+" -Atc 'TABLE orders'", "gloves")
	if warning := regexp.MustCompile(`DEPRECATION WARNING.*`).FindString(c.log.String()); warning != "" {
		t.Errorf("a later Ansible will refuse the collection: %s", warning)
	}
	c.keptSecrets(regexp.MustCompile(`://shop:([^@]+)@`).FindStringSubmatch(login)[1])
}

// leavesAlone demands that nobody asks the cluster for a change meanwhile.
func (c *controller) leavesAlone(do func()) {
	c.t.Helper()
	const look = "holdfast export; holdfast node tokens; holdfast user list; ls -R /srv/pool"
	before := c.n1.run(look)
	do()
	if after := c.n1.run(look); after != before {
		c.t.Fatalf("the cluster had\n%s\nand now has\n%s", before, after)
	}
}

func (c *controller) formCluster() {
	c.play("site --check", "install holdfast.deb", "make an arbiter at 10.0.1.3:7947", "make cluster shop with n1, n2",
		"join cluster shop as n2", "add the coordination points n3", "add /srv/pool to the pool", "make shop",
	).changes("n1", "n2", "n3")
	c.onAll("test ! -e /usr/bin/holdfast; test -z $(find /var/lib /var/cache /run -maxdepth 1 -name 'holdfast*')")

	c.playFails("site --limit n1", "…a new cluster needs all its nodes in one run…")
	c.n1.run("test ! -e /var/lib/holdfast")

	c.play("site").changes("n1", "n2", "n3")
	// Modules have travelled as files so far. From now on they take the other way, which is faster.
	c.write("ansible.cfg", "[connection]\npipelining = true")
	c.n2.await("holdfast status", "healthy: all 2 nodes up…")
	c.n2.run("holdfast quorum show; holdfast user list; holdfast export", "…n3…", "alice…", "…n3: zone-c…")
	c.leavesAlone(func() {
		c.play("site").changes()
		c.play("site --check").changes()
	})
}

// service writes a file for -e, with more keys for the service.
func (c *controller) service(keys string) {
	c.write("service.yml", "holdfast_services: [{name: shop, "+keys+"}]")
}

func (c *controller) changeService() {
	c.leavesAlone(func() {
		c.service("recipe: mariadb")
		c.playFails("services -e @service.yml", "…has data of the recipe postgresql…")
		c.write("service.yml", "holdfast_services: [{name: shop}, {name: shop}]")
		c.playFails("services -e @service.yml", "…with each name once…")
		c.write("own.yml", "holdfast_nodes: {hosts: {n2: {holdfast_services: [{name: wiki}]}}}")
		c.playFails("services -i own.yml", "…the same holdfast_services…")
		c.write("twice.yml", "holdfast_documents: [{kind: Group, name: shop}]")
		c.playFails("site -e @twice.yml", "…both describe shop…")
		c.write("nozone.yml", "holdfast_point: {}")
		c.play("site -e @nozone.yml").changes()
		c.service("growLimit: 400M")
		c.play("services -e @service.yml --check", "let it grow by itself up to 400M").changes("n1")
	})
	c.play("services -e @service.yml").changes("n1")
	c.n1.run("holdfast service show shop --export", "growLimit: 400M")
}

func (c *controller) addNode() {
	c.service("nodes: [n1, n2, n4]")
	c.leavesAlone(func() {
		c.play("site -i n4.yml -e @service.yml --check", "+ …n4…", "join cluster shop as n4", "apply shop")
	})

	// The task that has the token fails, and its log must not have the token either.
	const rule = " to 10.0.1.4 ipproto udp dport 7946 prohibit"
	c.n1.run("ip rule add" + rule)
	c.playFails("site -i n4.yml --limit n4", "…UDP from n1 to 10.0.1.4:7946 is blocked…")
	c.n1.run("ip rule delete" + rule)

	c.play("site -i n4.yml -e @service.yml --limit n4").changes("n4")
	c.n1.await("holdfast status", "healthy: all 3 nodes up…")
	c.n1.run("holdfast export; holdfast service show shop", "weight: 7", "…3 of 3 complete…")
}

func (c *controller) removeNode() {
	c.leavesAlone(func() {
		// The inventory lacks n4 here.
		c.service("nodes: [n1, n2]")
		c.playFails("site -e @service.yml", "…remove the copy on n4…holdfast_allow_removal=shop…").changes()
		c.play("services -e @service.yml -e holdfast_allow_removal=shop --check", "take it off n4")
		c.playFails("remove_node -i n4.yml -e holdfast_remove=n4 --limit n1", "…is outside --limit…")
		c.play("remove_node -i n4.yml -e holdfast_remove=n4 --check", "remove the node n4").changes("n4")
	})

	c.leavesAlone(func() {
		c.n4.run("mv /var/lib/holdfast/identity.json .")
		c.playFails("site -i n4.yml --limit n4", "…n4 has joined before…")
		c.n4.run("mv identity.json /var/lib/holdfast")

		const away = " -i n4.yml -i away.yml"
		c.write("away.yml", "holdfast_nodes: {hosts: {n4: {ansible_port: 2}}}")
		c.playFails("remove_node -e holdfast_remove=n4"+away, "…or does not answer…")
		c.playFails("site"+away, "…Apply the services…", "n1 …failed=0…", "n4 …unreachable=1…").changes()
	})

	c.n1.run(`holdfast export >before.yaml
		holdfast apply -f - <<<'{kind: Group, name: lone, systemList: [n4], resources: [{name: it, type: Phantom}]}'`)
	c.leavesAlone(func() {
		c.playFails("remove_node -i n4.yml -e holdfast_remove=n4", "…n4 is the only node of group lone…")
	})
	c.n1.run("holdfast apply -f before.yaml --prune --yes")

	c.play("remove_node -i n4.yml -e holdfast_remove=n4").changes("n4")
	c.n1.await("holdfast status", "healthy: all 2 nodes up…")
	c.leavesAlone(func() {
		c.play("remove_node -i n4.yml -e holdfast_remove=n4").changes()
		c.playFails("site -i n4.yml --limit n4", "…n4 has the state of a node…")
	})
}

func (c *controller) upgrade() {
	const upgrade = "upgrade -e holdfast_package_file=/root/next.deb"
	const version = "dpkg-query -W holdfast"
	old := c.n2.run(version)
	c.play(upgrade+" --check", "install next.deb").changes("n1", "n2", "n3")
	c.n1.run(version, old)

	c.write("away.yml", "holdfast_nodes: {hosts: {n1: {ansible_port: 2}}}")
	c.playFails(upgrade+" -i away.yml", "n1 …unreachable=1…").changes()
	c.n2.run(version, old)

	// n1 refuses its turn, and so the others get none.
	c.n2.run("holdfast signal set holdfast-upgrade up")
	c.playFails(upgrade, "…n2 is being upgraded…").changes("n1")
	c.n2.run(version+"; holdfast signal clear holdfast-upgrade", old)
	c.n3.run(version, old)
	c.play(upgrade+" --check --limit n1", "restart guard").changes("n1")

	c.play(upgrade+" --limit n1", "stopping n1").changes("n1")
	// n1 is done, so it does not wait for n2, which an interrupted run may have stopped.
	c.n2.run("systemctl stop holdfast")
	c.play(upgrade + " --limit n1").changes()
	c.n2.run("systemctl start holdfast")
	c.n1.await("holdfast status", "healthy: all 2 nodes up…")

	c.play(upgrade, "stopping n2", "restarting the arbiter").changes("n2", "n3")
	c.n1.allRun("/usr/bin/holdfast", 5)
	c.n2.allRun("/usr/bin/holdfast", 5)
	c.n3.allRun("/usr/bin/holdfast", 1)
	c.play(upgrade).changes()
}

// keptSecrets searches the playbooks' output, the machines' journals with sudo's command lines, and their files.
func (c *controller) keptSecrets(password string) {
	secrets := `(holdfast-join|hfa)-[A-Za-z0-9_.-]{30}|` + regexp.QuoteMeta(password)
	isSecret := regexp.MustCompile(secrets)
	samples := []string{c.n3.run("holdfast arbiter token"),
		c.n1.run("holdfast node token n5 --link net1=10.0.1.5 --link net2=10.0.2.5 2>/dev/null")}
	for _, token := range samples {
		if !isSecret.MatchString(token) {
			c.t.Errorf("the search would miss the token %s", token)
		}
	}
	for line := range strings.Lines(c.log.String()) {
		if isSecret.MatchString(line) {
			c.t.Errorf("Ansible has shown a secret: %s", line)
		}
	}
	for _, m := range append(c.managed(), c.machine) {
		found := m.run(`journalctl -o cat | grep -E '` + secrets + `' || true
			grep -rlsE -D skip '` + secrets + `' /etc /home /tmp /var/tmp /root/.ansible || true
			find /run -maxdepth 1 -name 'holdfast-ansible-*'`)
		if found != "" {
			c.t.Errorf("%s has kept a secret:\n%s", m.name, found)
		}
	}
}
