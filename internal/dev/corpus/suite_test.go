//go:build long

package corpus

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

var (
	suite     = flag.String("suite", "", "directory with CIBs, such as cts/scheduler/xml of Pacemaker's source")
	countOnly = flag.Bool("count-only", false, "import the suite without asking crm_simulate")
)

// crashReproducers were written to crash a scheduler, or crash Debian's.
var crashReproducers = []string{"797", "force-anon-clone-max", "use-after-free-merge"}

// misjudged is a test for a fault that Debian's Pacemaker 2.1.5 still has. The suite expects what Holdfast does.
const misjudged = "primitive-with-unrunnable-group.xml"

// standIn matches the agents that the suite uses in place of a service.
var standIn = regexp.MustCompile(`(?i)dummy|stateful|apache|delay|^ping|^remote$`)

func hasRealAgents(conf *tag) bool {
	return slices.ContainsFunc(conf.all("primitive", "template"), func(p *tag) bool {
		return p.get("type") != "" && p.get("class") != "stonith" && !standIn.MatchString(p.get("type"))
	})
}

// TestSuite gives the figures of docs/reference/other-products.md.
func TestSuite(t *testing.T) {
	files, _ := filepath.Glob(filepath.Join(*suite, "*.xml"))
	if len(files) == 0 {
		t.Fatal("name a directory of CIBs with -suite")
	}
	var mu sync.Mutex
	counts := map[string]int{}
	t.Run("cib", func(t *testing.T) {
		for _, file := range files {
			name := strings.TrimSuffix(filepath.Base(file), ".xml")
			if slices.Contains(crashReproducers, name) {
				continue
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				outcomes := judgeFile(t, file)
				mu.Lock()
				defer mu.Unlock()
				for _, outcome := range outcomes {
					counts[outcome]++
				}
			})
		}
	})
	for _, outcome := range foreign.Keys(counts) {
		t.Logf("%4d %s", counts[outcome], outcome)
	}
	if 100*counts["refused"] > counts["all"] ||
		100*counts["real agents, severe or refused"] > 30*counts["real agents"] {
		t.Error("more than 1 % are refused, or more than 30 % of those with real agents are severe or refused")
	}
}

// judgeFile returns what a file counts as.
func judgeFile(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c, err := importCIB(text)
	if err != nil {
		t.Fatal(err)
	}
	outcomes, real := []string{"all"}, hasRealAgents(c.conf)
	if real {
		outcomes = append(outcomes, "real agents")
	}
	switch {
	case len(c.result.Errors) > 0:
		t.Log("refused:", c.result.Errors[0])
		outcomes = append(outcomes, "refused")
	case c.result.Report.Worst() == foreign.Severe:
		t.Logf("severe, real agents %v: %s", real, severeEffects(c))
		outcomes = append(outcomes, "severe")
	case *countOnly || filepath.Base(file) == misjudged:
		return outcomes
	default:
		return append(outcomes, "compared", verdict(t, c))
	}
	if real {
		outcomes = append(outcomes, "real agents, severe or refused")
	}
	return outcomes
}

func severeEffects(c *comparison) string {
	effects := map[string]bool{}
	for _, f := range c.result.Report.Findings {
		if f.Severity == foreign.Severe {
			effects[f.Effect] = true
		}
	}
	return strings.Join(foreign.Keys(effects), " | ")
}
