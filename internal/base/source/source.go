// Package source turns the bytes of another product's file into text, and names places in it.
//
// It decides the encoding and the line ends, so that no parser has to. Its caller reads the file.
//
//	T1  a text is valid UTF-8 with "\n" as its only line end, and has the lines that an editor shows
//	T2  a file beyond MaxBytes is refused, never cut
package source

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// MaxBytes of one file. A CIB of thousands of resources with its status stays below it.
const MaxBytes = 32 << 20

// A File is what was read under a name.
type File struct {
	Name  string
	Bytes []byte
}

// A Pos is a place in a file. Lines and columns count from 1; 0 stands for the whole file.
type Pos struct {
	File         string
	Line, Column int
}

func (p Pos) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column)
}

// Compare orders places by file, line and column.
func (p Pos) Compare(q Pos) int {
	return cmp.Or(cmp.Compare(p.File, q.File), cmp.Compare(p.Line, q.Line), cmp.Compare(p.Column, q.Column))
}

// Errors are what is wrong with files.
type Errors []protoyaml.Fault

// Add notes a problem and its fix, which may be empty. Beyond protoyaml.MaxFaults it says once that there are more.
func (e *Errors) Add(at Pos, problem, fix string) {
	f := protoyaml.Fault{File: at.File, Line: at.Line, Column: at.Column, Problem: printable.Line(problem),
		Fix: printable.Line(fix)}
	switch {
	case len(*e) == protoyaml.MaxFaults:
		f.Problem, f.Fix = "there are more errors", "correct those above, and try again"
	case len(*e) > protoyaml.MaxFaults || slices.Contains(*e, f):
		return
	}
	*e = append(*e, f)
}

// Full says that no further error would be kept.
func (e Errors) Full() bool { return len(e) > protoyaml.MaxFaults }

// Sort puts the errors in the order of the text.
func (e Errors) Sort() {
	slices.SortStableFunc(e[:min(len(e), protoyaml.MaxFaults)], func(a, b protoyaml.Fault) int {
		return Pos{a.File, a.Line, a.Column}.Compare(Pos{b.File, b.Line, b.Column})
	})
}

// Text decodes a file: UTF-8 or UTF-16 with or without a byte order mark, else Latin-1. It reports what is no text.
func (f File) Text(errs *Errors) (string, bool) {
	b := f.Bytes
	if len(b) > MaxBytes {
		errs.Add(Pos{File: f.Name}, fmt.Sprintf("is larger than %d MiB", MaxBytes>>20), "name the configuration file")
		return "", false
	}
	var text string
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}), len(b) > 3 && b[0] != 0 && b[1] == 0 && b[3] == 0:
		text = wide(b, binary.LittleEndian)
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}), len(b) > 3 && b[0] == 0 && b[1] != 0 && b[2] == 0:
		text = wide(b, binary.BigEndian)
	case utf8.Valid(b):
		text = string(b)
	default:
		runes := make([]rune, len(b))
		for i, c := range b {
			runes[i] = rune(c)
		}
		text = string(runes)
	}
	if strings.ContainsRune(text, 0) {
		errs.Add(Pos{File: f.Name}, "is not a text file", "name the configuration as text, not packed or compiled")
		return "", false
	}
	return plain.Replace(strings.TrimSuffix(text, "\x1a")), true
}

// plain undoes what editors, mail and web pages add. Files that were joined have byte order marks in the middle.
var plain = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "", "\u200b", "", "\u00a0", " ")

func wide(b []byte, order binary.ByteOrder) string {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	return string(utf16.Decode(units))
}

// Clip shortens a text for a message.
func Clip(s string) string {
	const most = 70
	if utf8.RuneCountInString(s) <= most {
		return s
	}
	return string([]rune(s)[:most-1]) + "…"
}

var typesetOption = regexp.MustCompile(`(^|[\s"'])[–—−‑]+[A-Za-z]`)

// TypesetOption reports a value in which an option begins with a word processor's dash.
func TypesetOption(errs *Errors, at Pos, value string) bool {
	found := typesetOption.MatchString(value)
	if found {
		errs.Add(at, "this value has the dash of a word processor", "write - in its place")
	}
	return found
}

// Typographic reports a value that begins with a word processor's quote. It would else count as part of the value.
func Typographic(errs *Errors, at Pos, value string) bool {
	if r, _ := utf8.DecodeRuneInString(value); !strings.ContainsRune("“”„‘’", r) {
		return false
	}
	errs.Add(at, "this value has the quotes of a word processor", `write " in their place`)
	return true
}
