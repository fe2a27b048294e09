package console

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

const (
	defaultSessionLength = 12 * time.Hour
	// ticketFor leaves time to carry the address to a browser, and to get past its warning.
	ticketFor = 10 * time.Minute
	// maxTickets of one caller wait at a time. A further one voids the oldest.
	maxTickets = 16
	// tokenPrefix tells a session from whatever else a client with a certificate may send.
	tokenPrefix = "holdfast-session-1."
)

// What a token is good for. One of one purpose is no use for another.
const (
	forCalls    = "calls"
	forPage     = "page"
	forProvider = "provider"
)

var errEnded = errors.New("the session has ended: sign in again")

// A session is signed and kept by the browser, so nodes need not agree on it.
type session struct {
	ID      string `json:"id"`
	User    string `json:"user,omitempty"`
	Trusted bool   `json:"trusted,omitempty"`
	Who     string `json:"who"`
	// Origin of the page that may use it.
	Origin string `json:"origin"`
	// Expires, Unix milliseconds.
	Expires int64 `json:"expires"`
	// Standing of the user at the sign-in.
	Standing []byte `json:"standing"`
}

// standing changes when a user is deleted or gets another password, and when the cluster is restored.
func standing(st *statepb.State, user string) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %x", st.GetLineage(),
		st.GetCertificates()[state.ClientCertificateOf(user)], st.GetPasswords()[user].GetSalt()))
	return sum[:12]
}

// sessionOf a caller, still without its page and its end.
func sessionOf(st *statepb.State, c api.Caller) session {
	return session{ID: rand.Text(), User: c.User, Trusted: c.Trusted, Who: c.Who, Standing: standing(st, c.User)}
}

func (s session) stands(st *statepb.State) bool {
	return (s.Trusted || st.GetUsers()[s.User] != nil) && hmac.Equal(s.Standing, standing(st, s.User))
}

func bearer(r *http.Request) string {
	if token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); strings.HasPrefix(token, tokenPrefix) {
		return token
	}
	return ""
}

func (c *Console) signature(purpose, body string) (string, error) {
	key, err := c.Key()
	if err != nil {
		return "", err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(purpose + " " + body))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)), nil
}

// seal makes a token that anybody can read and only nodes can make.
func (c *Console) seal(purpose string, content any) (string, error) {
	raw, err := json.Marshal(content)
	if err != nil {
		return "", err
	}
	body := base64.RawURLEncoding.EncodeToString(raw)
	signature, err := c.signature(purpose, body)
	return tokenPrefix + body + "." + signature, err
}

func (c *Console) unseal(purpose, token string, content any) error {
	body, have, _ := strings.Cut(strings.TrimPrefix(token, tokenPrefix), ".")
	want, err := c.signature(purpose, body)
	if err != nil {
		return err
	}
	raw, err := base64.RawURLEncoding.DecodeString(body)
	if !hmac.Equal([]byte(have), []byte(want)) || err != nil || json.Unmarshal(raw, content) != nil {
		return errEnded
	}
	return nil
}

// session of a token. Any error but errEnded means that this node can't tell.
func (c *Console) session(ctx context.Context, purpose, token string) (s session, err error) {
	if err := c.unseal(purpose, token, &s); err != nil {
		return s, err
	}
	st, err := c.Node.State(ctx)
	if err != nil {
		return s, err
	}
	c.mu.Lock()
	ended := c.ended[s.ID] != 0 || st.GetEndedSessions()[s.ID] != 0
	c.mu.Unlock()
	if ended || c.Now().UnixMilli() >= s.Expires || !s.stands(st) || st.GetCluster().GetConsole().GetDisabled() {
		return s, errEnded
	}
	return s, nil
}

// A ticket waits for its holder to sign in.
type ticket struct {
	session
	way     string
	expires time.Time
	// key of the sessions at its issue. A rotation ends tickets as it ends sessions.
	key []byte
}

// Ticket implements [api.ConsoleBackend].
func (c *Console) Ticket(ctx context.Context, caller api.Caller) (string, time.Time, error) {
	st, err := c.Node.State(ctx)
	if err != nil {
		return "", time.Time{}, err
	}
	secret, expires := c.issue(sessionOf(st, caller), "ticket")
	return secret, expires, nil
}

func (c *Console) issue(s session, way string) (secret string, expires time.Time) {
	key, _ := c.Key() // the sign-in reports a missing one
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Now()
	oldest, count := "", 0
	for secret, t := range c.tickets {
		if !now.Before(t.expires) {
			delete(c.tickets, secret)
		} else if t.Who == s.Who {
			if count++; oldest == "" || t.expires.Before(c.tickets[oldest].expires) {
				oldest = secret
			}
		}
	}
	if count >= maxTickets {
		delete(c.tickets, oldest)
	}
	secret, expires = rand.Text(), now.Add(ticketFor)
	c.tickets[secret] = ticket{s, way, expires, key}
	return secret, expires
}

func (c *Console) redeem(secret string) (ticket, bool) {
	key, _ := c.Key() // the sign-in reports a missing one
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.tickets[secret]
	delete(c.tickets, secret)
	return t, ok && c.Now().Before(t.expires) && hmac.Equal(t.key, key)
}

// end a session here at once, and on all nodes if the cluster can agree on it.
func (c *Console) end(ctx context.Context, s session, by *statepb.Audit) (everywhere bool) {
	now := c.Now().UnixMilli()
	c.mu.Lock()
	maps.DeleteFunc(c.ended, func(_ string, expires int64) bool { return expires <= now })
	c.ended[s.ID] = s.Expires
	c.mu.Unlock()
	if st, err := c.Node.State(ctx); err != nil || st.GetProtocol() < state.ConsoleProtocol {
		return false
	}
	change := &statepb.Command_EndSession{EndSession: &statepb.EndSession{Id: s.ID, ExpiresMs: s.Expires}}
	return c.submit(&statepb.Command{Audit: by, Change: change}) == nil
}

// submitFor is how long a sign-out or an event waits for a quorum.
const submitFor = 2 * time.Second

func (c *Console) submit(command *statepb.Command) error {
	ctx, cancel := context.WithTimeout(context.Background(), submitFor)
	defer cancel()
	command.TimeMs = c.Now().UnixMilli()
	_, err := c.Node.Submit(ctx, command)
	return err
}
