package api

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
)

const (
	// MaxRequest bounds a request of an administrator; a configuration of the largest size fits.
	MaxRequest = 32 << 20
	// maxUserDocuments bounds the documents that any other user sends.
	maxUserDocuments = 4 << 20
	// maxPlainRequest bounds all else.
	maxPlainRequest = 256 << 10
	// maxRest after a costly call.
	maxRest = 5 * time.Second
)

// costly procedures take documents, and work in proportion to them.
var costly = []string{
	apiserver.ConfigServiceApplyProcedure, apiserver.ConfigServiceDiffProcedure, apiserver.SimulateServiceSimulateProcedure,
	apiserver.DocumentServiceParseProcedure, apiserver.DocumentServicePrintProcedure,
}

// door finds out who calls, and bounds what the call may cost before its request is read.
type door struct {
	b   Backend
	who func(*http.Request) Caller
	// The same services with each of the three bounds.
	large, medium, small http.Handler
	// turns has a channel for each user, which is full during that user's costly call.
	turns sync.Map
}

func (d *door) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller := d.who(r)
	if behalf := audit.BehalfOf(r.Header); caller.Node && behalf.Who != "" {
		caller.Who, caller.From = behalf.Who, behalf.From
	}
	caller.known, caller.administrator = caller.Trusted, caller.Trusted
	if !caller.Trusted {
		st, _ := d.b.State(r.Context()) // admit reports the error
		u := st.GetUsers()[caller.User]
		caller.known, caller.administrator = u != nil, u.GetRole() == administrator
	}
	caller.administrator = caller.administrator && !caller.below(administrator)
	if !caller.Trusted || caller.Session {
		caller.again = func() Caller { return d.who(r) }
	}
	if r.Header.Get(SiteHeader) != "" {
		d.passOn(w, r, caller)
		return
	}
	next := d.small
	switch {
	case caller.administrator:
		next = d.large
	case caller.known && slices.Contains(costly, r.URL.Path):
		next = d.medium
		stored, _ := d.turns.LoadOrStore(caller.User, make(chan struct{}, 1))
		turn := stored.(chan struct{})
		select {
		case turn <- struct{}{}:
		case <-r.Context().Done():
			return
		}
		// The user's next one waits as long as this one took: the engine shares its processor with these calls.
		began := time.Now()
		defer func() { time.AfterFunc(min(time.Since(began), maxRest), func() { <-turn }) }()
	}
	next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller)))
}
