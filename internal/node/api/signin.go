package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect"
	"golang.org/x/crypto/argon2"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// ConsoleBackend is a Backend whose node serves the console.
type ConsoleBackend interface {
	// Ticket with which the caller can sign in once.
	Ticket(context.Context, Caller) (ticket string, expires time.Time, err error)
}

// ReasonHeader says why a change is asked for, percent-encoded. The event of the change records it.
const ReasonHeader = "Holdfast-Reason"

const (
	passwordLeast, passwordMost = 12, 256
	// OWASP's least costs for Argon2id. More would be taken from the processor of the engine.
	passwordPasses, passwordMemoryKiB = 2, 19 << 10
	passwordKeyBytes                  = 32
)

func hashPassword(password string) *statepb.Password {
	p := &statepb.Password{Salt: []byte(rand.Text()), Passes: passwordPasses, MemoryKib: passwordMemoryKiB}
	p.Key = argon2.IDKey([]byte(password), p.Salt, p.Passes, p.MemoryKib, 1, passwordKeyBytes)
	return p
}

// PasswordIs says whether p was made of password. It takes as long if p is nil.
func PasswordIs(p *statepb.Password, password string) bool {
	if p.GetPasses() == 0 {
		hashPassword(password)
		return false
	}
	key := argon2.IDKey([]byte(password), p.GetSalt(), p.GetPasses(), p.GetMemoryKib(), 1, passwordKeyBytes)
	return subtle.ConstantTimeCompare(key, p.GetKey()) == 1
}

type signInServer struct{ *server }

func (s *signInServer) Ticket(ctx context.Context, _ *connect.Request[v1.TicketRequest]) (
	*connect.Response[v1.TicketResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	b, ok := s.b.(ConsoleBackend)
	switch {
	case !ok || l.GetCluster().GetConsole().GetDisabled():
		return nil, fail(CodeConflict, "remove console.disabled from the cluster's document", "the console is off")
	case callerOf(ctx).Session:
		return nil, fail(CodeNotAllowed, "run holdfast console in a shell",
			"a console session can't create another session")
	}
	ticket, expires, err := b.Ticket(ctx, callerOf(ctx))
	if err != nil {
		return nil, Answered(err)
	}
	resp := &v1.TicketResponse{Ticket: ticket, ExpiresMs: expires.UnixMilli()}
	for _, x := range l.GetNodes()[l.local.Node].GetLinks() {
		resp.Addresses = append(resp.Addresses, link.Endpoint(x.GetAddress()))
	}
	return connect.NewResponse(resp), nil
}

func (s *signInServer) SetPassword(ctx context.Context, req *connect.Request[v1.SetPasswordRequest]) (
	*connect.Response[v1.SetPasswordResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	name, password := req.Msg.GetName(), req.Msg.GetPassword()
	switch n := utf8.RuneCountInString(password); {
	case l.GetUsers()[name] == nil:
		return nil, notFound("user", name, l.GetUsers())
	case n > 0 && n < passwordLeast || n > passwordMost:
		return nil, fail(CodeBadRequest, "", "a password has %d to %d characters", passwordLeast, passwordMost)
	case l.GetProtocol() < state.ConsoleProtocol:
		return nil, fail(CodeConflict, "upgrade all nodes; holdfast cluster security shows their versions",
			"a member runs an older release without passwords")
	}
	c := &statepb.SetPassword{User: name}
	if password != "" {
		c.Password = hashPassword(password)
	}
	if err := s.submit(ctx, &statepb.Command{Change: &statepb.Command_SetPassword{SetPassword: c}}); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.SetPasswordResponse{}), nil
}

// noteReason puts the reason of a change into its event. A session must give one if the cluster wants that.
func (s *server) noteReason(ctx context.Context, req connect.AnyRequest) error {
	by := callOf(ctx)
	if by == nil || !audit.Changes(req) {
		return nil
	}
	reason, err := url.PathUnescape(req.Header().Get(ReasonHeader))
	if err != nil {
		return fail(CodeBadRequest, "", "the header %s is not percent-encoded", ReasonHeader)
	}
	if callerOf(ctx).Node {
		reason = cmp.Or(reason, audit.BehalfOf(req.Header()).Reason)
	}
	if reason = strings.TrimSpace(reason); reason != "" {
		if r, ok := req.Any().(interface{ GetReason() string }); !ok || r.GetReason() != reason {
			by.Details = append(by.Details, "reason "+audit.Line(reason))
		}
		return nil
	}
	if !callerOf(ctx).Session {
		return nil
	}
	st, err := s.b.State(ctx)
	if err == nil && st.GetCluster().GetConsole().GetRequireReason() {
		err = fail(CodeBadRequest, "", "this cluster wants a reason for each change from the console")
	}
	return Answered(err)
}
