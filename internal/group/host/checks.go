package host

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

const (
	// CheckTime is how long a service may take to answer, unless its check says otherwise.
	CheckTime = 10 * time.Second
	// maxAnswer is how much of an answer is searched.
	maxAnswer = 64 << 10
)

// checked adds the checks of a resource to what its agent has said: online waits for them, and a monitor finds the
// resource broken without them.
func (h *Host) checked(ctx context.Context, c agent.Call, weigh weigher, r agent.Result) agent.Result {
	if len(c.Checks) == 0 || r.Err != "" {
		return r
	}
	p := h.Place(KeyOf(c))
	one := func(ctx context.Context, k *v1.Check) error {
		if weigh == nil {
			return p.check(ctx, k)
		}
		return weigh(ctx, h, c, func(ctx context.Context) error { return p.check(ctx, k) })
	}
	all := func(ctx context.Context) (firstBusy error) {
		for _, k := range c.Checks {
			err := one(ctx, k)
			if err != nil && !IsBusy(err) {
				return err
			}
			firstBusy = cmp.Or(firstBusy, err)
		}
		return firstBusy
	}
	switch {
	case c.Entry == agent.Online:
		if err := AwaitService(ctx, all); err != nil {
			return Failed(err)
		}
	case r.State == v1.ResourceState_RESOURCE_STATE_ONLINE:
		r.Watched, r.WatchedPartly = false, r.Watched || r.WatchedPartly // nothing tells when an answer changes
		switch err := Twice(ctx, all); {
		case IsBusy(err):
			return SayBusy(r, err)
		case err != nil:
			return Unanswered(ctx, err)
		}
	}
	return r
}

// Unanswered is what a monitor says of a service that runs and does not answer.
func Unanswered(ctx context.Context, err error) agent.Result {
	if ctx.Err() != nil || errors.Is(err, ErrNotInstalled) {
		return Failed(err) // that says nothing about the service
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: err.Error()}
}

func (p Place) check(ctx context.Context, k *v1.Check) error {
	err := Promptly(ctx, cmp.Or(k.GetTimeout().AsDuration(), CheckTime), func(ctx context.Context) error {
		switch {
		case k.GetHttp() != "":
			return AskHTTP(ctx, k)
		case k.GetSql() != "":
			return p.askSQL(ctx, k)
		}
		return askTCP(ctx, k)
	})
	if err != nil {
		return fmt.Errorf("check of %s: %w", cmp.Or(k.GetHttp(), k.GetSql(), k.GetTcp()), err)
	}
	return nil
}

// wrongAnswer lacks the text that was expected.
type wrongAnswer struct {
	text string
	got  []byte
}

func (w wrongAnswer) Error() string {
	return fmt.Sprintf("the answer lacks %q; it begins with %q", w.text, w.got[:min(len(w.got), 60)])
}

// expect reads until it has seen the text.
func expect(r io.Reader, text string) error {
	var got []byte
	part := make([]byte, 4096)
	for r = io.LimitReader(r, maxAnswer); !strings.Contains(string(got), text); {
		n, err := r.Read(part)
		got = append(got, part[:n]...)
		if err != nil && !strings.Contains(string(got), text) {
			return wrongAnswer{text, got}
		}
	}
	return nil
}

func AskHTTP(ctx context.Context, k *v1.Check) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, k.GetHttp(), nil)
	if err != nil {
		return err
	}
	q.Header.Set("User-Agent", "holdfast-check")
	// Without a proxy and without redirects: it is this service that has to answer.
	direct := &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: k.GetInsecure()}}
	r, err := direct.RoundTrip(q)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	// A bare 503 is also how a health page says that its application is broken.
	comeBack := r.StatusCode == http.StatusServiceUnavailable && r.Header.Get("Retry-After") != ""
	switch {
	case comeBack, r.StatusCode == http.StatusTooManyRequests:
		return Busy{HttpStatus(r.StatusCode)}
	case r.StatusCode >= http.StatusBadRequest:
		return HttpStatus(r.StatusCode)
	}
	return expect(r.Body, k.GetExpect())
}

// Converse connects, and ends the connection with ctx.
func Converse(ctx context.Context, network, address string, talk func(net.Conn) error) error {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	return talk(c)
}

func askTCP(ctx context.Context, k *v1.Check) error {
	err := Converse(ctx, "tcp", k.GetTcp(), func(c net.Conn) error { return expect(c, k.GetExpect()) })
	var wrong wrongAnswer
	if errors.As(err, &wrong) && NoRoom.Match(wrong.got) {
		return Busy{fmt.Errorf("it answers %q", NoRoom.Find(wrong.got))}
	}
	return err
}

// askSQL uses the database's own client, which knows all its ways to log in.
func (p Place) askSQL(ctx context.Context, k *v1.Check) error {
	u, err := url.Parse(k.GetSql())
	if err != nil {
		return err
	}
	query := cmp.Or(k.GetQuery(), "SELECT 1")
	names, args := []string{"psql"}, []string{"-XAtw", "--dbname=" + k.GetSql(), "--command=" + query}
	if u.Scheme == "mysql" {
		names, args = []string{"mariadb", "mysql"}, []string{"--batch", "--skip-column-names", "--execute=" + query}
		given := map[string]string{"user": u.User.Username(), "host": u.Hostname(), "port": u.Port(),
			"database": strings.TrimPrefix(u.Path, "/"), "socket": u.Query().Get("socket")}
		for _, option := range slices.Sorted(maps.Keys(given)) {
			if given[option] != "" {
				args = append(args, "--"+option+"="+given[option])
			}
		}
	}
	client, err := Installed(names...)
	if err != nil {
		return err
	}
	out, err := p.Output(ctx, Launch{Argv: append([]string{client}, args...), User: k.GetUser()})
	if err != nil && NoRoom.MatchString(out) {
		return Busy{errors.New(LineWith(NoRoom, out))}
	}
	if err != nil {
		return err
	}
	return expect(strings.NewReader(out), k.GetExpect())
}
