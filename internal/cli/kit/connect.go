package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

const (
	DefaultAPI = admin.DefaultAPI
	// CallLimit is how long one answer may take.
	CallLimit = 30 * time.Second
	// CompleteLimit is how long a shell may have to wait for names.
	CompleteLimit = time.Second
)

// Client has a client of each service.
type Client struct {
	Address    string
	start      string // how its daemon is started; empty: as a node is
	conn       apiclient.Conn
	Cluster    apiclient.ClusterService
	Users      apiclient.UserService
	SignIn     apiclient.SignInService
	Nodes      apiclient.NodeService
	Links      apiclient.LinkService
	Quorum     apiclient.QuorumService
	Fence      apiclient.FenceService
	Groups     apiclient.GroupService
	Resources  apiclient.ResourceService
	Signals    apiclient.SignalService
	Attributes apiclient.NodeAttributeService
	Types      apiclient.TypeService
	Config     apiclient.ConfigService
	Events     apiclient.EventService
	Notifiers  apiclient.NotifierService
	Explain    apiclient.ExplainService
	Maps       apiclient.MapService
	Simulate   apiclient.SimulateService
	Operations apiclient.OperationService
	Runs       apiclient.RunService
	ClusterFS  apiclient.ClusterFSService
	Lockspaces apiclient.LockspaceService
	Global     apiclient.GlobalService
	Recipes    apiclient.RecipeService
	Machine    apiclient.MachineService
	Contents   apiclient.ContentService
}

// Dial makes clients for the address that was asked for. It connects with the
// first call.
func (a *App) Dial() (*Client, error) {
	address := a.address()
	h, base, err := a.transportToSite(address)
	if err != nil {
		return nil, err
	}
	return &Client{
		Address:    address,
		conn:       apiclient.NewConn(h, base),
		Cluster:    apiclient.NewClusterService(h, base),
		Users:      apiclient.NewUserService(h, base),
		SignIn:     apiclient.NewSignInService(h, base),
		Nodes:      apiclient.NewNodeService(h, base),
		Links:      apiclient.NewLinkService(h, base),
		Quorum:     apiclient.NewQuorumService(h, base),
		Contents:   apiclient.NewContentService(h, base),
		Fence:      apiclient.NewFenceService(h, base),
		Groups:     apiclient.NewGroupService(h, base),
		Resources:  apiclient.NewResourceService(h, base),
		Signals:    apiclient.NewSignalService(h, base),
		Attributes: apiclient.NewNodeAttributeService(h, base, agentOptions()...),
		Types:      apiclient.NewTypeService(h, base),
		Config:     apiclient.NewConfigService(h, base),
		Events:     apiclient.NewEventService(h, base),
		Notifiers:  apiclient.NewNotifierService(h, base),
		Explain:    apiclient.NewExplainService(h, base),
		Maps:       apiclient.NewMapService(h, base),
		Simulate:   apiclient.NewSimulateService(h, base),
		Operations: apiclient.NewOperationService(h, base),
		Runs:       apiclient.NewRunService(h, base),
		ClusterFS:  apiclient.NewClusterFSService(h, base),
		Lockspaces: apiclient.NewLockspaceService(h, base),
		Global:     apiclient.NewGlobalService(h, base),
		Recipes:    apiclient.NewRecipeService(h, base),
		Machine:    apiclient.NewMachineService(h, base),
	}, nil
}

func (a *App) address() string { return cmp.Or(a.API, os.Getenv("HOLDFAST_API"), DefaultAPI) }

func (a *App) transportToSite(address string) (*http.Client, string, error) {
	h, base, err := a.Transport(address)
	if err == nil && a.Site != "" {
		h.Transport = toSite{a.Site, h.Transport}
	}
	return h, base, err
}

// toSite asks the daemon to pass each call on to another site.
type toSite struct {
	site string
	next http.RoundTripper
}

func (t toSite) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(terms.SiteHeader, t.site)
	return t.next.RoundTrip(r)
}

// restartPatience is how long a command waits for a daemon that is starting.
const restartPatience = time.Second

// isStarting says whether a socket is about to be served. Either its daemon has died a moment ago, and is started
// again at once. Or the node has just booted, and guard is starting its first clusterd.
func isStarting(socket string, err error) bool {
	if errors.Is(err, unix.ENOENT) && filepath.Base(socket) == filepath.Base(DefaultAPI) {
		_, err := os.Stat(filepath.Join(filepath.Dir(socket), "guard.sock"))
		return err == nil
	}
	return errors.Is(err, unix.ECONNREFUSED)
}

func (a *App) Transport(address string) (*http.Client, string, error) {
	socket, isSocket := strings.CutPrefix(address, "unix:")
	if isSocket || strings.HasPrefix(address, "/") || strings.HasPrefix(address, ".") {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			for end := time.Now().Add(restartPatience); ; {
				c, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
				if !isStarting(socket, err) || time.Now().After(end) {
					return c, err
				}
				select {
				case <-ctx.Done():
					return nil, err
				case <-time.After(20 * time.Millisecond):
				}
			}
		}
		// the name is not looked up
		return &http.Client{Transport: &http.Transport{DialContext: dial}}, "http://holdfast", nil
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return nil, "", Usage("%q is not an API address; use the path of a unix socket, or https://HOST:PORT", address)
	}
	dir := cmp.Or(a.ClientDir, os.Getenv("HOLDFAST_CLIENT_DIR"))
	if dir == "" {
		return nil, "", &Failure{Code: errcode.Usage,
			Message: "https needs a client certificate of the cluster: name its directory with --client-dir",
			Next:    "holdfast cluster client NAME --authority DIR --out DIR makes one"}
	}
	cfg, err := identity.LoadClient(dir)
	if err != nil {
		return nil, "", &Failure{Code: errcode.NotAllowed, Message: err.Error()}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true}}, "https://" + u.Host,
		nil
}

// Call makes one call with a limit, and turns its error into a failure.
func Call[Q, R any](
	ctx context.Context, c *Client, f func(context.Context, *Q) (*R, error), q *Q,
) (*R, error) {
	ctx, cancel := context.WithTimeout(ctx, CallLimit)
	defer cancel()
	r, err := f(ctx, q)
	if connect.CodeOf(err) == connect.CodeCanceled && ctx.Err() == nil || c.hungUp(err) { // not by us
		return nil, &Failure{Code: errcode.NotAllowed,
			Message: fmt.Sprintf("the daemon at %s has closed the connection", c.Address),
			Next:    "its log says why; it may refuse this certificate"}
	}
	if err != nil {
		return nil, c.Failed(err)
	}
	return r, nil
}

// NotThere is the failure for a name of which this program has found out that it does not exist.
func NotThere(what, name string, names []string) *Failure { return failure.NotThere(what, name, names) }

// WithClient makes what a command does from what it does with a client.
func (a *App) WithClient(
	f func(ctx context.Context, c *Client, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.Dial()
		if err != nil {
			return err
		}
		return f(cmd.Context(), c, args)
	}
}

// hungUp: a node ends the connections of those whose certificate it does not accept, after the handshake and without a
// word.
func (c *Client) hungUp(err error) bool {
	if err == nil || !strings.HasPrefix(c.Address, "https:") {
		return false
	}
	is := func(target error) bool { return errors.Is(err, target) }
	return is(io.EOF) || is(io.ErrUnexpectedEOF) || is(unix.EPIPE) || is(unix.ECONNRESET) ||
		strings.Contains(err.Error(), "server closed idle connection") // of net/http, without a name
}

// Failed turns the error of a call into a failure.
func (c *Client) Failed(err error) error {
	var e *connect.Error
	if !errors.As(err, &e) {
		return err
	}
	if d := DetailOf(e); d != nil {
		f := &Failure{Code: d.GetCode(), Message: e.Message(), Next: d.GetNextStep(), Tags: calltag.Of(e)}
		for _, fault := range d.GetFaults() {
			f.Faults = append(f.Faults, LocalFault(fault).String())
		}
		return f
	}
	switch {
	case errors.Is(err, fs.ErrPermission):
		return &Failure{Code: errcode.NotAllowed, Message: fmt.Sprintf("the daemon at %s does not talk to this user",
			c.Address), Next: "run the command as root, or have an administrator add this user: holdfast user add"}
	case e.Code() == connect.CodeResourceExhausted:
		return &Failure{Code: errcode.BadRequest, Message: "the request is too large: " + e.Message(),
			Next: "send fewer documents at once"}
	case e.Code() == connect.CodeCanceled:
		return context.Canceled
	case e.Code() == connect.CodeDeadlineExceeded:
		return &Failure{Code: errcode.Unknown, Message: fmt.Sprintf("the daemon at %s did not answer in %s", c.Address,
			CallLimit), Next: "try again, or ask another node"}
	case e.Code() == connect.CodeUnavailable && c.Address == DefaultAPI && !admin.IsNode():
		return &Failure{Code: errcode.Unreachable,
			Message: "no daemon answers at " + c.Address + ": this machine is in no cluster",
			Next:    WithoutNode() + ", or name a node's API with --api or HOLDFAST_API"}
	case e.Code() == connect.CodeUnavailable || e.Code() == connect.CodeUnknown:
		return &Failure{Code: errcode.Unreachable,
			Message: fmt.Sprintf("no daemon answers at %s: %s", c.Address, e.Message()),
			Next: cmp.Or(c.start,
				"start it with systemctl start holdfast, or name another node's API with --api or HOLDFAST_API")}
	case e.Code() == connect.CodeUnimplemented && !connect.IsWireError(e):
		return c.tooOld()
	}
	return &Failure{Code: errcode.Internal, Message: e.Message()}
}

func DetailOf(e *connect.Error) *v1.ErrorDetail {
	for _, d := range e.Details() {
		if v, err := d.Value(); err == nil {
			if detail, ok := v.(*v1.ErrorDetail); ok {
				return detail
			}
		}
	}
	return nil
}

const DefaultStateDir = admin.DefaultStateDir

// agentOptions mark the calls of an OCF agent.
func agentOptions() []connect.ClientOption {
	if os.Getenv("OCF_RESOURCE_INSTANCE") == "" {
		return nil
	}
	return []connect.ClientOption{audit.AsAgent}
}

// WithoutNode says what to type on a machine that is in no cluster.
func WithoutNode() string {
	if _, err := os.Stat("/var/lib/holdfast-arbiter/arbiter.db"); err == nil {
		return "it is an arbiter: run holdfast arbiter status"
	}
	return "make or join one with holdfast setup"
}
