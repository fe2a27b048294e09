package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// manual lists the pages whose console blocks are typed into a lab. Pages of one row share it, in this order.
// PAGE#NAME is the part of a page behind <!-- part: NAME -->, and PAGE alone what comes before its first part.
var manual = []struct {
	name  string
	lab   Options
	pages []string
}{
	{"nodes", Options{}, []string{"tasks/monitoring", "tasks/lifecycle", "tasks/replace-node"}},
	{"backup", Options{Nodes: 2}, []string{"tasks/backup"}},
	{"veritas", Options{Nodes: 1, Sample: "volumes"}, []string{"reference/veritas"}},
	{"compat", Options{}, []string{"reference/compat", "tasks/from-vcs", "tasks/from-serviceguard",
		"tasks/from-pacemaker", "tasks/monitoring#top"}},
	{"quorum", Options{Nodes: 2, Arbiters: 1}, []string{"tasks/quorum"}},
	{"arbiter", Options{Nodes: 2, Arbiters: 1}, []string{"tasks/arbiter"}},
	{"volumes", Options{Nodes: 1, Sample: "volumes"},
		[]string{"tasks/volumes", "tasks/resize", "tasks/snapshots#bitmaps"}},
	{"snapshots", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/snapshots"}},
	{"encryption", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/encrypt"}},
	{"backup-data", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/backup-data"}},
	{"undo", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/backup#undo"}},
	{"shared", Options{Nodes: 2, Sample: "volumes"}, []string{"tasks/volumes-cluster"}},
	{"zones", Options{Nodes: 3, Sample: "volumes"}, []string{"reference/zones"}},
	{"replace", Options{Nodes: 2, Sample: "volumes"}, []string{"tasks/replace-disk", "tasks/replace-disk#size"}},
	{"move", Options{Nodes: 2, Sample: "volumes"}, []string{"tasks/move-data#import"}},
	{"relayout", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/move-data"}},
	{"tiers", Options{Nodes: 1, Sample: "volumes"}, []string{"tasks/move-data#tiers"}},
	{"split", Options{Nodes: 2, Sample: "volumes"}, []string{"tasks/move-data#split"}},
	{"replica", Options{Sample: "volumes"},
		[]string{"tasks/replicate", "reference/replicas", "tasks/replicate#repair", "tasks/replicate#roles"}},
	{"takeover", Options{Nodes: 4, Clusters: []string{"east", "west"}, Arbiters: 1, Sample: "volumes"},
		[]string{"tasks/sites-takeover"}},
	{"bunker", Options{Sample: "volumes"}, []string{"tasks/replicate#bunker"}},
	{"elect", Options{Clusters: []string{"east", "west"}, Sample: "volumes"},
		[]string{"tasks/sites-takeover#elect", "tasks/sites-plan"}},
}

// readers counts those that have got a lab.
var readers atomic.Int32

// TestManual follows the manual as a reader would. Each command must succeed and print the lines shown below it.
// A comment <!-- test: STEP --> prepares what the text assumes: a command, "cut NODE", "heal NODE", "kill NODE", or
// "lose NODE" with its state.
func TestManual(t *testing.T) {
	for _, row := range manual {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel() // a reader mostly waits
			followPages(t, row.lab, row.pages...)
		})
	}
}

// This test and the next are rows of TestManual that make test runs.
func TestManualOnGroups(t *testing.T) {
	followPages(t, Options{Tune: Tuning{Fencing: true}}, "tasks/explain", "tasks/groups",
		"tasks/troubleshooting#logs", "tasks/troubleshooting", "tasks/fencing", "tasks/users", "tasks/console",
		"tasks/keys", "reference/agents")
}

func TestManualOnSites(t *testing.T) {
	followPages(t, Options{Nodes: 4, Clusters: []string{"east", "west"}, Sample: "volumes"}, "tasks/sites")
}

func followPages(t *testing.T, lab Options, pages ...string) {
	if os.Geteuid() != 0 {
		t.Skip("the examples need nodes with namespaces of their own: run as root")
	}
	r := newReader(t, lab)
	for _, page := range pages {
		name, part, _ := strings.Cut(page, "#")
		text, err := os.ReadFile("../../docs/" + name + ".md")
		r.must(err)
		steps := manualSteps(partOf(string(text), part))
		if len(steps) == 0 {
			t.Errorf("%s has no console block", page)
		}
		for _, step := range steps {
			t.Logf("%s: %s", page, step.line)
			r.follow(step)
		}
		_, err = r.AwaitStatus(r.ctx, settled(nil)) // every page leaves the services running
		r.must(err)
	}
}

type manualStep struct {
	line   string
	output []string
}

var (
	hiddenStep = regexp.MustCompile(`^<!-- test: (.*) -->$`)
	prompted   = regexp.MustCompile(`^(\w+)# (.*?)(?: +# .*)?$`)
	// Paths in examples. Only those of volumes and of random bytes mean the same in a lab.
	examplePath = regexp.MustCompile(`(?:\b(n\d):)?\B(/[\w/.-]+)`)
)

// partOf returns the part of a page that has this name, or without a name the page's beginning.
func partOf(page, name string) string {
	if name != "" {
		_, page, _ = strings.Cut(page, "<!-- part: "+name+" -->")
	}
	page, _, _ = strings.Cut(page, "<!-- part: ")
	return page
}

func manualSteps(page string) (steps []manualStep) {
	console := false
	for line := range strings.Lines(page) {
		line = strings.TrimSpace(line)
		switch hidden := hiddenStep.FindStringSubmatch(line); {
		case hidden != nil:
			steps = append(steps, manualStep{line: hidden[1]})
		case strings.HasPrefix(line, "```"):
			console = line == "```console"
		case !console || line == "…":
		case prompted.MatchString(line) || len(steps) == 0:
			steps = append(steps, manualStep{line: line})
		default:
			last := &steps[len(steps)-1]
			last.output = append(last.output, line)
		}
	}
	return steps
}

// A reader has a shell on each machine of a lab. All share one directory, which stands for copying files.
type reader struct {
	*site
	home string
}

func newReader(t *testing.T, o Options) *reader {
	var err error
	o.Binary, err = holdfast() // the time to build it is not the pages'
	ctx, cancel := context.WithTimeout(t.Context(), giveUpAfter)
	t.Cleanup(cancel)
	r := &reader{site: &site{t: t, ctx: ctx}, home: t.TempDir()}
	r.must(err)
	// testName is too short to tell apart the rows that run at once.
	o.Name = fmt.Sprintf("manual%02d%d", readers.Add(1), os.Getpid()%1000000)
	o.Dir, o.Attached = filepath.Join(t.TempDir(), "lab"), true
	o.Tune.PeerInact = cmp.Or(o.Tune.PeerInact, 2*time.Second) // no example is about speed
	r.Lab, err = Make(ctx, o)
	r.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			r.dump()
		}
		r.must(r.Down())
	})
	r.await(func(s *v1.StatusResponse) string {
		var nodes []string // of that node's cluster
		for _, n := range s.Nodes {
			nodes = append(nodes, n.Name)
		}
		return settled(nodes)(s)
	})
	return r
}

// await waits until nothing is missing as each running node sees it: the next command may go to any of them.
func (r *reader) await(missing func(*v1.StatusResponse) string) {
	for _, node := range r.Nodes() {
		if state, _ := r.State(node); state != Running {
			continue
		}
		c, err := r.Client(node)
		r.must(err)
		for {
			s, err := c.Status(r.ctx)
			if err == nil && missing(s) == "" {
				break
			}
			if retry.Sleep(r.ctx, 20*time.Millisecond) != nil {
				testkit.TimedOut(r.t, "%s has not settled: %v, %s", node, err, s.GetVerdict())
			}
		}
	}
}

func (r *reader) follow(step manualStep) {
	m := prompted.FindStringSubmatch(step.line)
	if m == nil {
		r.breakNode(step.line)
		return
	}
	switch node, command := m[1], m[2]; command {
	case "systemctl start holdfast", "systemctl enable --now holdfast":
		r.must(r.Start(node))
		r.await(func(s *v1.StatusResponse) string {
			// To start the groups may be the reader's next step.
			s.Groups = slices.DeleteFunc(s.Groups, func(g *v1.GroupInfo) bool {
				return g.State == v1.GroupState_GROUP_STATE_OFFLINE
			})
			return settled([]string{node})(s)
		})
	case "systemctl stop holdfast":
		r.shell(node, "kill $(cat /run/holdfast/guard.lock) && flock /run/holdfast/guard.lock true")
	default:
		command = r.localize(node, command)
		if node == "arbiter" {
			a := &r.rec.Plan.Arbiters[0]
			node, command = a.Name, command+" --dir "+a.StateDir()
		}
		said := r.shell(node, command)
		for _, want := range step.output {
			if !strings.Contains(said, r.rename(want)) {
				r.t.Errorf("the output lacks %q:\n%s", want, said)
			}
		}
	}
}

func (r *reader) breakNode(step string) {
	verb, node, _ := strings.Cut(step, " ")
	switch verb {
	case "cut":
		others := slices.DeleteFunc(r.Nodes(), func(other string) bool { return other == node })
		_, err := r.Split([]string{node}, others, false)
		r.must(err)
		return
	case "heal":
		for _, each := range r.Nodes() {
			r.must(r.Heal(each))
		}
		return
	case "kill", "lose":
	default:
		r.t.Fatalf("%q has no prompt such as n1#", step)
	}
	_, err := r.Kill(node)
	r.must(err)
	if verb == "kill" {
		return
	}
	r.await(func(s *v1.StatusResponse) string {
		for _, n := range s.Nodes {
			if n.Name == node && (n.Phase != v1.NodePhase_NODE_PHASE_FAULTED || n.WaitingForProof != "") {
				return node + " is not proven to have stopped"
			}
		}
		return settled(nil)(s)
	})
	p, err := r.rec.Plan.node(node)
	r.must(err)
	r.must(os.RemoveAll(p.StateDir()))
	r.must(os.MkdirAll(filepath.Join(p.StateDir(), "lost+found"), 0o700)) // a new file system, mounted there
	r.must(r.Start(node))
}

// localize puts the lab's names and small files in the place of an example's names and disks.
func (r *reader) localize(node, command string) string {
	return examplePath.ReplaceAllStringFunc(r.rename(command), func(word string) string {
		m := examplePath.FindStringSubmatch(word)
		owner, path := cmp.Or(m[1], node), m[2]
		switch {
		case strings.Contains(command, "."+path): // a relative path
			return word
		case strings.HasPrefix(path, "//") || strings.HasPrefix(path, "/run/holdfast/"): // a URL, or the node's own
			return word
		case strings.HasPrefix(path, "/dev/holdfast/") || path == "/dev/urandom":
			return word
		case strings.HasPrefix(path, "/dev/mapper/"):
			owner = "shared"
		case !strings.HasPrefix(path, "/dev/sd"):
			r.t.Fatalf("%s would be a file of the machine that runs the test: use a relative path", path)
		}
		disk, err := os.OpenFile(filepath.Join(r.home, owner+"-"+filepath.Base(path)), os.O_CREATE|os.O_WRONLY, 0o600)
		r.must(err)
		r.must(errors.Join(disk.Truncate(512<<20), disk.Close()))
		return strings.TrimSuffix(word, path) + disk.Name()
	})
}

// rename gives an example the lab's links, small sizes, and names that no disk group of this machine has.
func (r *reader) rename(text string) string {
	return strings.NewReplacer("0G", "0M", "net1=", "link0=", "net2=", "link1=", "10.0.0.1:", "127.0.0.1:",
		"192.0.2.", "10.77.1.", "shop", r.Name(), "data", r.Name()+"data").Replace(text)
}

func (r *reader) shell(node, command string) string {
	out, err := r.Output(r.ctx, node, "sh", "-ec", `cd "$1"; PATH=$2:$1/bin:$PATH:/usr/sbin; `+command,
		"sh", r.home, filepath.Dir(r.rec.Binary))
	r.must(err)
	return string(out)
}
