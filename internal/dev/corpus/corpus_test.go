package corpus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/cockroachdb/datadriven"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/foreign/serviceguard"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

var importers = map[string]foreign.Importer{"vcs": vcs.Import, "serviceguard": serviceguard.Import,
	"pacemaker": pacemaker.Import}

func addresses(nodes ...string) map[string][]string {
	all := map[string][]string{}
	for i, n := range nodes {
		all[n] = []string{fmt.Sprintf("10.77.1.%d", i+1), fmt.Sprintf("10.77.2.%d", i+1)}
	}
	return all
}

// options of a machine that has the sample's files, as save has changed them, and no OCF agents.
func (s Sample) options(t testing.TB, save func([]byte) []byte) foreign.Options {
	machine := foreign.Machine(t.Context(), "testdata/root")
	return foreign.Options{Addresses: addresses(s.Nodes...), Scripts: "/opt/packages", List: machine.List,
		Read: func(name string) ([]byte, error) {
			if !filepath.IsAbs(name) {
				name = filepath.Join("testdata", s.Name, name)
			}
			text, err := machine.Read(name)
			return save(text), err
		}}
}

func asItIs(text []byte) []byte { return text }

func (s Sample) translate(t testing.TB, save func([]byte) []byte) *foreign.Result {
	t.Helper()
	o := s.options(t, save)
	var files []source.File
	for _, name := range s.Files {
		text, err := o.Read(name)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, source.File{Name: name, Bytes: text})
	}
	return mustApply(t, importers[s.Product](files, o))
}

// mustApply reads the documents again, as apply does on a cluster with those nodes (I1).
func mustApply(t testing.TB, r *foreign.Result) *foreign.Result {
	t.Helper()
	if len(r.Errors) > 0 {
		t.Fatalf("errors: %v", r.Errors)
	}
	docs := config.Parse(config.File{Name: "result", Text: r.YAML()})
	faults := docs.Faults()
	if len(r.Config.GetNodes()) > 0 {
		faults = docs.Check(nil, catalog.Types(), false, catalog.Check)
	}
	if len(faults) > 0 && len(r.YAML()) > 0 {
		t.Fatalf("apply refuses the result: %v\n%s", faults, r.YAML())
	}
	return r
}

func complete(r *foreign.Result) *v1.Configuration { return config.Complete(r.Config, catalog.Types()) }

// sameConfig compares what configurations mean: defaults count, and the order of groups and resources does not.
func sameConfig(t *testing.T, what string, a, b *foreign.Result) {
	t.Helper()
	normal := func(r *foreign.Result) *v1.Configuration {
		cfg := config.WithDefaults(complete(r), catalog.Types())
		for _, g := range cfg.GetGroups() {
			slices.SortFunc(g.Resources, func(a, b *v1.Resource) int { return cmp.Compare(a.Name, b.Name) })
			slices.SortFunc(g.DependsOn, func(a, b *v1.GroupDependency) int { return cmp.Compare(a.Group, b.Group) })
			for _, r := range g.Resources {
				slices.Sort(r.Requires)
			}
		}
		return cfg
	}
	if changes := config.Diff(normal(a), normal(b)); len(changes) > 0 {
		t.Errorf("%s differs:\n%s", what, config.Render(changes))
	}
}

func TestSamples(t *testing.T) {
	products := map[string]int{}
	for _, s := range Samples {
		products[s.Product]++
		r, resources := s.translate(t, asItIs), 0
		for _, g := range complete(r).GetGroups() {
			if resources += len(g.GetResources()); g.GetFrozen() {
				t.Errorf("%s: group %s is frozen: %s", s.Name, g.GetName(), g.GetFrozenReason())
			}
		}
		if resources < 20 || resources > 200 || r.Report.Worst() == foreign.Severe {
			t.Errorf("%s has %d resources, and findings up to %v", s.Name, resources, r.Report.Worst())
		}
	}
	if len(products) != len(importers) || len(Samples) != 3*len(importers) {
		t.Errorf("samples by product: %v", products)
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	replace := func(old, new string) func([]byte) []byte {
		return func(text []byte) []byte { return bytes.ReplaceAll(text, []byte(old), []byte(new)) }
	}
	wide := func(order binary.AppendByteOrder, mark string) func([]byte) []byte {
		return func(text []byte) (out []byte) {
			for _, unit := range utf16.Encode([]rune(mark + string(text))) {
				out = order.AppendUint16(out, unit)
			}
			return out
		}
	}
	ways := map[string]func([]byte) []byte{
		"CRLF": replace("\n", "\r\n"), "CR": replace("\n", "\r"), "trailing blanks": replace("\n", " \t\n"),
		"blanks for tabs": replace("\t", "    "), "no-break spaces": replace("  ", "\u00a0 "),
		"byte order mark":  func(text []byte) []byte { return append([]byte("\ufeff"), text...) },
		"no last line end": bytes.TrimSpace, "UTF-16": wide(binary.LittleEndian, "\ufeff"),
		"UTF-16 without a mark": wide(binary.BigEndian, ""),
		"colours": func(text []byte) []byte {
			if bytes.HasPrefix(text, []byte("#!")) { // a script is not pasted
				return text
			}
			return append([]byte("\x1b[32m\x1b[0m"), text...)
		},
	}
	for _, s := range Samples {
		if len(s.Nodes) > 3 && s.Name != "pcmk-sites" { // the large ones have nothing new
			continue
		}
		want := s.translate(t, asItIs)
		for name, save := range ways {
			got := s.translate(t, save)
			if !bytes.Equal(got.YAML(), want.YAML()) || len(got.Report.Findings) != len(want.Report.Findings) {
				t.Errorf("%s with %s gives another result", s.Name, name)
			}
		}
	}
}

func sample(name string) Sample {
	return Samples[slices.IndexFunc(Samples, func(s Sample) bool { return s.Name == name })]
}

// P1. crmsh and pcs have printed these texts from the same CIB.
func TestFormsOfPacemakerAgree(t *testing.T) {
	for name, forms := range map[string][]string{"pcmk-web": {"crm.txt", "pcs.txt"}, "pcmk-queues": {"cib.xml"},
		"pcmk-sites": {"crm.txt"}} {
		s := sample(name)
		want := s.translate(t, asItIs)
		for _, form := range forms {
			s.Files = []string{form}
			sameConfig(t, name+"/"+form, want, s.translate(t, asItIs))
		}
	}
}

// V2. Of the other products' samples, at least every resource comes back.
func TestBackToVCS(t *testing.T) {
	for _, s := range Samples {
		first := s.translate(t, asItIs)
		main, report := vcs.Export(complete(first))
		second := mustApply(t, vcs.Import([]source.File{{Name: "main.cf", Bytes: cf.Write(main)}},
			foreign.Options{Addresses: addresses(s.Nodes...), List: s.options(t, asItIs).List}))
		if s.Product != "vcs" {
			for i, g := range complete(first).GetGroups() {
				if got := second.Config.Groups[i]; len(got.Resources) != len(g.Resources) {
					t.Errorf("%s: %s has %d resources, and had %d", s.Name, g.Name,
						len(got.Resources), len(g.Resources))
				}
			}
			continue
		}
		for _, f := range report.Findings {
			if f.What != "notifiers" {
				t.Errorf("%s: %+v", s.Name, f)
			}
		}
		first.Config.Cluster.Notifiers = nil
		sameConfig(t, s.Name, first, second)
	}
}

// S3.
func TestBackToServiceguard(t *testing.T) {
	for _, s := range Samples {
		if s.Product != "serviceguard" {
			continue
		}
		first := s.translate(t, asItIs)
		var files []source.File
		for _, g := range first.Config.Groups {
			files = append(files, source.File{Name: g.Name, Bytes: serviceguard.WritePackage(g.Package)})
		}
		second := mustApply(t, serviceguard.Import(files, foreign.Options{Base: complete(first)}))
		second.Config.Cluster, second.Config.Nodes = first.Config.Cluster, first.Config.Nodes
		sameConfig(t, s.Name, first, second)
	}
}

func TestAnErrorFarDownAndOneBefore(t *testing.T) {
	text, err := os.ReadFile("testdata/vcs-hosting/main.cf")
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Concat(make([]string, 200), strings.Split(string(text), "\n"))
	lines = slices.Insert(lines, 699, "\tFileOnOff late ( PathName \"/run/late\" )")
	lines = append(lines, "\tFileOnOf last ( )")
	r := vcs.Import([]source.File{{Name: "main.cf", Bytes: []byte(strings.Join(lines, "\n"))}}, foreign.Options{})
	if len(r.Errors) != 2 || r.Errors[0].Line != 700 || r.Errors[1].Line != len(lines) || r.Config != nil {
		t.Errorf("errors: %v", r.Errors)
	}
}

func TestFileTooLarge(t *testing.T) {
	for product, translate := range importers {
		r := translate([]source.File{{Name: "big", Bytes: make([]byte, source.MaxBytes+1)}}, foreign.Options{})
		if len(r.Errors) != 1 || !strings.Contains(r.Errors[0].Problem, "larger than 32 MiB") {
			t.Errorf("%s: %v", product, r.Errors)
		}
	}
}

// The cases of testdata/cases. The command is the product, and the input has files, each after a line "-- NAME".
// The importer is given the first; the others are there to be read, or with "all" are given too.
//
//	nodes=(a,b)  gives these nodes addresses
//	scripts      gives a directory for scripts, and prints them
//	export       prints the main.cf that the result becomes, instead of the result
func TestCases(t *testing.T) {
	datadriven.Walk(t, "testdata/cases", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			files := splitFiles(d.Input)
			var nodes []string
			d.MaybeScanArgs(t, "nodes", &nodes)
			o := foreign.Options{Addresses: addresses(nodes...), Read: func(name string) ([]byte, error) {
				if i := slices.IndexFunc(files, func(f source.File) bool { return f.Name == name }); i >= 0 {
					return files[i].Bytes, nil
				}
				return nil, fs.ErrNotExist
			}}
			d.MaybeScanArgs(t, "sites", &o.Sites)
			if d.HasArg("scripts") {
				o.Scripts = "/opt/packages"
			}
			given := files[:1]
			if d.HasArg("all") {
				given = files
			}
			return strings.ReplaceAll(describe(t, importers[d.Cmd](given, o), d.HasArg("export")), "\n\n", "\n")
		})
	})
}

func splitFiles(input string) (files []source.File) {
	for line := range strings.Lines(input + "\n") {
		if name, ok := strings.CutPrefix(line, "-- "); ok {
			files = append(files, source.File{Name: strings.TrimSpace(name)})
		} else {
			files[len(files)-1].Bytes = append(files[len(files)-1].Bytes, line...)
		}
	}
	return files
}

func describe(t *testing.T, r *foreign.Result, export bool) string {
	var b strings.Builder
	for _, e := range r.Errors {
		fmt.Fprintln(&b, e)
	}
	if len(r.Errors) > 0 {
		return b.String()
	}
	report, text := &mustApply(t, r).Report, r.YAML()
	if export {
		var main *cf.Config
		main, report = vcs.Export(complete(r))
		text = cf.Write(main)
	}
	for _, f := range report.Findings {
		fmt.Fprintf(&b, "%v line %d: %s: %s: %s\n", f.Severity, f.At.Line, f.Object, f.What, source.Clip(f.Effect))
		if strings.Contains(fmt.Sprint(f), "hunter2") || strings.Contains(fmt.Sprint(f), "%!") {
			t.Errorf("a password, or a verb without an argument: %+v", f)
		}
	}
	for document := range strings.SplitSeq(string(text), "---\n") {
		if !strings.HasPrefix(document, "kind: Node") || strings.Count(document, "\n") > 7 { // more than its links
			b.WriteString(document)
		}
	}
	for _, s := range r.Scripts {
		fmt.Fprintf(&b, "-- %s\n%s", s.Path, s.Text)
	}
	return b.String()
}
