package corpus

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
)

var caseInput = regexp.MustCompile(`(?ms)^-- .*?^----$`)

// seed adds every file of a product's cases.
func seed(f *testing.F, product string) {
	text, err := os.ReadFile(filepath.Join("testdata/cases", product))
	if err != nil {
		f.Fatal(err)
	}
	for _, input := range caseInput.FindAll(text, -1) {
		for _, file := range splitFiles(string(bytes.TrimSuffix(input, []byte("----")))) {
			f.Add(file.Bytes)
		}
	}
}

// fuzz holds an importer to I1: errors that say where, or a configuration that apply takes and export can write.
func fuzz(f *testing.F, product string, given func(text []byte) []byte) {
	seed(f, product)
	f.Fuzz(func(t *testing.T, text []byte) {
		r := importers[product]([]source.File{{Name: "file", Bytes: given(text)}},
			foreign.Options{Scripts: "/opt/packages", Read: func(string) ([]byte, error) { return text, nil }})
		for _, e := range r.Errors {
			if e.File == "" || r.Config != nil {
				t.Fatalf("an error without a place, or with a result: %v", e)
			}
		}
		if len(r.Errors) == 0 {
			vcs.Export(complete(mustApply(t, r)))
		}
	})
}

func FuzzVCS(f *testing.F)          { fuzz(f, "vcs", asItIs) }
func FuzzPacemaker(f *testing.F)    { fuzz(f, "pacemaker", asItIs) }
func FuzzServiceguard(f *testing.F) { fuzz(f, "serviceguard", asItIs) }

func FuzzControlScript(f *testing.F) {
	const legacy = "PACKAGE_NAME p\nRUN_SCRIPT /control\nSERVICE_NAME s\n"
	fuzz(f, "serviceguard", func([]byte) []byte { return []byte(legacy) })
}

// G2.
func FuzzWrittenMainCF(f *testing.F) {
	seed(f, "vcs")
	f.Fuzz(func(t *testing.T, text []byte) {
		first, errs := cf.Parse([]source.File{{Name: "main.cf", Bytes: text}}, nil)
		if len(errs) > 0 {
			return
		}
		written := cf.Write(first)
		second, errs := cf.Parse([]source.File{{Name: "main.cf", Bytes: written}}, nil)
		if len(errs) > 0 || !bytes.Equal(written, cf.Write(second)) {
			t.Fatalf("%v\nwritten:\n%s\nand again:\n%s", errs, written, cf.Write(second))
		}
	})
}
