package attr

import (
	"fmt"
	"regexp"
	"strconv"
)

// Rules collect what is wrong with attributes. An attribute that is not given breaks none.
type Rules struct {
	Attributes map[string]string
	errs       []error
}

func (r *Rules) Must(name string, holds bool, what string) {
	if r.Attributes[name] != "" && !holds {
		r.errs = append(r.errs, FaultOf(name, "%q is not %s", r.Attributes[name], what))
	}
}

func (r *Rules) Matches(name string, pattern *regexp.Regexp, what string) {
	r.Must(name, pattern.MatchString(r.Attributes[name]), what)
}

func (r *Rules) Between(name string, least, most int64) {
	n, err := strconv.ParseInt(r.Attributes[name], 10, 64)
	r.Must(name, err == nil && n >= least && n <= most, fmt.Sprintf("between %d and %d", least, most))
}

// Each word of a list must be valid.
func (r *Rules) Each(name string, valid func(string) bool, what string) {
	for _, w := range Words(r.Attributes[name]) {
		if !valid(w) {
			r.errs = append(r.errs, FaultOf(name, "%q is not %s", w, what))
		}
	}
}

// CheckBy makes the check of a type.
func CheckBy(apply func(r *Rules)) func(map[string]string) []error {
	return func(a map[string]string) []error {
		r := &Rules{Attributes: a}
		apply(r)
		return r.errs
	}
}

var endpointPattern = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9a-fA-F:.]+\])(?::([1-9]\d{0,4}))?$`)

const AnEndpoint = "a host with an optional port, such as 10.0.0.1, db1:5433 or [2001:db8::1]"

func IsEndpoint(s string) bool {
	m := endpointPattern.FindStringSubmatch(s)
	return m != nil && Number(m[2]) <= 65535
}

// WithPort gives an endpoint that has no port the usual one.
func WithPort(endpoint, usual string) string {
	if m := endpointPattern.FindStringSubmatch(endpoint); m != nil && m[2] == "" {
		return endpoint + ":" + usual
	}
	return endpoint
}
