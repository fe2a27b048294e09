package protoyaml

import (
	"bytes"
	"strings"

	"go.yaml.in/yaml/v3"
)

// writePlain writes a mapping in which nothing needs quotes, byte for byte as the library would. Most groups are like
// that, and the library's emitter is the largest cost of comparing ten thousand. After false, b is of no use.
func writePlain(b *bytes.Buffer, n *yaml.Node, first, indent string) bool {
	if n.Kind != yaml.MappingNode || n.Style != 0 || len(n.Content) == 0 {
		return false
	}
	for i := 0; i < len(n.Content); i, first = i+2, indent {
		b.WriteString(first)
		if !writeWord(b, n.Content[i]) || !writeValue(b, n.Content[i+1], indent) {
			return false
		}
	}
	return true
}

func writeValue(b *bytes.Buffer, n *yaml.Node, indent string) bool {
	ok := true
	switch {
	case n.Kind == yaml.ScalarNode:
		b.WriteString(": ")
		ok = writeWord(b, n)
		b.WriteByte('\n')
	case n.Kind == yaml.MappingNode:
		b.WriteString(":\n")
		ok = writePlain(b, n, indent+"  ", indent+"  ")
	case n.Style == yaml.FlowStyle:
		b.WriteString(": [")
		for i, e := range n.Content {
			if i > 0 {
				b.WriteString(", ")
			}
			ok = ok && writeWord(b, e)
		}
		b.WriteString("]\n")
	default:
		b.WriteString(":\n")
		for _, e := range n.Content {
			ok = ok && writePlain(b, e, indent+"  - ", indent+"    ")
		}
	}
	return ok
}

func writeWord(b *bytes.Buffer, n *yaml.Node) bool {
	b.WriteString(n.Value)
	return n.Style == 0 && (n.Tag == "!!int" || n.Tag == "!!bool" || n.Tag == "!!str" && surelyText(n.Value))
}

// surelyText accepts names, paths, IPv4 addresses and durations: YAML takes none of them for anything else.
func surelyText(s string) bool {
	const (
		letters    = "/abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
		longestKey = 128
	)
	switch {
	case s == "" || len(s) > longestKey || strings.TrimLeft(s, letters+"0123456789_.-") != "":
		return false
	case '0' <= s[0] && s[0] <= '9':
		return strings.ContainsAny(s, "/smh") || strings.Count(s, ".") > 1
	}
	return strings.Contains(letters, s[:1]) &&
		!strings.EqualFold(s, "true") && !strings.EqualFold(s, "false") && !strings.EqualFold(s, "null")
}
