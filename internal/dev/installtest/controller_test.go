//go:build machines

package installtest

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A controller is the machine n9, whose Ansible logs in to the others by SSH and uses sudo there.
type controller struct {
	*machine
	// n4 is a spare machine.
	n4 *machine
	// log has the output of all playbooks so far.
	log strings.Builder
}

// playLimit is longer than a site's patience: a playbook has many commands.
const playLimit = 15 * time.Minute

// testVariables come on top of the manual's inventory. These machines lack udev, so their disks get no partitions.
const testVariables = `all:
  vars:
    ansible_user: admin
    ansible_ssh_extra_args: -o StrictHostKeyChecking=accept-new
    ansible_python_interpreter: /usr/bin/python3
    holdfast_setup: {users: [{name: alice, role: operator}]}
    holdfast_documents:
    - {kind: Cluster, name: shop, timers: {peerinact: %s}}
holdfast_nodes:
  vars:
    holdfast_pool: [/srv/pool]
  hosts:
    n1: {holdfast_node: {site: zone-a}}
    n2: {holdfast_node: {site: zone-b}}
holdfast_arbiters:
  hosts:
    n3: {holdfast_point: {site: zone-c}}
`

const fourthNode = `holdfast_nodes:
  hosts:
    n4: {holdfast_addresses: [10.0.1.4, 10.0.2.4], holdfast_node: {site: zone-c, weight: 7}}
`

// newController boots five machines. None has Holdfast, and the controller has the collection and its inventories.
func newController(t *testing.T, system *system) *controller {
	s := newSite(t, system)
	c := &controller{n4: s.boot("n4", system), machine: s.boot("n9", system)}
	key := c.run(`echo 10.0.1.4 n4 >>/etc/hosts
		ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub`)
	for _, m := range c.managed() {
		m.run(`useradd -m -p '*' admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
			mkdir ~admin/.ssh; echo '` + key + `' >~admin/.ssh/authorized_keys; systemctl start ssh
			mkdir /srv/pool`)
	}
	onHost(t, `cp -r --parents packaging/ansible "/proc/$1/root/root"`, c.hardware.(*namespaces).pid())
	c.run(`mv holdfast_*.deb holdfast.deb
		dpkg-deb -R holdfast.deb next; sed -i 's/^Version: .*/&.1/' next/DEBIAN/control
		dpkg-deb -Znone -b next next.deb; rm -r next
		LC_ALL=C.UTF-8 ansible-galaxy collection install ./packaging/ansible 2>&1 | cat`, "…installed successfully")
	c.write("shop.yml", inventoryOfTheManual(t))
	c.write("test.yml", fmt.Sprintf(testVariables, s.peerinact))
	c.write("n4.yml", fourthNode)
	return c
}

func inventoryOfTheManual(t *testing.T) string {
	page, err := os.ReadFile(filepath.Join(checkout, "docs/tasks", "ansible.md"))
	check(t, err)
	_, rest, _ := strings.Cut(string(page), "```yml\n")
	inventory, _, _ := strings.Cut(rest, "```")
	return inventory
}

func (c *controller) managed() []*machine { return append(c.machines(), c.n4) }

func (c *controller) write(name, text string) {
	c.t.Helper()
	c.run("cat >" + name + " <<'END'\n" + text + "\nEND")
}

// A recap has what a playbook has printed.
type recap struct {
	t    *testing.T
	text string
}

// tryPlay runs a playbook of the collection, with the rest of its command line, and shows all that Ansible can.
func (c *controller) tryPlay(line string) (recap, error) {
	c.t.Helper()
	c.step(line)
	ctx, cancel := context.WithTimeout(c.t.Context(), playLimit)
	defer cancel()
	const command = "LC_ALL=C.UTF-8 ansible-playbook -vvv --diff -i shop.yml -i test.yml holdfast.cluster."
	out, err := c.shell(ctx, command+line).CombinedOutput()
	c.log.Write(out)
	return recap{c.t, string(out)}, err
}

// play a playbook that must succeed and print these lines.
func (c *controller) play(line string, want ...string) recap {
	c.t.Helper()
	r, err := c.tryPlay(line)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, r.brief())
	}
	check(c.t, shows(r.brief(), want))
	return r
}

// playFails runs a playbook that must fail and print these lines.
func (c *controller) playFails(line string, want ...string) recap {
	c.t.Helper()
	r, err := c.tryPlay(line)
	if err == nil {
		c.t.Fatalf("%s has succeeded:\n%s", line, r.brief())
	}
	check(c.t, shows(r.brief(), want))
	return r
}

var (
	// chatter is what -vvv says about connections.
	chatter      = regexp.MustCompile(`(?m)^(<\w+> |Using module file|task path: ).*\n`)
	changedHosts = regexp.MustCompile(`(?m)^(\w+) +: ok=\d+ +changed=[1-9]`)
)

func (r recap) brief() string { return chatter.ReplaceAllString(r.text, "") }

// changes demands that exactly these hosts report a change.
func (r recap) changes(hosts ...string) {
	r.t.Helper()
	var have []string
	for _, m := range changedHosts.FindAllStringSubmatch(r.text, -1) {
		have = append(have, m[1])
	}
	if !strings.Contains(r.text, "PLAY RECAP") || !slices.Equal(have, hosts) {
		r.t.Fatalf("%v have changed, want %v:\n%s", have, hosts, r.brief())
	}
}

// lend the machines to a person, until Ctrl-C.
func (c *controller) lend() {
	for _, m := range append(c.managed(), c.machine) {
		fmt.Printf("%s: nsenter -t %s -m -u -i -n -p -C env -i HOME=/root LC_ALL=C.UTF-8 bash -l\n",
			m.name, m.hardware.(*namespaces).pid())
	}
	fmt.Println("on n9: cd; ansible-playbook -i shop.yml -i test.yml holdfast.cluster.site")
	ctx, stop := signal.NotifyContext(c.t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	<-ctx.Done()
}
