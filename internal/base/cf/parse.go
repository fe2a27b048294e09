package cf

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// maxFiles bounds includes that reach one file under ever new names, through links.
const maxFiles = 256

// Parse reads files and what they include. An included file is one of files with that base name, or what read
// returns for its path. read may be nil.
func Parse(files []source.File, read func(path string) ([]byte, error)) (*Config, source.Errors) {
	r := &reader{cfg: &Config{}, given: files, read: read, done: map[string]bool{}}
	for _, f := range files {
		r.file(f)
	}
	r.errs.Sort()
	return r.cfg, r.errs
}

// A reader follows includes.
type reader struct {
	cfg   *Config
	errs  source.Errors
	given []source.File
	read  func(string) ([]byte, error)
	done  map[string]bool
	open  []string
	group *Group
}

func (r *reader) file(f source.File) {
	name := filepath.Clean(f.Name)
	if r.done[name] {
		return
	}
	r.done[name] = true
	text, ok := f.Text(&r.errs)
	if !ok {
		r.cfg.Lost = true
		return
	}
	r.open = append(r.open, name)
	p := &parser{reader: r, name: f.Name, tokens: scan(f.Name, source.Pasted(f.Name, text, &r.errs, nil), &r.errs)}
	for p.peek(0).class != end && !r.errs.Full() {
		p.statement()
	}
	r.open = r.open[:len(r.open)-1]
}

func (r *reader) include(at source.Pos, name string) {
	f := source.File{Name: filepath.Clean(name)}
	if !filepath.IsAbs(name) {
		f.Name = filepath.Join(filepath.Dir(at.File), name)
	}
	err := fs.ErrNotExist
	if i := slices.IndexFunc(r.given, func(g source.File) bool {
		return filepath.Base(g.Name) == filepath.Base(name)
	}); i >= 0 {
		f, err = r.given[i], nil
	} else if r.read != nil {
		f.Bytes, err = r.read(f.Name)
	}
	missing := errors.Is(err, fs.ErrNotExist)
	r.cfg.Includes = append(r.cfg.Includes, Include{At: at, Name: name, Missing: missing})
	switch from := slices.Index(r.open, filepath.Clean(f.Name)); {
	case missing:
	case err != nil:
		r.cfg.Lost = true
		r.errs.Add(at, "the included file cannot be read: "+err.Error(), "")
	case from >= 0:
		cycle := append(slices.Clone(r.open[from:]), r.open[from])
		r.errs.Add(at, "includes form a cycle: "+strings.Join(cycle, " includes "), "remove one of them")
	case len(r.done) >= maxFiles:
		r.errs.Add(at, fmt.Sprintf("more than %d files are included", maxFiles), "look for a cycle of includes")
	default:
		r.file(f)
	}
}

// A parser reads one file.
type parser struct {
	*reader
	name   string
	tokens []token
	next   int
}

func (p *parser) peek(ahead int) token { return p.tokens[min(p.next+ahead, len(p.tokens)-1)] }

func (p *parser) take() token {
	t := p.peek(0)
	p.next = min(p.next+1, len(p.tokens)-1)
	return t
}

func (p *parser) pos(t token) source.Pos {
	return source.Pos{File: p.name, Line: t.line, Column: t.column}
}

func (t token) is(s string) bool      { return t.class == sign && t.text == s }
func (t token) keyword(s string) bool { return t.class == word && strings.EqualFold(t.text, s) }
func (t token) value() bool           { return t.class == word || t.class == quoted }

func (p *parser) accept(s string) bool {
	if !p.peek(0).is(s) {
		return false
	}
	p.take()
	return true
}

// unexpected reports the next token, which stands where want should. If that is in a later line, the place is the
// end of what came before: there something is missing.
func (p *parser) unexpected(want, fix string) {
	t := p.peek(0)
	before := p.tokens[max(p.next-1, 0)]
	switch {
	case t.class == damaged:
	case t.class == end || t.line > before.line:
		p.errs.Add(p.pos(before), fmt.Sprintf("%s is missing after %s", want, before.shown()), fix)
	default:
		p.errs.Add(p.pos(t), fmt.Sprintf("%s stands where %s should be", t.shown(), want), fix)
	}
}

// shown is a token in a message. A quoted value may be a password.
func (t token) shown() string {
	if t.class == quoted {
		return "a quoted value"
	}
	return strconv.Quote(source.Clip(t.text))
}

// atStatement says whether something begins here that cannot stand inside parentheses.
func (p *parser) atStatement() bool {
	a, b := p.peek(0), p.peek(1)
	return a.class == end || a.class == word && b.line == a.line && (b.value() && p.peek(2).is("(") ||
		b.keyword("requires") || a.keyword("requires") && b.keyword("group") ||
		a.keyword("include") && b.class == quoted)
}

func (p *parser) statement() {
	first := p.peek(0)
	switch {
	case p.accept(";"):
	case first.keyword("include") && p.peek(1).value():
		p.take()
		p.include(p.pos(first), p.take().text)
	case first.keyword("requires") && p.peek(1).keyword("group"):
		p.need()
	case first.value() && p.peek(1).keyword("requires"):
		p.link()
	case first.class == word && p.peek(1).value() && (p.peek(2).is("(") || p.peek(1).line == first.line &&
		(p.peek(2).line > first.line || p.peek(2).class == end)):
		p.definition()
	default:
		if first.class != damaged {
			p.errs.Add(p.pos(first), first.shown()+" begins no definition and no dependency",
				"write KIND NAME ( ATTRIBUTES ) or PARENT requires CHILD; if it is an attribute, look for a ) too many")
		}
		p.cfg.Lost = true
		for p.take(); !p.atStatement(); {
			p.take()
		}
	}
}

var keywords = []string{"cluster", "system", "site", "heartbeat", "remotecluster"}

func (p *parser) definition() {
	first := p.take()
	o := Object{At: p.pos(first), Kind: first.text, Name: p.take().text}
	// Types have capitals, and one may be called Group or Site. So only keywords in one case count.
	if lower := strings.ToLower(o.Kind); o.Kind == strings.ToUpper(o.Kind) &&
		(lower == "type" || lower == "group" || slices.Contains(keywords, lower)) {
		o.Kind = lower
	}
	if o.Kind == "type" {
		t := &Type{At: o.At, Name: o.Name}
		t.Broken = !p.body(&o, func() bool { return p.decl(t) })
		p.cfg.Types = append(p.cfg.Types, t)
		return
	}
	o.Broken = !p.body(&o, func() bool { return p.attr(&o) })
	switch {
	case o.Kind == "group":
		p.group = &Group{Object: o}
		p.cfg.Groups = append(p.cfg.Groups, p.group)
	case slices.Contains(keywords, o.Kind):
		p.cfg.Objects = append(p.cfg.Objects, &o)
	case p.group != nil:
		p.group.Resources = append(p.group.Resources, &o)
	case !p.cfg.Lost:
		fix := "put it after the definition of its group"
		if s := protoyaml.Suggest(o.Kind, append([]string{"group", "type"}, keywords...)); s != "" {
			fix = "did you mean " + s + "?"
		}
		p.errs.Add(o.At, fmt.Sprintf("%s %s stands before any group", o.Kind, o.Name), fix)
		p.cfg.Lost = true
	}
}

// body reads what stands in parentheses, which may be missing. After an error it goes on in the next line.
func (p *parser) body(o *Object, entry func() bool) (good bool) {
	good = true
	if !p.accept("(") {
		if !p.peek(1).is("=") {
			return true
		}
		p.unexpected("(", "open the attributes of "+o.Name)
		good = false
	}
	for !p.accept(")") && !p.errs.Full() {
		if p.accept(";") || p.accept(",") {
			continue
		}
		if p.atStatement() {
			if good {
				p.errs.Add(o.At, fmt.Sprintf("%s %s has no closing parenthesis", o.Kind, o.Name),
					fmt.Sprintf("write ) before line %d", p.peek(0).line))
			}
			return false
		}
		from := p.next
		if entry() {
			continue
		}
		good = false
		if p.next == from {
			p.take()
		}
		// The rest of a list that spans lines belongs to the same error.
		for line := p.tokens[p.next-1].line; !p.peek(0).is(")") && p.peek(0).class != end; p.take() {
			if p.peek(0).line > line && (p.atStatement() || p.atEntry()) {
				break
			}
		}
	}
	return good
}

// atEntry says whether an attribute or a declaration seems to begin here.
func (p *parser) atEntry() bool {
	t, before := p.peek(0), p.tokens[max(p.next-1, 0)]
	return t.class == word && !before.is(",") && !before.is("{") &&
		(p.peek(1).is("=") || p.peek(1).is("@") || p.peek(1).class == word)
}

func (p *parser) attr(o *Object) bool {
	if t := p.peek(0); t.class != word {
		if t.class != damaged {
			p.errs.Add(p.pos(t), t.shown()+" stands where an attribute should be", "write NAME = VALUE")
		}
		return false
	}
	first := p.take()
	a := Attr{At: p.pos(first), Name: first.text}
	if p.accept("@") {
		if !p.peek(0).value() {
			p.unexpected("the name of a system", "write "+a.Name+" @SYSTEM = VALUE")
			return false
		}
		a.System = p.take().text
	}
	if !p.accept("=") {
		p.unexpected("=", "write NAME = VALUE, and put a value with blanks into quotes")
		return false
	}
	var ok bool
	if a.Value, ok = p.value(true); ok {
		o.Attrs = append(o.Attrs, a)
	}
	return ok
}

// value reads a scalar or a list. The defaults of types may leave out their commas.
func (p *parser) value(needCommas bool) (v Value, ok bool) {
	if v.Braces = p.accept("{"); !v.Braces {
		// A word before = is the next attribute.
		if !p.peek(0).value() || p.peek(1).is("=") || p.peek(1).is("@") && p.peek(0).line > p.tokens[p.next-1].line {
			p.unexpected("a value", `write "" for an empty one`)
			return v, false
		}
		return Scalar(p.take().text), true
	}
	for !p.accept("}") {
		if !p.peek(0).value() {
			p.unexpected("a value or }", "")
			return v, false
		}
		item := Item{Word: p.take().text}
		if item.Pair = p.accept("="); item.Pair {
			if !p.peek(0).value() {
				p.unexpected("a value", "write KEY = VALUE")
				return v, false
			}
			item.To = p.take().text
		}
		v.Items = append(v.Items, item)
		if !p.accept(",") && !p.accept(";") && !p.peek(0).is("}") && needCommas {
			p.unexpected("a comma or }", "")
			return v, false
		}
	}
	return v, true
}

func (p *parser) decl(t *Type) bool {
	d := Decl{Attr: Attr{At: p.pos(p.peek(0))}}
	for p.peek(0).keyword("static") || p.peek(0).keyword("temp") {
		static := p.take().keyword("static")
		d.Static, d.Temp = d.Static || static, d.Temp || !static
	}
	switch kind := p.take(); strings.ToLower(kind.text) {
	case "str", "i18nstr":
		d.Kind = "str"
	case "int", "boolean":
		d.Kind = strings.ToLower(kind.text)
	case "keylist":
		d.Kind, d.Dimension = "keylist", '['
	case "namerule": // old versions name resources by an expression
		for p.peek(0).line == kind.line && p.peek(0).class != end && !p.peek(0).is(")") {
			p.take()
		}
		return true
	default:
		p.errs.Add(p.pos(kind), kind.shown()+" is no kind of attribute", "there are str, int, boolean and keylist")
		return false
	}
	if p.peek(0).class != word {
		p.unexpected("the name of an attribute", "")
		return false
	}
	d.Name = p.take().text
	for _, pair := range []string{"[]", "{}"} {
		if p.accept(pair[:1]) {
			if d.Dimension = pair[0]; !p.accept(pair[1:]) {
				p.unexpected(pair[1:], "")
				return false
			}
		}
	}
	if p.accept("=") {
		var ok bool
		if d.Value, ok = p.value(false); !ok {
			return false
		}
	}
	t.Decls = append(t.Decls, d)
	return true
}

// rest of a line's words, without its commas.
func (p *parser) rest() (words []string) {
	for line := p.peek(0).line; p.peek(0).line == line && p.peek(0).class != end && !p.accept(";"); {
		if t := p.take(); t.is(",") {
			line = p.peek(0).line
		} else {
			words = append(words, t.text)
		}
	}
	return words
}

func (p *parser) link() {
	first := p.take()
	l := Link{At: p.pos(first), Parent: first.text}
	w := p.rest()[1:]
	if len(w) > 3 && strings.EqualFold(w[0], "atleast") && strings.EqualFold(w[2], "from") {
		if l.AtLeast, _ = strconv.Atoi(w[1]); l.AtLeast > 0 {
			w = w[3:]
		}
	}
	l.Children = w
	switch {
	case l.AtLeast <= 0 && len(w) != 1:
		p.errs.Add(l.At, "this dependency does not name one child",
			"write PARENT requires CHILD, or PARENT requires atleast 2 from A, B, C")
	case p.inGroup(l.At):
		p.group.Links = append(p.group.Links, l)
	}
}

func (p *parser) need() {
	n := Need{At: p.pos(p.peek(0))}
	w := append(p.rest(), "", "", "", "", "", "")
	n.Child, n.Category, n.Location = w[2], strings.ToLower(w[3]), strings.ToLower(w[4])
	n.Rigidity = strings.ToLower(w[5])
	if !slices.Contains([]string{"online", "offline"}, n.Category) || w[6] != "" ||
		!slices.Contains([]string{"local", "global", "remote", "site"}, n.Location) ||
		!slices.Contains([]string{"", "soft", "firm", "hard"}, n.Rigidity) {
		p.errs.Add(n.At, "this is no dependency between groups",
			"write requires group CHILD online|offline local|global|remote|site [soft|firm|hard]")
	} else if p.inGroup(n.At) {
		p.group.Needs = append(p.group.Needs, n)
	}
}

func (p *parser) inGroup(at source.Pos) bool {
	if p.group == nil && !p.cfg.Lost {
		p.errs.Add(at, "this dependency stands before any group", "put it after the resources of its group")
	}
	return p.group != nil
}
