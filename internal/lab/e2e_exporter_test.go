package lab

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// exporterAddress is within the network namespace of n1.
const exporterAddress = "127.0.0.1:9664"

// startExporter runs Debian's ha_cluster_exporter on n1, with the links that compat install makes.
func (r *reader) startExporter() {
	r.shell("n1", "holdfast compat install bin --product pacemaker")
	bin := filepath.Join(r.home, "bin")
	args := []string{"ha_cluster_exporter", "--web.listen-address=" + exporterAddress,
		"--crm-mon-path=" + bin + "/crm_mon", "--cibadmin-path=" + bin + "/cibadmin"}
	for _, other := range []string{"corosync-cfgtoolpath", "corosync-quorumtool", "sbd", "drbdsetup"} {
		args = append(args, "--"+other+"-path="+bin+"/absent")
	}
	cmd := r.Command(r.ctx, args...)
	r.must(r.StartOn("n1", cmd))
	r.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// awaitMetrics waits for a scrape that succeeds and has these lines: patterns of what follows ha_cluster_pacemaker_.
func (r *reader) awaitMetrics(lines ...string) string {
	r.t.Helper()
	patterns := []string{`scrape_success{collector="pacemaker"} 1`}
	for _, line := range lines {
		patterns = append(patterns, "pacemaker_"+line)
	}
	for last := ""; ; {
		out, err := r.Output(r.ctx, "n1", "curl", "-sS", "--noproxy", "*", "http://"+exporterAddress+"/metrics")
		missing := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
			return regexp.MustCompile("(?m)^ha_cluster_" + pattern + "$").Match(out)
		})
		if len(missing) == 0 {
			return string(out)
		}
		if r.ctx.Err() == nil {
			last = fmt.Sprintf("the exporter lacks %q: %v\n%s", missing, err, out)
		}
		if retry.Sleep(r.ctx, 100*time.Millisecond) != nil {
			testkit.TimedOut(r.t, "%s", last)
		}
	}
}

func TestClusterExporter(t *testing.T) {
	t.Parallel() // it mostly waits for the loss of nodes
	r := newReader(t, Options{})
	began := time.Now()
	r.applyText("n1", `
kind: Group
name: helpers
parallel: true
systemList: [n1, n2, n3]
autoStartList: [n2, n3]
resources:
- {name: helper, type: Process, attributes: {PathName: /usr/bin/sleep, Arguments: "9664"}, limits: {restartLimit: 0}}`)
	r.startExporter()
	helper := func(node, role, status string, value int) string {
		return fmt.Sprintf(`resources{agent="holdfast:Process",clone="helpers",group="",managed="true",node=%q,`+
			`resource="helper",role=%q,status=%q} %d`, node, role, status, value)
	}
	node := func(name, status string, value int) string {
		return fmt.Sprintf(`nodes{node=%q,status=%q,type="member"} %d`, name, status, value)
	}
	check := func(want string) {
		t.Helper()
		if got := r.shell("n1", "crm_mon -s || echo $?"); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("crm_mon -s prints %q, not %q", got, want)
		}
	}

	metrics := r.awaitMetrics(node("n2", "online", 1), node("n3", "online", 1),
		helper("n2", "started", "active", 1), helper("n3", "started", "active", 1), helper("", "stopped", "failed", 0),
		`fail_count{node="n2",resource="helper"} 0`, `migration_threshold{node="n2",resource="helper"} 1`,
		`location_constraints{constraint="location-helpers-n1",node="n1",resource="helpers",role=""} 3`,
		`config_last_change \S+`)
	changed, _ := strconv.ParseFloat(regexp.MustCompile(`(?m)^\w+last_change (\S+)`).FindStringSubmatch(metrics)[1], 64)
	// The exporter takes local time for UTC.
	if _, offset := began.Zone(); int64(changed)-int64(offset) < began.Unix() {
		t.Errorf("the last change was at %.0f, before the apply at %d", changed, began.Unix())
	}
	check(`^CLUSTER OK: 3 nodes online, .*\n$`)

	_, _, err := r.KillProcesses("n2", func(argv []string) bool { return slices.Contains(argv, "9664") })
	r.must(err)
	r.awaitMetrics(`fail_count{node="n2",resource="helper"} \+Inf`, helper("", "stopped", "failed", 1),
		helper("n3", "started", "active", 1))
	check(`^CLUSTER WARN: failed resource: helper on n2\n1\n$`)

	_, err = r.Kill("n2")
	r.must(err)
	r.awaitMetrics(node("n2", "online", 0), node("n3", "online", 1), helper("n3", "started", "blocked", 0))
	check(`^CLUSTER WARN: .*offline node: n2.*\n1\n$`)

	_, err = r.Kill("n3")
	r.must(err)
	r.awaitMetrics(node("n3", "online", 0), node("n3", "unclean", 1), helper("n3", "started", "blocked", 1))
	check(`^CLUSTER WARN: .*offline node: n3, no quorum\n1\n$`)
}
