// Package cf reads and writes the configuration language of Veritas Cluster Server: main.cf and its types files.
//
// It knows the grammar and nothing of what attributes mean. Its caller gives it a way to read included files.
//
//	G1  Parse goes on after an error, and marks the object that had it: all errors are found in one go
//	G2  Parse(Write(c)) = c, places aside
//	G3  no input makes it panic or loop: a file is included once, and a cycle is an error
package cf

import "github.com/holdfast-ha/holdfast/internal/base/source"

// A Config is what a main.cf and the files that it includes say.
type Config struct {
	// Includes of all files. Missing ones are the caller's to judge.
	Includes []Include
	Types    []*Type
	// Objects outside of groups: cluster, system, site, heartbeat and remotecluster.
	Objects []*Object
	Groups  []*Group
	// Lost says that an error may have hidden a whole object.
	Lost bool
}

// An Include names another file.
type Include struct {
	At      source.Pos
	Name    string
	Missing bool
}

// An Object is `KIND name ( attributes )`. The kind of a resource is its type.
type Object struct {
	At         source.Pos
	Kind, Name string
	Attrs      []Attr
	// Broken: it has a syntax error, so attributes may be missing.
	Broken bool
}

// An Attr is `Name = value`, or `Name @System = value`.
type Attr struct {
	At           source.Pos
	Name, System string
	Value
}

// A Value is a scalar, or in braces a vector, keylist or association.
type Value struct {
	Braces bool
	Items  []Item
}

// An Item is a word, or with Pair `Word = To`.
type Item struct {
	Word, To string
	Pair     bool
}

// A Group has the resources and dependencies that follow it.
type Group struct {
	Object
	Resources []*Object
	Links     []Link
	Needs     []Need
}

// A Link is `Parent requires Child`, or with AtLeast `Parent requires atleast N from A, B`.
type Link struct {
	At       source.Pos
	Parent   string
	Children []string
	AtLeast  int
}

// A Need is `requires group Child online local firm`. Rigidity may be empty.
type Need struct {
	At                                  source.Pos
	Child, Category, Location, Rigidity string
}

// A Type is `type Name ( declarations )`.
type Type struct {
	At     source.Pos
	Name   string
	Decls  []Decl
	Broken bool
}

// A Decl declares an attribute: `static int MonitorInterval = 30`.
type Decl struct {
	Attr
	Static, Temp bool
	// Kind is str, int, boolean or keylist.
	Kind string
	// Dimension is 0, '[' for a vector or keylist, or '{' for an association.
	Dimension byte
}

// Scalar makes a value of one word.
func Scalar(word string) Value { return Value{Items: []Item{{Word: word}}} }

// List makes a vector or keylist.
func List(words ...string) Value {
	v := Value{Braces: true}
	for _, w := range words {
		v.Items = append(v.Items, Item{Word: w})
	}
	return v
}

// Word is the value of a scalar, or the first of several.
func (v Value) Word() string {
	if len(v.Items) == 0 {
		return ""
	}
	return v.Items[0].Word
}

// Words are the values of a list, or the keys of an association.
func (v Value) Words() (words []string) {
	for _, i := range v.Items {
		words = append(words, i.Word)
	}
	return words
}

// Find returns an attribute that is not localised.
func (o *Object) Find(name string) (Attr, bool) {
	for _, a := range o.Attrs {
		if a.Name == name && a.System == "" {
			return a, true
		}
	}
	return Attr{}, false
}

// Find returns a declaration. The type may be nil.
func (t *Type) Find(name string) (Decl, bool) {
	if t != nil {
		for _, d := range t.Decls {
			if d.Name == name {
				return d, true
			}
		}
	}
	return Decl{}, false
}
