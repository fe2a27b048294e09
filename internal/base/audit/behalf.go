package audit

import (
	"net/http"
	"net/url"
)

// CallerHeader names the person for whom a daemon calls. It gives no rights, and counts only from a node or from root.
const CallerHeader = "Holdfast-On-Behalf"

// Behalf is the content of [CallerHeader].
type Behalf struct{ Who, From, Reason string }

func (b Behalf) String() string {
	return url.Values{"who": {b.Who}, "from": {b.From}, "reason": {b.Reason}}.Encode()
}

// BehalfOf a request. Its fields are empty without the header.
func BehalfOf(h http.Header) Behalf {
	v, _ := url.ParseQuery(h.Get(CallerHeader)) // what can't be read is missing
	return Behalf{Who: Line(v.Get("who")), From: Line(v.Get("from")), Reason: Line(v.Get("reason"))}
}
