package pacemaker

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// A word of the text of crmsh or pcs, without its quotes.
type word struct {
	at     source.Pos
	text   string
	quoted bool
}

func (w word) is(texts ...string) bool { return !w.quoted && slices.Contains(texts, w.text) }

// pair splits NAME=VALUE.
func (w word) pair() (name, value string, ok bool) {
	name, value, ok = strings.Cut(w.text, "=")
	return name, value, ok && name != ""
}

// split reads the words of one line. Both tools write a backslash only before a double quote.
func split(at source.Pos, line string, errs *source.Errors) (words []word, ok bool) {
	var w *word
	var text []rune
	var quote rune
	runes := []rune(line + " ")
	for i := 0; i < len(runes); i++ {
		r := runes[i]
		if w == nil && r != ' ' && r != '\t' {
			w = &word{at: source.Pos{File: at.File, Line: at.Line, Column: i + 1}}
		}
		atValue := len(text) == 0 || text[len(text)-1] == '='
		switch {
		case quote == '"' && r == '\\' && runes[i+1] == '"':
			text = append(text, '"')
			i++
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			text = append(text, r)
		case (r == '"' || r == '\'') && atValue:
			quote, w.quoted = r, true
		case r == ' ' || r == '\t':
			if w != nil {
				w.text = string(text)
				words = append(words, *w)
			}
			w, text = nil, nil
		case atValue && source.Typographic(errs, w.at, string(r)):
			return words, false
		default:
			text = append(text, r)
		}
	}
	if quote != 0 {
		errs.Add(w.at, "a quoted value has no end", "close it in the same line")
	}
	return words, quote == 0
}

// words is what is left of a statement.
type words []word

func (ws words) peek() word {
	if len(ws) == 0 {
		return word{}
	}
	return ws[0]
}

func (ws *words) take() word {
	w := ws.peek()
	if len(*ws) > 0 {
		*ws = (*ws)[1:]
	}
	return w
}

// pairs takes NAME=VALUE for as long as there are some.
func (ws *words) pairs(each func(w word, name, value string)) {
	for {
		name, value, ok := ws.peek().pair()
		if !ok {
			return
		}
		each(ws.take(), strings.TrimPrefix(name, "$"), value)
	}
}

// into takes pairs as attributes of an element.
func (ws *words) into(e *element) {
	ws.pairs(func(_ word, name, value string) { e.attrs[name] = value })
}

var (
	comparisons = []string{"eq", "ne", "lt", "gt", "lte", "gte"}
	valueTypes  = []string{"string", "integer", "number", "version"}
)

// expression takes one of a rule: "defined a", "a eq b", "a number:eq 1", "a eq number 1", or one about the date.
func (ws *words) expression(rule *element) bool {
	first := ws.take()
	switch {
	case first.is("defined", "not_defined") && len(*ws) > 0:
		rule.add(first.at, "expression", "operation", first.text, "attribute", ws.take().text)
	case first.is("date"):
		rule.add(first.at, "date_expression")
		for len(*ws) > 0 && !ws.peek().is("and", "or", "rule", "params", "meta", "op") {
			ws.take()
		}
	default:
		kind, operation := "", strings.ToLower(ws.take().text)
		if before, after, typed := strings.Cut(operation, ":"); typed {
			kind, operation = before, after
		}
		if len(*ws) > 1 && ws.peek().is(valueTypes...) && !(*ws)[1].is("and", "or", "rule") {
			kind = ws.take().text
		}
		if !slices.Contains(comparisons, operation) || len(*ws) == 0 {
			return false
		}
		rule.add(first.at, "expression", "attribute", first.text, "operation", operation, "type", kind,
			"value", ws.take().text)
	}
	return true
}
