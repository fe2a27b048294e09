package cf

import (
	"fmt"
	"regexp"
	"strings"
)

// Write prints a configuration in the layout of a main.cf. Values cannot hold line ends.
func Write(c *Config) []byte {
	var b strings.Builder
	for _, i := range c.Includes {
		fmt.Fprintf(&b, "include %s\n", quote(i.Name))
	}
	for _, t := range c.Types {
		fmt.Fprintf(&b, "\ntype %s (\n", name(t.Name))
		for _, d := range t.Decls {
			fmt.Fprintf(&b, "\t%s\n", d)
		}
		b.WriteString(")\n")
	}
	for _, o := range c.Objects {
		object(&b, "", o)
	}
	for _, g := range c.Groups {
		object(&b, "", &g.Object)
		for _, r := range g.Resources {
			object(&b, "\t", r)
		}
		if len(g.Needs)+len(g.Links) > 0 {
			b.WriteByte('\n')
		}
		for _, n := range g.Needs {
			fmt.Fprintf(&b, "\t%s\n", n)
		}
		for _, l := range g.Links {
			fmt.Fprintf(&b, "\t%s requires ", name(l.Parent))
			if l.AtLeast > 0 {
				fmt.Fprintf(&b, "atleast %d from ", l.AtLeast)
			}
			var children []string
			for _, c := range l.Children {
				children = append(children, name(c))
			}
			fmt.Fprintf(&b, "%s\n", strings.Join(children, ", "))
		}
	}
	return []byte(b.String())
}

func object(b *strings.Builder, indent string, o *Object) {
	fmt.Fprintf(b, "\n%s%s %s (\n", indent, o.Kind, name(o.Name))
	for _, a := range o.Attrs {
		fmt.Fprintf(b, "%s\t%s\n", indent, a)
	}
	fmt.Fprintf(b, "%s\t)\n", indent)
}

func (n Need) String() string {
	return strings.TrimSpace(fmt.Sprintf("requires group %s %s %s %s", name(n.Child), n.Category, n.Location,
		n.Rigidity))
}

func (a Attr) String() string {
	if a.System != "" {
		return fmt.Sprintf("%s @%s = %s", a.Name, name(a.System), a.Value)
	}
	return fmt.Sprintf("%s = %s", a.Name, a.Value)
}

func (d Decl) String() string {
	s := d.Kind + " " + d.Name
	if d.Temp {
		s = "temp " + s
	}
	if d.Static {
		s = "static " + s
	}
	switch {
	case d.Dimension == '{':
		s += "{}"
	case d.Dimension == '[' && d.Kind != "keylist":
		s += "[]"
	}
	if d.Braces || len(d.Items) > 0 {
		s += " = " + d.Value.String()
	}
	return s
}

func (v Value) String() string {
	if !v.Braces {
		return Word(v.Word())
	}
	var items []string
	for _, i := range v.Items {
		if i.Pair {
			items = append(items, Word(i.Word)+" = "+Word(i.To))
		} else {
			items = append(items, Word(i.Word))
		}
	}
	return strings.TrimSpace("{ "+strings.Join(items, ", ")) + " }"
}

var (
	bareWord = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9_]*|[0-9]+)$`)
	bareName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
	reserved = regexp.MustCompile(`(?i)^(requires|group|type|system|cluster|include|static|online|offline|local|` +
		`global|remote|site|soft|firm|hard|str|int|boolean|keylist|temp)$`)
)

// Word is a value as it is written: in quotes, unless it is a number or a plain word.
func Word(s string) string {
	if bareWord.MatchString(s) && !reserved.MatchString(s) {
		return s
	}
	return quote(s)
}

func name(s string) string {
	if bareName.MatchString(s) && !strings.EqualFold(s, "requires") {
		return s
	}
	return quote(s)
}

func quote(s string) string { return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"` }
