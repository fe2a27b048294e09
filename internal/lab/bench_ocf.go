package lab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// OCFResources in all that are monitored every 10 s in the bench of OCF agents.
const OCFResources = 200

// OCFIdle is what one node uses, with all programs that it runs.
type OCFIdle struct {
	Node       string  `json:"node"`
	CPUPercent float64 `json:"cpu_percent"`
	Resources  int     `json:"resources"`
}

// ocf needs a lab of its own, as idle does.
func (b *bench) ocf(ctx context.Context, r *BenchResult) error {
	b.close()
	mine, err := b.openOCF(ctx)
	if err != nil {
		return err
	}
	defer mine.close()
	used, err := b.measureOCF(ctx, mine.lab)
	if err != nil {
		return err
	}
	r.OCF = used[0]
	return nil
}

// openOCF makes a cluster with the resources, and lets nothing else happen there.
func (b *bench) openOCF(ctx context.Context) (*bench, error) {
	o := b.o
	o.Options.Tune.OCF = OCFResources
	mine := &bench{o: o, rand: b.rand, patience: startingLimit}
	err := mine.open(ctx, "")
	if err == nil {
		err = mine.prober.Close()
		mine.prober = nil
	}
	if err == nil {
		_, err = mine.lab.AwaitSettled(ctx)
	}
	if err != nil {
		mine.close()
		return nil, err
	}
	return mine, nil
}

// measureOCF measures what the nodes of labs use, in the same minute.
func (b *bench) measureOCF(ctx context.Context, labs ...*Lab) ([][]OCFIdle, error) {
	settle, measure := 15*time.Second, 60*time.Second
	b.o.Progress(fmt.Sprintf("ocf: measuring for %v", measure))
	if err := retry.Sleep(ctx, settle); err != nil {
		return nil, err
	}
	cpu := func() (out []time.Duration, err error) {
		for _, l := range labs {
			for _, n := range l.rec.Plan.Nodes {
				used, err := cgroup(n.Cgroup).cpu()
				if err != nil {
					return nil, err
				}
				out = append(out, used)
			}
		}
		return out, nil
	}
	before, err := cpu()
	if err != nil {
		return nil, err
	}
	begin := monotonic()
	if err := retry.Sleep(ctx, measure); err != nil {
		return nil, err
	}
	took := monotonic() - begin
	after, err := cpu()
	if err != nil {
		return nil, err
	}
	out := make([][]OCFIdle, len(labs))
	i := 0
	for k, l := range labs {
		for _, n := range l.rec.Plan.Nodes {
			out[k] = append(out[k], OCFIdle{Node: n.Name, CPUPercent: 100 * float64(after[i]-before[i]) / float64(took), Resources: OCFResources})
			i++
		}
	}
	return out, nil
}

func sumCPU(nodes []OCFIdle) (sum float64) {
	for _, n := range nodes {
		sum += n.CPUPercent
	}
	return sum
}

// OCF measures what monitoring OCF resources costs here and under Pacemaker: two clusters of three nodes side by side on this
// machine, with the same agents at the same intervals, in the same minute.
func OCF(ctx context.Context, o BenchOptions) (*BenchResult, error) {
	for _, program := range []string{"corosync", "corosync-cfgtool", "pacemakerd", "cibadmin", "crm_mon"} {
		if !installed(program) {
			return nil, bad("%s is needed to compare with: make bench-ocf installs it, or apt-get install corosync pacemaker pacemaker-cli-utils", program)
		}
	}
	b := &bench{o: o}
	mine, err := b.openOCF(ctx)
	if err != nil {
		return nil, err
	}
	defer mine.close()
	peer, err := b.openPacemaker(ctx)
	if err != nil {
		return nil, fmt.Errorf("pacemaker: %w", err)
	}
	defer func() {
		if err := peer.Down(); err != nil {
			o.Progress("remove the lab of Pacemaker: " + err.Error())
		}
	}()
	used, err := b.measureOCF(ctx, mine.lab, peer)
	if err != nil {
		return nil, err
	}
	r := &BenchResult{Schema: BenchSchema, Test: "ocf", What: benchTests["ocf"].what + ", here and under Pacemaker", PeerInact: cmp.Or(o.PeerInact, time.Second),
		OCF: used[0], Peer: used[1], Baseline: "pacemaker", Ratio: sumCPU(used[0]) / sumCPU(used[1])}
	return r, nil
}

func installed(program string) bool {
	for _, dir := range []string{"/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if exists(filepath.Join(dir, program)) {
			return true
		}
	}
	return false
}

// startingLimit is how long a cluster may take to start all of its resources on a machine that has much else to do.
const startingLimit = 15 * time.Minute

const corosyncConf = `totem {
	version: 2
	cluster_name: lab
	transport: knet
	crypto_cipher: none
	crypto_hash: none
}
quorum {
	provider: corosync_votequorum
}
logging {
	to_stderr: no
	to_syslog: no
	to_logfile: yes
	logfile: /var/log/corosync/corosync.log
}
nodelist {
`

// openPacemaker makes a cluster of Corosync and Pacemaker that has the resources online. Defaults everywhere, no fencing.
func (b *bench) openPacemaker(ctx context.Context) (l *Lab, err error) {
	script, err := samples.ReadFile("samples/pacemaker.sh")
	if err != nil {
		return nil, err
	}
	o := Options{Name: b.o.Options.Name + "p", Nodes: 3, Attached: true, Progress: b.o.Progress, Binary: b.o.Options.Binary}
	o.Command = []string{"/bin/sh", "-c", string(script), "pacemaker.sh", DefaultDir(o.Name)}
	if l, err = Make(ctx, o); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = l.Down()
			l = nil
		}
	}()
	conf, resources := corosyncConf, "<resources>"
	for i, n := range l.rec.Plan.Nodes {
		conf += fmt.Sprintf("\tnode {\n\t\tring0_addr: %s\n\t\tname: %s\n\t\tnodeid: %d\n\t}\n", n.Ports[0].Address.Addr(), n.Name, i+1)
	}
	for i := range OCFResources {
		resources += fmt.Sprintf(`<primitive id="d%d" class="ocf" provider="heartbeat" type="Dummy"><operations>`+
			`<op id="d%d-monitor" name="monitor" interval="10s" timeout="20s"/></operations></primitive>`, i, i)
	}
	file := filepath.Join(l.Dir(), "resources.xml")
	if err := os.WriteFile(file, []byte(resources+"</resources>"), 0o600); err != nil {
		return l, err
	}
	begun := filepath.Join(l.Dir(), "corosync.conf")
	if err := atomicfile.WriteVolatile(begun, []byte(conf+"}\n"), 0o644); err != nil {
		return l, err
	}
	node := l.Nodes()[0]
	return l, within(ctx, startingLimit, "starting Pacemaker's cluster", func(ctx context.Context) error {
		if err := l.awaitOutput(ctx, node, "Online: [ "+strings.Join(l.Nodes(), " ")+" ]", 1, "crm_mon", "-1"); err != nil {
			return err
		}
		for _, argv := range [][]string{
			{"crm_attribute", "--name", "stonith-enabled", "--update", "false"},
			// Else it starts one resource at a time as soon as the machine is busy, whoever keeps it so.
			{"crm_attribute", "--name", "load-threshold", "--update", "10000%"},
			{"cibadmin", "--replace", "--scope", "resources", "--xml-file", file},
		} {
			if _, err := l.Output(ctx, node, argv...); err != nil {
				return err
			}
		}
		b.o.Progress(fmt.Sprintf("pacemaker: starting %d resources", OCFResources))
		return l.awaitOutput(ctx, node, "Started", OCFResources, "crm_mon", "-1")
	})
}

// awaitOutput waits until a command on a node says something so many times.
func (l *Lab) awaitOutput(ctx context.Context, node, what string, times int, argv ...string) error {
	said := 0
	for {
		out, err := l.Output(ctx, node, argv...)
		if err == nil {
			if said = strings.Count(string(out), what); said >= times {
				return nil
			}
		}
		if retry.Sleep(ctx, time.Second) != nil {
			return fmt.Errorf("%v says %q %d times, not %d: %w", argv, what, said, times, context.Cause(ctx))
		}
	}
}
