package corpus

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of TestRandomConfigurations")
	seeds     = flag.Uint64("seeds", 20, "how many seeds it tries")
)

// P4, for configurations that nobody has thought of.
func TestRandomConfigurations(t *testing.T) {
	counts := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c, err := importCIB(randomCIB(seed))
			if err != nil || len(c.result.Errors) > 0 {
				t.Fatal(err, c.result.Errors)
			}
			if c.result.Report.Worst() == foreign.Severe {
				counts["severe"]++
				return
			}
			if counts[verdict(t, c)]++; t.Failed() {
				t.Logf("%s\n%s", c.text, c.result.YAML())
			}
		})
	}
	// No hollow pass: findings must not excuse everything.
	if t.Log(counts); *seeds >= 20 && 2*counts[same] < int(*seeds) {
		t.Errorf("only %d of %d place as Pacemaker does", counts[same], *seeds)
	}
}

const same = "no difference"

// verdict compares, and fails the test for a difference that no warning announces.
func verdict(t *testing.T, c *comparison) string {
	if err := c.compare(t.Context()); err != nil {
		t.Error(err)
		return "no answer"
	}
	if len(c.differences) == 0 {
		return same
	}
	announcement := c.announcements()
	var silent []string
	for _, d := range c.differences {
		if announcement(d) == "" {
			silent = append(silent, d.text)
		}
	}
	if len(silent) == 0 {
		t.Logf("announced by %q: %s", announcement(c.differences[0]), c.differences[0].text)
		return "announced difference"
	}
	t.Errorf("silent: %s", strings.Join(silent[:min(len(silent), few)], "; "))
	return "silent difference"
}

// A generator makes a CIB of primitives, groups and clones with constraints of all kinds.
type generator struct {
	*rand.Rand
	conf  *tag
	nodes []string
	// names that constraints may use: each has those of one outermost resource.
	names      [][]string
	promotable map[string]bool
	ids        int
}

func randomCIB(seed uint64) []byte {
	cib := new(tag).add("cib")
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), conf: cib.section("configuration"),
		promotable: map[string]bool{}}
	for i := range 3 + g.IntN(2) {
		g.nodes = append(g.nodes, fmt.Sprint("n", i+1))
		g.conf.section("nodes").add("node", "id", fmt.Sprint(i+1), "uname", g.nodes[i])
	}
	if seed%4 == 0 {
		g.rivals()
		return cib.text()
	}
	for range 2 + g.IntN(3) {
		g.resource()
	}
	for range g.IntN(4) {
		g.location()
	}
	for range 1 + g.IntN(4) {
		g.relation()
	}
	return cib.text()
}

func (g *generator) id(prefix string) string {
	g.ids++
	return fmt.Sprint(prefix, g.ids)
}

func (g *generator) pick(words ...string) string { return words[g.IntN(len(words))] }

// rarely returns the word once in n times, and else none.
func (g *generator) rarely(n int, word string) string {
	if g.IntN(n) == 0 {
		return word
	}
	return ""
}

func (g *generator) meta(r *tag, name, value string) {
	if value != "" {
		r.add("meta_attributes", "id", g.id("m")).add("nvpair", "id", g.id("m"), "name", name, "value", value)
	}
}

func (g *generator) primitive(in *tag, agent string) string {
	p := in.add("primitive", "id", g.id("r"), "class", "ocf", "provider", "heartbeat", "type", agent)
	g.meta(p, "target-role", g.rarely(12, "Stopped"))
	g.meta(p, "critical", g.rarely(12, "false"))
	return p.get("id")
}

func (g *generator) resource() {
	in := g.conf.section("resources")
	switch g.IntN(7) {
	case 0, 1:
		group := in.add("group", "id", g.id("group"))
		names := []string{group.get("id"), group.get("id")}
		for range 2 + g.IntN(2) {
			names = append(names, g.primitive(group, "Dummy"))
		}
		g.names = append(g.names, names)
	case 2:
		clone := in.add("clone", "id", g.id("clone"))
		g.meta(clone, "interleave", g.rarely(2, "true"))
		g.primitive(clone, "Dummy")
		g.names = append(g.names, []string{clone.get("id")})
	case 3:
		clone := in.add("clone", "id", g.id("promotable"))
		g.meta(clone, "promotable", "true")
		g.meta(clone, "promoted-max", g.rarely(8, "0"))
		g.primitive(clone, "Stateful")
		g.names, g.promotable[clone.get("id")] = append(g.names, []string{clone.get("id")}), true
	default:
		g.names = append(g.names, []string{g.primitive(in, "Dummy")})
	}
}

// word is a role or action for the promoted role, which most constraints of such a clone are about.
func (g *generator) word(name, promoted, otherwise string) string {
	if g.promotable[name] && g.IntN(4) > 0 {
		return promoted
	}
	return otherwise
}

func (g *generator) location() {
	name := g.pick(g.names[g.IntN(len(g.names))]...)
	g.conf.section("constraints").add("rsc_location", "id", g.id("l"), "rsc", name, "node", g.pick(g.nodes...),
		"score", g.pick("-INFINITY", "-INFINITY", "100", "-50", "INFINITY"), "role", g.word(name, "Promoted", ""))
}

// relation lets a resource depend on an earlier one. Now and then an order goes against the colocations.
func (g *generator) relation() {
	i := 1 + g.IntN(len(g.names)-1)
	later, earlier, in := g.pick(g.names[i]...), g.pick(g.names[g.IntN(i)]...), g.conf.section("constraints")
	kind := g.IntN(4)
	if kind != 0 {
		in.add("rsc_colocation", "id", g.id("c"), "rsc", later, "with-rsc", earlier,
			"rsc-role", g.word(later, "Promoted", ""), "with-rsc-role", g.word(earlier, "Promoted", ""),
			"score", g.pick("INFINITY", "INFINITY", "INFINITY", "-INFINITY"), "influence", g.rarely(6, "false"))
	}
	if g.IntN(8) == 0 {
		later, earlier = earlier, later
	}
	if kind <= 1 {
		in.add("rsc_order", "id", g.id("o"), "first", earlier, "then", later, "kind", g.rarely(4, "Optional"),
			"first-action", g.word(earlier, "promote", "start"), "then-action", g.word(later, "promote", "start"))
	}
}

// rivals makes a resource that avoids others, and has few nodes. Whether it outlives the loss of a node depends on
// where the others go.
func (g *generator) rivals() {
	resources, in := g.conf.section("resources"), g.conf.section("constraints")
	locate := func(name, node, score string) {
		in.add("rsc_location", "id", g.id("l"), "rsc", name, "node", node, "score", score)
	}
	dependent, order := g.primitive(resources, "Dummy"), g.Perm(len(g.nodes))
	locate(dependent, g.nodes[order[0]], g.pick("100", "INFINITY"))
	for _, i := range order[2:] {
		locate(dependent, g.nodes[i], "-INFINITY")
	}
	for range 1 + g.IntN(len(g.nodes)-2) {
		primary := g.primitive(resources, "Dummy")
		in.add("rsc_colocation", "id", g.id("c"), "rsc", dependent, "with-rsc", primary, "score", "-INFINITY")
		locate(primary, g.nodes[order[1]], "100")
	}
}
