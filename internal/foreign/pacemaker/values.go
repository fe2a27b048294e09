package pacemaker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A value of a parameter, meta attribute or property, with its place.
type value struct {
	at   source.Pos
	text string
}

type values map[string]value

func (vs values) fallback(name string, v value) {
	if _, has := vs[name]; !has && v.text != "" {
		vs[name] = v
	}
}

func (e *element) value(attribute string) value { return value{e.at, e.attrs[attribute]} }

// Values that stand for a password which the file does not have.
const (
	inStore = "lrm://"
	masked  = "******"
)

// resolve follows an id-ref. It returns an empty element for one that leads nowhere.
func (im *importer) resolve(e *element) *element {
	ref := e.attrs["id-ref"]
	if ref == "" {
		return e
	}
	if to := im.ids[ref]; to != nil && to.name == e.name && to.attrs["id-ref"] == "" {
		return to
	}
	if !im.Lost {
		im.Errors.Add(e.at, fmt.Sprintf("there is no <%s> with the id %s", e.name, ref), "")
	}
	return newElement(e.at, e.name)
}

// values merges sets as they count on a node: the bootstrap options first, then the higher score, then the later set.
// The manual says the earlier one, but that is not what Pacemaker does. Without a node, sets with rules are left out
// and reported.
func (im *importer) values(object, node string, sets []*element) values {
	var resolved []*element
	for _, set := range slices.Backward(sets) {
		resolved = append(resolved, im.resolve(set))
	}
	rank := func(set *element) int {
		if set.name == "cluster_property_set" && set.id() == bootstrapOptions {
			return infinity + 1
		}
		return im.score(set.value("score"))
	}
	slices.SortStableFunc(resolved, func(a, b *element) int { return cmp.Compare(rank(b), rank(a)) })
	out, seen := values{}, map[string]bool{}
	for _, set := range resolved {
		if rules := set.all("rule"); len(rules) > 0 {
			v := im.evaluate(rules[0], node, 0)
			if node == "" || v.open != "" {
				im.Report.Add(set.at, object, "", ruledSet)
			}
			if node == "" || v.open != "" || !v.holds {
				continue
			}
		}
		for _, e := range set.all("nvpair") {
			pair := im.resolve(e)
			name := cmp.Or(e.attrs["name"], pair.attrs["name"])
			if pair.attrs["value"] != "#default" && name != "" && !seen[name] {
				seen[name] = true // an empty value also hides those of other sets
				out.fallback(name, value{e.at, pair.attrs["value"]})
			}
		}
	}
	return out
}

const bootstrapOptions = "cib-bootstrap-options"

const infinity = 1_000_000

// score reads one; none is 0.
func (im *importer) score(v value) int {
	digits, sign := strings.ToLower(strings.TrimPrefix(v.text, "+")), 1
	if rest, negative := strings.CutPrefix(digits, "-"); negative {
		digits, sign = rest, -1
	}
	if whole, fraction, _ := strings.Cut(digits, "."); strings.Trim(fraction, "0123456789") == "" {
		digits = whole // Pacemaker reads up to the point
	}
	switch n, _ := strconv.Atoi(digits); { // a number that is too large becomes the largest
	case v.text == "":
		return 0
	case digits == "inf" || digits == "infinity" || digits == "mandatory":
		return sign * infinity
	case digits != "" && strings.Trim(digits, "0123456789") == "":
		return sign * min(n, infinity)
	}
	im.Errors.Add(v.at, fmt.Sprintf("%q is no score", source.Clip(v.text)),
		cmp.Or(source.Typeset(v.text), "write a number, INFINITY or -INFINITY"))
	return 0
}

// add follows Pacemaker's arithmetic: -INFINITY beats everything, and INFINITY the rest.
func add(a, b int) int {
	switch {
	case a == -infinity || b == -infinity:
		return -infinity
	case a == infinity || b == infinity:
		return infinity
	}
	return max(-infinity, min(a+b, infinity))
}

func (im *importer) number(v value) int64 {
	whole, _, _ := strings.Cut(v.text, ".")
	if strings.EqualFold(strings.TrimPrefix(whole, "+"), "INFINITY") {
		return infinity
	}
	n, err := strconv.ParseInt(whole, 10, 32)
	if err != nil || n < 0 {
		im.Errors.Add(v.at, fmt.Sprintf("%q is no whole number", source.Clip(v.text)), "")
		return 0
	}
	return n
}

func isTrue(text string) bool  { return listed("true yes on y 1", strings.ToLower(text)) }
func isFalse(text string) bool { return listed("false no off n 0", strings.ToLower(text)) }

func (im *importer) truth(v value, otherwise bool) bool {
	switch {
	case v.text == "":
		return otherwise
	case isTrue(v.text), isFalse(v.text):
		return isTrue(v.text)
	}
	im.Errors.Add(v.at, fmt.Sprintf("%q is neither true nor false", source.Clip(v.text)), "")
	return otherwise
}

var (
	plainTime = regexp.MustCompile(`^(\d{1,9})(?:\.\d*)? *(|s|sec|ms|msec|us|usec|m|min|h|hr)$`)
	isoTime   = regexp.MustCompile(`^p((?:\d{1,4}[ymwd])*)t?(?:(\d{1,4})h)?(?:(\d{1,6})m)?(?:(\d{1,8})s)?$`)
	timeUnits = map[string]time.Duration{"": time.Second, "s": time.Second, "sec": time.Second, "ms": time.Millisecond,
		"msec": time.Millisecond, "us": time.Microsecond, "usec": time.Microsecond, "m": time.Minute,
		"min": time.Minute, "h": time.Hour, "hr": time.Hour}
)

const longestTime = foreign.LongestTime

// duration reads 20, 20s, 2min, PT1M30S or P10S, up to a day. None is 0.
func (im *importer) duration(v value) time.Duration {
	d := im.readDuration(v)
	if d > longestTime {
		im.Report.Add(v.at, "", v.text, longTime)
	}
	return min(d, longestTime)
}

func (im *importer) readDuration(v value) (d time.Duration) {
	const tooLong = 2 * longestTime
	text := strings.ToLower(strings.TrimSpace(v.text))
	if m := plainTime.FindStringSubmatch(text); m != nil {
		n, _ := strconv.ParseInt(m[1], 10, 64)
		return min(time.Duration(n), tooLong/timeUnits[m[2]]) * timeUnits[m[2]]
	}
	if m := isoTime.FindStringSubmatch(text); m != nil {
		if m[1] == "1d" {
			d = 24 * time.Hour
		} else if strings.ContainsAny(m[1], "123456789") { // an M before the T is a month
			return tooLong
		}
		for i, unit := range []time.Duration{time.Hour, time.Minute, time.Second} {
			n, _ := strconv.Atoi(m[i+2])
			d += time.Duration(n) * unit
		}
	} else if text != "" {
		im.Errors.Add(v.at, fmt.Sprintf("%q is no time", source.Clip(v.text)), "write it like 30s or 2min")
	}
	return d
}

// span makes a limit of a time; nil of none.
func span(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(max(d, 50*time.Millisecond))
}
