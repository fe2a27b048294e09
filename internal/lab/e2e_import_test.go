package lab

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/corpus"
)

var importedSamples = flag.String("samples", "vcs-shop", "pattern of the samples that TestImportedClusters runs")

const corpusDir = "../dev/corpus/testdata"

// An administrator imports a cluster and applies it. Its services run, and move with their data when a node dies.
func TestImportedClusters(t *testing.T) {
	for _, sample := range corpus.Samples {
		if !regexp.MustCompile(*importedSamples).MatchString(sample.Name) {
			continue
		}
		t.Run(sample.Name, func(t *testing.T) {
			m := newMove(t, sample)
			m.importAndApply()
			before := m.serving("")
			victim := m.writeFiles(before)
			_, err := m.Kill(victim)
			m.must(err)
			after := m.serving(victim)
			moved := 0
			for group, node := range before {
				if node == victim {
					moved++
				}
				for _, dir := range m.disksOf(group) {
					if got := m.sh(after[group], "cat "+dir+"/written"); got != dir {
						t.Errorf("UNSAFE: %s/written on %s has %q", dir, after[group], got)
					}
				}
			}
			if moved == 0 {
				t.Errorf("%s ran nothing", victim)
			}
			t.Logf("%d groups; %d of them left %s", len(m.groups), moved, victim)
		})
	}
}

// A move is that of a sample to a lab whose nodes have its names, programs and disks.
type move struct {
	*site
	sample corpus.Sample
	home   string
	groups []*v1.Group
}

func newMove(t *testing.T, sample corpus.Sample) *move {
	binary, err := holdfast()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	m := &move{site: &site{t: t, ctx: ctx}, sample: sample, home: t.TempDir()}
	m.must(err)
	m.must(os.CopyFS(m.home, os.DirFS(corpusDir+"/root")))
	setup := "mount --bind " + m.home + "/opt /opt; mount -t tmpfs srv /srv; mkdir -p /dev/disk; " +
		"mount -t tmpfs disks /dev/disk; mkdir /dev/disk/by-label"
	for _, label := range sample.Disks {
		setup += fmt.Sprintf("; ln -s %s /dev/disk/by-label/%s", m.disk(label), label)
	}
	dir := filepath.Join(t.TempDir(), "lab")
	setup += "; mount --bind " + FenceAgent(dir) + " /usr/sbin/fence_virsh" // the lab's switch stands in for it
	var plugs []string
	nodes := ""
	for i, n := range sample.Nodes {
		plugs = append(plugs, n+": "+n)
		nodes += fmt.Sprintf("---\nkind: Node\nname: %s\nfenceLevels: [{devices: [switch]}]\nlinks:\n"+
			"- {name: net1, address: 10.77.1.%d}\n- {name: net2, address: 10.77.2.%[2]d}\n", n, i+1)
	}
	// Hundreds of agents start at once, and nothing here is about speed.
	base := fmt.Sprintf("kind: Cluster\nname: new\ntimers: {peerinact: 5s}\nfenceDevices:\n"+
		"- {name: switch, agent: %s, plugs: {%s}}\n%s", FenceAgent(dir), strings.Join(plugs, ", "), nodes)
	m.Lab, err = Make(ctx, Options{Name: testName(t), Dir: dir, Attached: true, Binary: binary, Config: []byte(base),
		Tune: Tuning{Fencing: true}})
	m.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			m.dump()
		}
		m.must(m.Down())
	})
	m.awaitAll()
	for _, n := range sample.Nodes {
		m.sh(n, setup)
	}
	return m
}

// awaitAll waits until each node sees the cluster settled: the next command may go to any of them.
func (m *move) awaitAll() { (&reader{site: m.site}).await(settled(m.Nodes())) }

// disk makes an ext4 that all nodes reach.
func (m *move) disk(label string) (device string) {
	out, err := exec.Command("sh", "-ec",
		`truncate -s 16M "$0"; /sbin/mkfs.ext4 -qF "$0"; /sbin/losetup -f --show "$0"`,
		filepath.Join(m.home, label+".img")).Output()
	m.must(err)
	device = strings.TrimSpace(string(out))
	m.t.Cleanup(func() { m.must(exec.Command("/sbin/losetup", "--detach", device).Run()) })
	return device
}

// sh runs a script on a node, in the test's directory, with holdfast as $H.
func (m *move) sh(node, script string) string {
	m.t.Helper()
	out, err := m.Output(m.ctx, node, "sh", "-ec", `H=$0; cd "$1"; `+script, m.rec.Binary, m.home)
	m.must(err)
	return strings.TrimSpace(string(out))
}

func (m *move) importAndApply() {
	first := m.sample.Nodes[0]
	m.must(os.CopyFS(filepath.Join(m.home, "old"), os.DirFS(filepath.Join(corpusDir, m.sample.Name))))
	arguments := strings.Join(m.sample.Files, " ")
	if m.sample.Product == "serviceguard" {
		arguments = ". --subnet 10.77.1.0/24 --subnet 10.77.2.0/24 --scripts /opt/packages"
	}
	m.sh(first, fmt.Sprintf("$H export >new.yaml; cd old; $H import %s %s --base ../new.yaml --accept warning "+
		"--out ../imported.yaml", m.sample.Product, arguments))
	text, err := os.ReadFile(filepath.Join(m.home, "imported.yaml"))
	m.must(err)
	if len(m.sample.Volumes) > 0 {
		m.makeVolumes(string(text))
	}
	m.groups = config.Complete(config.Parse(config.File{Text: text}).Configuration(), nil).GetGroups()
	mountPoints := "mkdir -p /srv" // a package expects its own on every node
	for _, g := range m.groups {
		for _, mount := range g.GetPackage().GetMounts() {
			mountPoints += " " + mount.GetDirectory()
		}
	}
	for _, n := range m.sample.Nodes {
		m.sh(n, mountPoints)
	}
	m.sh(first, "$H apply -f imported.yaml")
}

// makeVolumes does what the report asks for, with a disk of each node.
func (m *move) makeVolumes(imported string) {
	nodes, group := m.sample.Nodes, path.Dir(m.sample.Volumes[0])
	for document := range strings.SplitSeq(imported, "---\n") {
		if strings.Contains(document, "\nname: cvm\n") {
			m.must(os.WriteFile(filepath.Join(m.home, "cvm.yaml"), []byte(document), 0o600))
		}
	}
	m.sh(nodes[0], "$H apply -f cvm.yaml")
	m.awaitAll()
	script := "$H dg create " + group + " --shared"
	for _, n := range nodes {
		disk := filepath.Join(m.home, n+".disk")
		m.sh(n, fmt.Sprintf("$H disk init --create 128M %s; $H disk share %[1]s", disk))
		script += " " + strings.TrimPrefix(n+":", nodes[0]+":") + disk
	}
	for _, volume := range m.sample.Volumes {
		script += fmt.Sprintf("; $H volume create %s --size 16M --mirrors %d; $H volume attach %[1]s; "+
			"/sbin/mkfs.ext4 -q /dev/holdfast/%[1]s", volume, len(nodes))
	}
	m.sh(nodes[0], script+"; $H dg deport "+group)
}

// serving waits until all groups are online without a lost node, looks at their addresses and web servers from
// outside, and returns the nodes of the failover groups.
func (m *move) serving(lost string) map[string]string {
	m.t.Helper()
	alive, where := m.others(lost), map[string]string{}
	_, err := m.AwaitStatus(m.ctx, func(st *v1.StatusResponse) string {
		for _, g := range m.groups {
			if node := on(st, g.GetName()); !g.GetParallel() {
				if where[g.GetName()] = node; !slices.Contains(alive, node) {
					return fmt.Sprintf("%s is not online on one of %v; %s", g.GetName(), alive, settled(alive)(st))
				}
			}
		}
		return settled(alive)(st)
	})
	m.must(err)
	addresses := map[string]string{}
	for _, n := range alive {
		addresses[n] = m.sh(n, "ip -o address")
	}
	for _, g := range m.groups {
		for _, r := range g.GetResources() {
			a := r.GetAttributes()
			address, _, _ := strings.Cut(a["Address"]+a["ip"], "/")
			for _, n := range alive {
				has, runs := strings.Contains(addresses[n], " "+address+"/"), where[g.GetName()]
				if address != "" && has != (n == runs) {
					m.t.Errorf("UNSAFE: %s runs on %s; does %s have %s? %v", g.GetName(), runs, n, address, has)
				}
			}
			web := webOfSample.FindStringSubmatch(a["PathName"] + a["binfile"] + a["Command"] + " " + a["Arguments"] +
				a["cmdline_options"])
			if web == nil {
				continue
			}
			// A server counts as online as soon as its process is there.
			got := m.sh(alive[0], "curl -s --noproxy '*' --retry 30 --retry-delay 1 --retry-all-errors -m 10 "+web[1])
			if got != where[g.GetName()] {
				m.t.Errorf("%s runs on %s, and %s answers %q", g.GetName(), where[g.GetName()], web[1], got)
			}
		}
	}
	return where
}

var webOfSample = regexp.MustCompile(`^/opt/app/bin/web (\S+)`)

// disksOf are the mount points of a group's shared file systems.
func (m *move) disksOf(group string) (dirs []string) {
	for _, g := range m.groups {
		for _, r := range g.GetResources() {
			if a := r.GetAttributes(); g.GetName() == group && a["FSType"] == "ext4" {
				dirs = append(dirs, a["MountPoint"])
			}
		}
	}
	return dirs
}

// writeFiles leaves a file on each shared file system, and returns the node to kill: one that has such data if any has.
func (m *move) writeFiles(where map[string]string) (victim string) {
	for _, g := range m.groups {
		node, dirs := where[g.GetName()], m.disksOf(g.GetName())
		for _, dir := range dirs {
			m.sh(node, fmt.Sprintf("echo %s >%[1]s/written; sync -f %[1]s", dir))
		}
		if victim == "" || len(dirs) > 0 {
			victim = node
		}
	}
	return victim
}
