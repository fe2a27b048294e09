package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

// harmlessSearches are the functions whose search does not depend on how we word a sentence.
var harmlessSearches = map[string]string{
	"api/inband.named":                           "the code before the colon is part of the API",
	"internal/base/apiview.olderHold":            "the form of older releases never changes",
	"internal/base/audit.Parts":                  "the form of older releases never changes",
	"internal/base/protoyaml.syntax":             "words of the YAML library",
	"internal/cli/kit.hungUp":                    "words of net/http",
	"internal/group/host.HungUp":                 "words of net/http",
	"internal/cluster/fence.Status":              "words of a fence agent",
	"internal/guest/virt.Execute":                "words of libvirt",
	"internal/node/attach.readKind":              "the name of a driver",
	"internal/cli/clustercmd.failedRows":         "it avoids saying a thing twice",
	"internal/cli/groupcmd.about":                "it avoids saying a thing twice",
	"internal/cli/groupcmd.noted":                "it avoids saying a thing twice",
	"internal/node/health.trouble":               "it avoids saying a thing twice",
	"internal/group/planner/migration.whyStayed": "it avoids saying a thing twice",
	"internal/group/agent.withLog":               "it avoids saying a thing twice",
}

// untypedTexts are the files that search our own sentences, each with the field that a format lacks. Add none.
var untypedTexts = map[string]string{
	"internal/cluster/state/oldertexts.go":  "it translates for older releases",
	"internal/volume/manager/plexreason.go": "it only reads words that releases store on disks",
}

// literalStates are the trees that may compare a state with a literal.
var literalStates = map[string]string{
	"internal/foreign":              "the states are another product's",
	"internal/cli/compat/pacemaker": "the states are another product's",
	"internal/guest/virt":           "the roles are libvirt's",
}

var (
	// proseNames are those of fields, methods and variables that hold text for people.
	proseNames = regexp.MustCompile(`^(Get)?(Error|Message|Reason|Problem|Warning|Unready|Stayed|Summary)$|` +
		`^(Get)?(Rejected|Brief)$|^(why|reason|problem|condition|said)$`)
	stateNames = regexp.MustCompile(`^(Get)?(State|Role)$`)
	searches   = regexp.MustCompile(`^(Contains|(Has|Cut|Trim)(Prefix|Suffix)|Cut|(Last)?Index|EqualFold|Split\w*)$`)
	matches    = regexp.MustCompile(`^(Match|Find(All)?)String`)
)

// isProduct leaves out tests, labs and simulators, which judge what people are told.
func isProduct(s *source) bool {
	return !s.test && !s.generated && !within(s.dir(), "internal/dev") && !within(s.dir(), "internal/lab")
}

// TestSentences checks A9.
func TestSentences(t *testing.T) {
	for _, s := range sources(t) {
		if !isProduct(s) || untypedTexts[s.path] != "" {
			continue
		}
		for _, decl := range s.file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && harmlessSearches[s.dir()+"."+f.Name.Name] != "" {
				continue
			}
			for _, at := range searchedProse(decl) {
				t.Errorf("A9: %s reads a sentence: use a type, a field or a tag of internal/base/errtag", s.at(at))
			}
		}
	}
}

// TestStates checks A10.
func TestStates(t *testing.T) {
	for _, s := range sources(t) {
		judged := isProduct(s)
		for tree := range literalStates {
			judged = judged && !within(s.dir(), tree)
		}
		if !judged {
			continue
		}
		isState := func(e ast.Expr) bool { return stateNames.MatchString(lastName(e)) }
		for _, at := range comparedWithWords(s.file, isState) {
			t.Errorf("A10: %s compares a state with a literal: see internal/base/states", s.at(at))
		}
	}
}

// lastName returns the x of x, a.x and a.x().
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		return lastName(e.Fun)
	}
	return ""
}

// isWords reports whether an expression is a string literal with letters.
func isWords(e ast.Expr) bool {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return false
	}
	text, _ := strconv.Unquote(literal.Value)
	return strings.ContainsFunc(text, unicode.IsLetter)
}

// comparedWithWords finds the literals with which such expressions are compared.
func comparedWithWords(root ast.Node, such func(ast.Expr) bool) (found []token.Pos) {
	compare := func(a, b ast.Expr) {
		if such(a) && isWords(b) {
			found = append(found, b.Pos())
		}
	}
	for n := range ast.Preorder(root) {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op == token.EQL || n.Op == token.NEQ {
				compare(n.X, n.Y)
				compare(n.Y, n.X)
			}
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				for _, value := range clause.(*ast.CaseClause).List {
					compare(n.Tag, value)
				}
			}
		}
	}
	return found
}

// prose has the variables of one declaration that have got text for people.
type prose map[string]bool

func (p prose) has(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		if p[e.Name] {
			return true
		}
	case *ast.CallExpr:
		if lastName(e) == "Sprint" && len(e.Args) == 1 && lastName(e.Args[0]) == "err" {
			return true
		}
		if ofStrings(e) {
			return p.has(e.Args[0])
		}
	}
	return proseNames.MatchString(lastName(e))
}

func ofStrings(call *ast.CallExpr) bool {
	f, ok := call.Fun.(*ast.SelectorExpr)
	return ok && lastName(f.X) == "strings" && len(call.Args) > 0
}

// searchedBy reports whether a call looks for words. Cutting a text at line ends or punctuation only lays it out.
func (p prose) searchedBy(call *ast.CallExpr) bool {
	if matches.MatchString(lastName(call)) {
		return slices.ContainsFunc(call.Args, p.has)
	}
	if !ofStrings(call) || !searches.MatchString(lastName(call)) {
		return false
	}
	text, sought := call.Args[0], call.Args[1]
	_, isLiteral := sought.(*ast.BasicLit)
	return lastName(sought) == "Error" || p.has(text) && (!isLiteral || isWords(sought))
}

// searchedProse finds where a declaration searches text for people. It goes by names, and follows no calls.
func searchedProse(decl ast.Node) (found []token.Pos) {
	p := prose{}
	for n := range ast.Preorder(decl) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if variable, ok := n.Lhs[i].(*ast.Ident); ok && p.has(value) {
					p[variable.Name] = true
				}
			}
		case *ast.CallExpr:
			if p.searchedBy(n) {
				found = append(found, n.Pos())
			}
		}
	}
	return append(found, comparedWithWords(decl, p.has)...)
}

// TestSearchedProse: the finders find.
func TestSearchedProse(t *testing.T) {
	for body, want := range map[string]int{
		`strings.Contains(err.Error(), "gone")`:                     1,
		`strings.Contains(text, ErrGone.Error())`:                   1,
		`strings.HasPrefix(e.GetMessage(), prefix)`:                 1,
		`s := strings.ToLower(err.Error()); strings.Cut(s, " by ")`: 1,
		`strings.Index(fmt.Sprint(err), "gone")`:                    1,
		`pattern.MatchString(p.Reason)`:                             1,
		`_ = "gone" != err.Error()`:                                 1,
		`switch err.Error() { case "gone", "full": }`:               2,
		`strings.Split(err.Error(), "\n")`:                          0,
		`strings.HasPrefix(path, "/dev")`:                           0,
		`_ = p.Reason == ""`:                                        0,
	} {
		f, err := parser.ParseExpr("func() { " + body + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := len(searchedProse(f)); got != want {
			t.Errorf("%s: found %d, want %d", body, got, want)
		}
	}
}
