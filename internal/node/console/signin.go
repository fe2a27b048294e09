package console

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

const (
	signOutPath = "/console/sign-out"
	// pageCookie lets the page of a session call the other nodes. It is no use for calls.
	pageCookie = "__Host-holdfast-page"
	maxSignIn  = 4 << 10
	// wrongAMinute is how many wrong passwords an address may send.
	wrongAMinute = 10
	// guessRest is how many times as long as a password took to check the next one waits (C6).
	guessRest = 4
	// guessPatience is how long a password waits for its turn.
	guessPatience = 10 * time.Second
)

// Why a sign-in has failed. The page has the sentences.
const (
	badRequest     = "request"
	badTicket      = "ticket"
	badPassword    = "password"
	badCertificate = "certificate"
	badProvider    = "provider"
	badUser        = "user"
	tooMany        = "busy"
)

func reply(w http.ResponseWriter, status int, content map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(content)
}

func setCookie(w http.ResponseWriter, name, value string, life time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(life.Seconds()),
		Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

// certified is the user whose certificate the browser has shown, if any.
func (c *Console) certified(r *http.Request) (api.Caller, bool) {
	if !hasCertificate(r) {
		return api.Caller{}, false
	}
	holder := c.Holder(r)
	return holder, stateOf(r).GetUsers()[holder.User] != nil
}

// ways to sign in beside a password.
func (c *Console) ways(w http.ResponseWriter, r *http.Request) {
	ways := map[string]any{"openid": stateOf(r).GetCluster().GetConsole().GetOpenid() != nil}
	if holder, ok := c.certified(r); ok {
		ways["certificate"] = holder.User
	}
	reply(w, http.StatusOK, ways)
}

type credentials struct {
	Ticket, User, Password string
	Certificate            bool
}

func (c *Console) signIn(w http.ResponseWriter, r *http.Request) {
	var given credentials
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignIn)).Decode(&given) != nil {
		reply(w, http.StatusBadRequest, map[string]any{"problem": badRequest})
		return
	}
	s, way, problem := c.identify(r, given)
	if problem != "" {
		status := http.StatusUnauthorized
		if problem == tooMany {
			status = http.StatusTooManyRequests
		}
		reply(w, status, map[string]any{"problem": problem})
		return
	}
	length := cmp.Or(stateOf(r).GetCluster().GetConsole().GetSessionLength().AsDuration(), defaultSessionLength)
	s.Origin, s.Expires = cmp.Or(r.Header.Get("Origin"), "https://"+r.Host), c.Now().Add(length).UnixMilli()
	token, err := c.seal(forCalls, s)
	page, pageErr := c.seal(forPage, s)
	if err = cmp.Or(err, pageErr); err != nil {
		c.Log.Error("nobody can sign in to the console", "error", err)
		http.Error(w, "This node can't sign sessions. Its log says why.", http.StatusServiceUnavailable)
		return
	}
	c.record(audit.Describe(s.Who, from(r), audit.SignIn, nil).With("by " + way).Done())
	setCookie(w, pageCookie, page, length)
	reply(w, http.StatusOK, map[string]any{"token": token, "seconds": length.Seconds()})
}

func (c *Console) identify(r *http.Request, given credentials) (s session, way, problem string) {
	st := stateOf(r)
	switch {
	case given.Ticket != "":
		t, ok := c.redeem(given.Ticket)
		if !ok || !t.stands(st) {
			return s, "", badTicket
		}
		return t.session, t.way, ""
	case given.Certificate:
		holder, ok := c.certified(r)
		if !ok {
			return s, "", badCertificate
		}
		return sessionOf(st, holder), "certificate", ""
	}
	caller := api.Caller{User: given.User, Who: "user " + given.User}
	right, tried := c.guesses.try(r.Context(), from(r), c.Now(), func() bool {
		return api.PasswordIs(st.GetPasswords()[given.User], given.Password)
	})
	switch {
	case !tried:
		return s, "", tooMany
	case right:
		return sessionOf(st, caller), "password", ""
	}
	// An unknown name may be a password in the wrong field, so it is not recorded.
	if st.GetUsers()[given.User] != nil && c.guesses.worthAnEvent(c.Now()) {
		c.record(audit.Describe(caller.Who, from(r), audit.SignIn, nil).Refused("the password is wrong"))
	}
	return s, "", badPassword
}

// record a sign-in as an event, or without a quorum in the log. Nobody waits for that.
func (c *Console) record(e *v1.Event) {
	go func() {
		note := &statepb.Command_Note{Note: &statepb.Note{Events: []*v1.Event{e}}}
		if c.submit(&statepb.Command{Change: note}) != nil {
			c.Log.Warn(e.GetMessage(), "code", e.GetCode())
		}
	}()
}

func (c *Console) signOut(w http.ResponseWriter, r *http.Request, s session) {
	everywhere := c.end(r.Context(), s, api.Recorded(audit.Describe(s.Who, from(r), audit.SignOut, nil)))
	setCookie(w, pageCookie, "", -time.Second)
	reply(w, http.StatusOK, map[string]any{"everywhere": everywhere})
}

// guesses bounds how fast passwords are tried. It counts by address, so nobody can lock a user out.
type guesses struct {
	turn chan struct{}

	mu sync.Mutex
	// Since this time: wrong passwords by address, and the events about them.
	since  time.Time
	wrong  map[string]int
	events int
}

func (g *guesses) forget(now time.Time) {
	if now.Sub(g.since).Abs() >= time.Minute {
		g.since, g.wrong, g.events = now, map[string]int{}, 0
	}
}

func (g *guesses) try(ctx context.Context, address string, now time.Time, check func() bool) (right, tried bool) {
	g.mu.Lock()
	g.forget(now)
	wrong := g.wrong
	allowed := wrong[address] < wrongAMinute
	if allowed {
		wrong[address]++ // beforehand, so that guesses at once count
	}
	g.mu.Unlock()
	if !allowed {
		return false, false
	}
	ctx, cancel := context.WithTimeout(ctx, guessPatience)
	defer cancel()
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return false, false
	}
	began := time.Now()
	right = check()
	time.AfterFunc(min(guessRest*time.Since(began), guessPatience/4), func() { <-g.turn })
	if right {
		g.mu.Lock()
		wrong[address]--
		g.mu.Unlock()
	}
	return right, true
}

// worthAnEvent is true a few times a minute: strangers must not flood the events.
func (g *guesses) worthAnEvent(now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forget(now)
	g.events++
	return g.events <= wrongAMinute
}
