// Package serviceguard translates the files of Serviceguard: the cluster's ASCII file, and packages, modular or legacy.
//
// [Import] tells the files apart by what they hold. Packages become documents of kind Package. [WritePackage] writes
// one as a modular file. The caller owes Import the control scripts of legacy packages, among the files or by
// Options.Read.
//
//	S1  keywords count in any letter case; values keep theirs
//	S2  a control script is read, never run
//	S3  importing what WritePackage wrote gives the package that it was written from
package serviceguard

import (
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A line is a keyword with its value.
type line struct {
	at source.Pos
	// key is in lower case, written as it stands in the file.
	key, written, value string
}

func (l line) String() string { return foreign.Setting(l.written, " ", l.value) }

type importer struct {
	*foreign.Draft
	files []source.File
	// weights that packages have unless they say otherwise, in thousandths.
	weights map[string]int64
	// hasCluster says that the cluster's file is there, so that all nodes are known.
	hasCluster bool
	// networks whose prefix length has been guessed: all packages get the same guess.
	networks []netip.Prefix
	// controls are the files that packages have named as their control scripts.
	controls map[string]bool
}

var (
	definition    = regexp.MustCompile(`(?im)^[ \t]*(package_name|cluster_name)[ \t]+[^=\s]`)
	controlScript = regexp.MustCompile(`(?m)^[ \t]*((VG|LV|FS|IP|SERVICE_NAME|VXVM_DG)\[\d+\]=|` +
		`(function[ \t]+)?customer_defined_run_cmds)`)
)

// Recognizes says whether a file is one of the product's, for callers that look through a directory.
func Recognizes(f source.File) bool {
	text, _ := f.Text(new(source.Errors))
	return definition.MatchString(text) || controlScript.MatchString(text)
}

// Import translates the cluster's file, packages, or both. Without the cluster's file the result has packages only.
func Import(files []source.File, o foreign.Options) *foreign.Result {
	im := &importer{Draft: foreign.NewDraft(files, o), files: files, weights: map[string]int64{},
		controls: map[string]bool{}}
	var pkgs [][]line
	var scripts []string
	for _, f := range files {
		text, ok := f.Text(&im.Errors)
		switch {
		case !ok:
			im.Lost = true
		case controlScript.MatchString(text): // its package names it
			scripts = append(scripts, f.Name)
		case !definition.MatchString(text):
			im.Errors.Add(source.Pos{File: f.Name}, "has neither package_name nor CLUSTER_NAME",
				"name the files that cmgetconf writes, not the binary cmclconfig")
		default:
			for _, part := range parts(scan(f.Name, text, &im.Errors)) {
				if slices.ContainsFunc(part, func(l line) bool { return l.key == "cluster_name" }) {
					im.cluster(part)
				} else {
					pkgs = append(pkgs, part)
				}
			}
		}
	}
	if !im.hasCluster && len(pkgs) == 0 && len(im.Errors) == 0 && len(files) > 0 {
		im.Lost = true
		im.Errors.Add(source.Pos{File: files[0].Name}, "is a control script without its package",
			"also name the package's file, which has PACKAGE_NAME and RUN_SCRIPT")
	}
	if !im.hasCluster && o.Base == nil {
		im.nodesOf(pkgs)
	}
	names := map[string]source.Pos{}
	for _, lines := range pkgs {
		im.pkg(lines, names)
	}
	for _, name := range scripts {
		if !im.controls[filepath.Clean(name)] {
			im.Report.Add(source.Pos{File: name}, "", "", strayScript)
		}
	}
	r := im.Finish()
	if !im.hasCluster && o.Base != nil && r.Config != nil {
		r.Config.Cluster = nil
	}
	return r
}

// scan reads the lines of a file. A # outside of quotes begins a comment.
func scan(file, text string, errs *source.Errors) (lines []line) {
	number := 0
	for raw := range strings.Lines(source.Pasted(file, text, errs, nil)) {
		number++
		rest := strings.TrimSpace(raw)
		if rest == "" || rest[0] == '#' {
			continue
		}
		l := line{at: source.Pos{File: file, Line: number, Column: 1 + strings.Index(raw, rest)}}
		l.written = strings.Fields(rest)[0]
		l.key, rest = strings.ToLower(l.written), strings.TrimSpace(rest[len(l.written):])
		if strings.HasPrefix(rest, `"`) {
			m := quotedValue.FindStringSubmatch(rest)
			if m == nil {
				errs.Add(l.at, "the value of "+l.written+" does not end with its quote", `close it with "`)
				continue
			}
			l.value = strings.ReplaceAll(m[1], `\"`, `"`)
			if l.key != "package_description" && source.TypesetOption(errs, l.at, l.value) {
				continue
			}
		} else if source.Typographic(errs, l.at, rest) {
			continue
		} else {
			l.value = strings.TrimSpace(comment.ReplaceAllString(rest, ""))
		}
		lines = append(lines, l)
	}
	return lines
}

var (
	quotedValue = regexp.MustCompile(`^"(.*?)"\s*(#.*)?$`)
	comment     = regexp.MustCompile(`(^|\s)#.*`)
)

// parts splits files that were joined: each name of a package or cluster but the first begins another.
func parts(lines []line) (out [][]line) {
	from, named := 0, false
	for i, l := range lines {
		if l.key == "package_name" || l.key == "cluster_name" {
			if named {
				out, from = append(out, lines[from:i]), i
			}
			named = true
		}
	}
	if named {
		out = append(out, lines[from:])
	}
	return out
}

// unknown handles a keyword that has no field. Versions differ, so only a near miss is taken for a typing error.
func (im *importer) unknown(object string, l line, known []string, topics map[string]foreign.Topic) {
	if t, ok := topics[l.key]; ok {
		if t.Severity > 0 && !isOff(l.value) {
			im.Report.Add(l.at, object, l.String(), t)
		}
		return
	}
	key, _, assignment := strings.Cut(l.key, "=")
	s := protoyaml.Suggest(key, append(foreign.Keys(topics), known...))
	switch {
	case assignment || !keyword.MatchString(key):
		im.Errors.Add(l.at, fmt.Sprintf("%q is no keyword", source.Clip(key)), "write KEYWORD VALUE, without =")
	case s != "" && max(len(s), len(key))-min(len(s), len(key)) < 3:
		im.Errors.Add(l.at, "there is no keyword "+l.written, "did you mean "+s+"?")
	default:
		im.Report.Add(l.at, object, l.String(), unknownKeyword)
	}
}

var keyword = regexp.MustCompile(`^[a-z][a-z0-9_./-]*$`)

// word returns the value if it is one of words, in their letter case.
func (im *importer) word(l line, words ...string) string {
	if i := slices.Index(words, strings.ToLower(l.value)); i >= 0 {
		return words[i]
	}
	im.Errors.Add(l.at, fmt.Sprintf("%q is no value of %s", source.Clip(l.value), l.written),
		"write "+strings.Join(words, " or "))
	return ""
}

func (im *importer) yes(l line) bool { return im.word(l, "yes", "no") == "yes" }

func (im *importer) number(l line, most int64) int64 {
	n, err := strconv.ParseInt(l.value, 10, 64)
	if err != nil || n < 0 || n > most {
		fix := "write digits only, without a unit"
		if typeset := source.Typeset(l.value); typeset != "" {
			fix = typeset
		} else if err == nil {
			fix = fmt.Sprint("write 0 to ", most)
		}
		im.Errors.Add(l.at, fmt.Sprintf("%q is no value of %s", source.Clip(l.value), l.written), fix)
		return 0
	}
	return n
}

var decimal = regexp.MustCompile(`^\d{1,7}(\.\d{0,3})?$`)

// thousandths reads a weight or a capacity.
func (im *importer) thousandths(l line) int64 {
	if !decimal.MatchString(l.value) {
		im.Errors.Add(l.at, fmt.Sprintf("%s needs a number, not %q", l.written, source.Clip(l.value)),
			"write it with a point and up to three decimals")
		return 0
	}
	f, _ := strconv.ParseFloat(l.value, 64)
	return int64(math.Round(f * 1000))
}

// after says whether the line that a keyword belongs to has come.
func (im *importer) after(l line, there bool, first string) bool {
	if !there {
		im.Errors.Add(l.at, fmt.Sprintf("%s stands before any %s", l.written, first), "put it after the "+first+
			" that it belongs to")
	}
	return there
}

// last of a list, or nil.
func last[T any](list []*T) *T {
	if len(list) == 0 {
		return nil
	}
	return list[len(list)-1]
}
