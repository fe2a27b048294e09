package lab

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// says runs a script that must succeed, and print each of some texts.
func (r *reader) says(node, script string, want ...string) string {
	r.t.Helper()
	said := r.shell(node, "exec 2>&1\n"+script)
	for _, text := range want {
		if !strings.Contains(said, text) {
			r.t.Fatalf("%s# %s\nlacks %q:\n%s", node, script, text, said)
		}
	}
	return said
}

// refuses runs a command that must fail, and print each of some texts.
func (r *reader) refuses(node, command string, want ...string) {
	r.t.Helper()
	r.says(node, "if "+command+"; then exit 1; fi", want...)
}

// loseFirstNode cuts the power of n1, and waits until the groups run elsewhere.
func (r *reader) loseFirstNode(groups ...string) {
	_, err := r.Kill("n1")
	r.must(err)
	r.await(func(s *v1.StatusResponse) string {
		for _, g := range s.Groups {
			if slices.Contains(groups, g.Name) && (g.State != v1.GroupState_GROUP_STATE_ONLINE || g.Node == "n1") {
				return g.Name + " has not moved"
			}
		}
		return ""
	})
}

// awaitWholeMirror waits until a volume has the disk of a node that has returned. Its groups are online before that.
func (r *reader) awaitWholeMirror(node, volume string) {
	r.await(func(*v1.StatusResponse) string {
		if shown := r.shell(node, "holdfast volume show -o json "+volume); !strings.Contains(shown, `"healthy"`) {
			return shown
		}
		return ""
	})
}

func newServiceLab(t *testing.T) *reader {
	if os.Geteuid() != 0 {
		t.Skip("the nodes need namespaces of their own: run as root")
	}
	return newReader(t, Options{})
}

// notesRecipe hangs while it makes its data, if the node has the pipe /run/hang.
const notesRecipe = `kind: Recipe
name: notes
storage: files
address: required
from: a directory
parameters:
- {name: text, kind: text}
programs:
- {name: /run/notes-installed, package: notes}
ports: ["7000"]
checks:
- {name: version, title: one version, script: cat /run/version}
secrets: [password]
initialize: |
  printf '%s\n' "$text" >"$new/notes"
  [ ! -p /run/hang ] || { echo $$ >/run/hang; exec sleep 600; }
adopt: test ! -e "$new/broken"
groups:
- name: ${name}
client: notes://${password}@${ip}
`

// A service is refused, interrupted, made, moved, deleted and brought back, and keeps what its user has written.
func TestServiceByRecipe(t *testing.T) {
	t.Parallel()
	r := newServiceLab(t)
	r.must(os.WriteFile(filepath.Join(r.home, "notes.yaml"), []byte(notesRecipe), 0o600))
	r.shell("n1", "truncate -s 100M d1 d2; mkfs.ext4 -q d2; cksum d1 d2 >sums; mkdir old; echo old >old/notes")
	const install = "ln -sf /bin/sh /run/notes-installed; echo 1 >/run/version"
	const base = "holdfast service create ./notes.yaml notes --disk n1:$PWD/d1 --disk n2:$PWD/d2 --size 32M " +
		`--dir /run/notes --set 'text=$(id) "x": <b>' `
	const create = base + "--address 10.77.1.150/24 --erase n2:$PWD/d2"

	t.Log("all that is wrong is reported together, and neither that nor a no changes anything")
	r.shell("n1", install)
	r.refuses("n3", base+"--address 10.77.1.3/24 --yes --set txet=1", `no parameter "txet"`,
		"n2: the program notes-installed is missing", "d2 holds an ext2", "10.77.1.3 is in use", "4 checks failed")
	r.shell("n2", install+"; echo 2 >/run/version")
	r.refuses("n3", create+" --yes", "1 on n1 and 2 on n2")
	r.shell("n2", install)
	r.says("n3", create+" --dry-run", "n2# holdfast disk init "+r.home+"/d2 --force", "type: Mount")
	r.refuses("n3", "echo no | "+create, "WHICH HOLDS an ext2", "nothing was changed")
	r.refuses("n3", create+" </dev/null", "add --yes")
	r.says("n1", "cksum d1 d2 | cmp - sums; holdfast export | grep -c '^kind: Group' | grep -x 1")

	t.Log("Ctrl-C ends the script; somebody uses what is there; the same command goes on")
	r.says("n1", "mkfifo /run/hang; "+create+" --yes & read script </run/hang; kill -TERM $!; wait $! || :\n"+
		`flock /run/holdfast/service-notes.lock true; rm /run/hang; test ! -e /proc/$script
		mount /dev/holdfast/notes/data /run/notes; echo mine | tee /run/notes/mine >/run/notes/unfinished/mine`,
		"cancelled at the step")
	first := r.says("n3", create, "notes runs on n1, and n2 can take it over")
	client := first[strings.Index(first, "notes://"):]
	r.says("n1", "cd /run/notes; grep mine mine; grep mine unfinished.1/mine; echo later >>data/notes; sync -f .")
	r.refuses("n3", base+"--address 10.77.1.151/24", "there is a service notes already, with another value for address")
	r.says("n2", "holdfast service test notes; holdfast service list", "is back on n1", "10.77.1.150/24")

	t.Log("no node is said to take it over while it is frozen, or while its port is taken there")
	r.refuses("n3", "holdfast group freeze notes; "+create, "is frozen")
	r.says("n2", "holdfast group unfreeze notes; busybox httpd -p 7000 -h /run")
	r.refuses("n3", create, "another program listens on port 7000 of n2")
	r.refuses("n3", "holdfast service test notes", "could not check that n2 could run notes")
	r.says("n2", "pkill -f '^busybox httpd -p 7000'")

	t.Log("its data outlive it with their size and settings, and no source is taken for them")
	r.says("n3", "holdfast service delete notes", "Its data stay")
	r.refuses("n3", create+" --size 64M", "has only 32")
	r.refuses("n3", "holdfast service delete notes --erase </dev/null", "which no service uses now")
	r.refuses("n3", create+" --from $PWD/old", "they are no copy of")
	r.says("n3", strings.Replace(create, "$(id)", "new", 1), client, "Its data were made with text='$(id)")
	r.loseFirstNode("notes")
	r.says("n2", "cat /run/notes/data/notes", "$(id) \"x\": <b>\nlater\n")

	t.Log("erasing needs all nodes, and a yes; then the disks are empty")
	r.refuses("n2", "holdfast service delete notes --erase --yes", "n1: it is not in the cluster now")
	r.must(r.Start("n1"))
	r.await(settled(r.Nodes()))
	r.shell("n1", install)
	r.awaitWholeMirror("n2", "notes/data")
	r.says("n2", "holdfast service delete notes --erase --dry-run -o json | grep 'remove the service notes' >asked")
	r.refuses("n2", "holdfast service delete notes --erase </dev/null", "remove the service notes, and destroy")
	r.says("n2", "holdfast service delete notes --erase --yes")

	t.Log("half a copy is no service, and can be erased")
	const again = base + "--address 10.77.1.150/24 --yes"
	r.refuses("n3", "mkdir many; seq 3000 | (cd many; xargs touch); "+again+" --from $PWD/many", "has 3000 files")
	r.refuses("n3", "ln -s /etc old/broken; "+again+" --from $PWD/old", "broken is a link")
	r.refuses("n3", again, "has an unfinished copy")
	r.says("n3", "rm old/broken; holdfast service delete notes --erase --yes", "disk group notes is destroyed")
	r.refuses("n3", "holdfast service delete notes --erase --yes", "there is no service notes")
	r.says("n3", again+" --from $PWD/old", "notes runs on n1")
	r.says("n1", "cmp old/notes /run/notes/data/notes")

	t.Log("a yes for the earlier service does not cover this one")
	r.refuses("n2", "holdfast service delete notes --erase --dry-run -o json | grep 'remove the service notes' | "+
		"cmp - asked", "differ")
}
