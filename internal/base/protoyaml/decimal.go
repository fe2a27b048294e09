package protoyaml

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A Decimal is a number with up to three decimals, in thousandths: sums of them
// are exact.
type Decimal int64

// Whole makes a whole number a Decimal. One beyond 9e12 counts as that, so that
// a thousand of them can be added up.
func Whole(n int64) Decimal {
	const most = math.MaxInt64 / 1_000_000
	return Decimal(max(-most, min(n, most)) * 1000)
}

// Ceil is the least whole number that is not less.
func (d Decimal) Ceil() int64 {
	whole := int64(d / 1000)
	if d%1000 > 0 {
		whole++
	}
	return whole
}

func (d Decimal) String() string {
	sign := ""
	if d < 0 {
		sign, d = "-", -d
	}
	return sign + decimalText(strconv.FormatInt(int64(d/1000), 10), uint64(d%1000))
}

func decimalText(whole string, thousandths uint64) string {
	if thousandths == 0 {
		return whole
	}
	return strings.TrimRight(fmt.Sprintf("%s.%03d", whole, thousandths), "0")
}

// Thousandths is the field that holds what the numbers of a map have after the
// decimal point: load_thousandths of load. It has no key of its own. nil: the
// numbers are whole, or f is no map.
func Thousandths(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if !f.IsMap() {
		return nil
	}
	return f.ContainingMessage().Fields().ByName(f.Name() + thousandths)
}

const (
	thousandths = "_thousandths"
	automatic   = "_auto"
)

// IsKey says whether a field is written by itself, and not with another one.
func IsKey(f protoreflect.FieldDescriptor) bool {
	for _, suffix := range []string{thousandths, automatic} {
		if of, ok := strings.CutSuffix(string(f.Name()), suffix); ok &&
			f.ContainingMessage().Fields().ByName(protoreflect.Name(of)) != nil {
			return false
		}
	}
	return true
}

// Auto is the field that says that a value is not set but chosen: peerinact_auto of peerinact, which is then written as
// the word auto. nil: there is no such choice.
func Auto(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	return f.ContainingMessage().Fields().ByName(f.Name() + automatic)
}

const autoWord = "auto"

func isAuto(m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
	if !isDuration(f) { // only these are chosen, and looking a field up by name is slow
		return false
	}
	a := Auto(f)
	return a != nil && m.Get(a).Bool()
}

// Has says whether a key is written: its field is set, or is chosen.
func Has(m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
	return m.Has(f) || isAuto(m, f)
}

// Entries of a map by their keys; numbers with decimals are text.
func Entries(m protoreflect.Message, f protoreflect.FieldDescriptor) map[string]protoreflect.Value {
	out := map[string]protoreflect.Value{}
	rest := Thousandths(f)
	m.Get(f).Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		if rest != nil {
			v = protoreflect.ValueOfString(decimalText(v.String(), numberIn(m.Get(rest).Map(), k)))
		}
		out[k.String()] = v
		return true
	})
	return out
}

// addDecimals to the numbers of an encoded map.
func addDecimals(n *yaml.Node, rest protoreflect.Map) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		value := n.Content[i+1]
		if t := numberIn(rest, protoreflect.ValueOfString(n.Content[i].Value).MapKey()); t > 0 {
			value.Tag, value.Value = "!!float", decimalText(value.Value, t)
		}
	}
}

// numberIn a map, 0 if there is none.
func numberIn(m protoreflect.Map, k protoreflect.MapKey) uint64 {
	if !m.Has(k) {
		return 0
	}
	return m.Get(k).Uint()
}

var decimal = regexp.MustCompile(`^([0-9]+)\.([0-9]{1,3})$`)

// decimal reads a number with decimals into its two maps.
func (d *Decoder) decimal(n *yaml.Node, of protoreflect.FieldDescriptor, k protoreflect.MapKey, whole, rest protoreflect.Map, p Path) {
	parts := decimal.FindStringSubmatch(n.Value)
	if parts == nil {
		d.at(n, p, "is "+describe(n)+", but must be a number from 0 with at most 3 decimals", "")
		return
	}
	one := *n
	one.Tag, one.Value = "!!int", parts[1]
	v, ok := d.scalar(&one, of, p)
	if !ok {
		return
	}
	whole.Set(k, v)
	if t, _ := strconv.ParseUint((parts[2] + "00")[:3], 10, 32); t > 0 {
		rest.Set(k, protoreflect.ValueOfUint32(uint32(t)))
	}
}
