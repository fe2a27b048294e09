package api

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/siteops"
	"github.com/holdfast-ha/holdfast/internal/node/sitenet"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

// Joining other clusters, and passing calls on to them.

// SiteHeader names the site that is to answer a call.
const SiteHeader = terms.SiteHeader

// siteTokenLife is how long a token works.
const siteTokenLife = time.Hour

// A SiteBackend reaches other sites.
type SiteBackend interface {
	Sites() *sitenet.Net
	// PlanSites calls the API of this site, which has that name, and of the others.
	PlanSites(here string) siteplan.Sites
}

type globalServer struct{ *server }

func sitesCommand(c *statepb.ChangeSites) *statepb.Command {
	return &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: c}}
}

func joinCommand(j *statepb.JoinSite) *statepb.Command {
	return sitesCommand(&statepb.ChangeSites{What: &statepb.ChangeSites_Join{Join: j}})
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}

func hashOfSecret(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// becomeSite gives the cluster a key, and these addresses unless there are none.
func (s *server) becomeSite(ctx context.Context, addresses []string) (*look, error) {
	if err := sitenet.CheckAddresses(addresses); err != nil {
		return nil, fail(CodeBadRequest, "", "%v", err)
	}
	seed := &statepb.ChangeSites_Seed{Seed: randomBytes(ed25519.SeedSize)}
	if err := s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: seed})); err != nil {
		return nil, err
	}
	if len(addresses) > 0 {
		if err := s.setSiteAddresses(ctx, "", addresses); err != nil {
			return nil, err
		}
	}
	return s.look(ctx)
}

func (s *server) setSiteAddresses(ctx context.Context, site string, addresses []string) error {
	set := &statepb.ChangeSites_SetAddresses{SetAddresses: &statepb.SiteAddresses{Name: site, Addresses: addresses}}
	return s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: set}))
}

func (l *look) site(name string) *v1.GlobalSite {
	all := sites.Sites(l.State, l.local.Version)
	if i := slices.IndexFunc(all, func(s *v1.GlobalSite) bool { return s.GetName() == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func (s *globalServer) Invite(
	ctx context.Context, req *connect.Request[v1.InviteClusterRequest],
) (*connect.Response[v1.InviteClusterResponse], error) {
	replicaTokens, err := s.inviteDiskGroups(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	l, err := s.becomeSite(ctx, req.Msg.GetAddresses())
	if err != nil {
		return nil, err
	}
	name, secret, expires := l.GetCluster().GetName(), randomBytes(32), s.now().Add(siteTokenLife).UnixMilli()
	token, err := sitenet.FormatToken(&sitespb.Token{
		Name: name, Key: state.SiteKey(l.GetSites().GetSeed()), Addresses: sites.Addresses(l.State), Secret: secret,
		ReplicaTokens: replicaTokens,
	})
	if err != nil {
		return nil, Answered(err)
	}
	invitation := &statepb.SiteInvitation{Hash: hashOfSecret(secret), ExpiresMs: expires}
	invite := &statepb.ChangeSites_Invite{Invite: invitation}
	if err := s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: invite})); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.InviteClusterResponse{
		Token: token, ExpiresMs: expires, Site: l.site(name), DiskGroups: req.Msg.GetDiskGroups(),
	}), nil
}

// inviteDiskGroups returns the tokens that the cluster's own is to carry along.
func (s *globalServer) inviteDiskGroups(ctx context.Context, q *v1.InviteClusterRequest) (map[string]string, error) {
	if err := sitenet.CheckAddresses(q.GetAddresses()); err != nil {
		return nil, fail(CodeBadRequest, "", "%v", err)
	}
	st, err := s.b.State(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	site := siteops.ReplicaSite(st.GetCluster().GetName(), q.GetAddresses())
	vold := s.host().Daemon(RunCallerOf(ctx), operation.Target{Volumes: true})
	tokens := map[string]string{}
	maps.Copy(tokens, q.GetReplicaTokens())
	for _, group := range q.GetDiskGroups() {
		m, err := operation.Ask[v1.InviteSiteResponse](ctx, vold, &v1.InviteSiteRequest{Group: group, Site: site})
		if err != nil {
			return nil, RunError(err)
		}
		tokens[group] = m.GetToken()
	}
	return tokens, nil
}

func (s *globalServer) Join(
	ctx context.Context, req *connect.Request[v1.JoinClusterRequest],
) (*connect.Response[v1.JoinClusterResponse], error) {
	token, err := sitenet.ParseToken(req.Msg.GetToken())
	if err != nil {
		return nil, fail(CodeBadRequest, "holdfast site join at the other site prints one", "%v", err)
	}
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if refused := state.MayJoin(l.State, token.GetName(), token.GetKey()); refused != nil {
		return nil, fail(refused.Code, "", "%v", refused)
	}
	if l, err = s.becomeSite(ctx, req.Msg.GetAddresses()); err != nil {
		return nil, err
	}
	name := l.GetCluster().GetName()
	own := &sitespb.Join{Name: name, Addresses: sites.Addresses(l.State), Secret: token.GetSecret()}
	if err := sitenet.Join(ctx, l.GetSites(), token, own); err != nil {
		return nil, fail(CodeConflict, "the sites need TCP port 7951 between their nodes",
			"site %s has not admitted this one: %v", token.GetName(), err)
	}
	join := &statepb.JoinSite{Name: token.GetName(), Key: token.GetKey(), Addresses: token.GetAddresses()}
	if err := s.submit(ctx, joinCommand(join)); err != nil {
		return nil, err
	}
	if l, err = s.look(ctx); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.JoinClusterResponse{Local: l.site(name), Remote: l.site(token.GetName())}), nil
}

// AdmitSite is the other end of a join. The caller has proved its key.
func AdmitSite(ctx context.Context, b Backend, key []byte, j *sitespb.Join, now time.Time) error {
	if err := sitenet.CheckSite(j.GetName(), j.GetAddresses()); err != nil {
		return err
	}
	st, err := b.State(ctx)
	if err != nil {
		return err
	}
	// Anybody can call, so only who has a token may cause a command.
	hash := hashOfSecret(j.GetSecret())
	again := bytes.Equal(st.GetSites().GetPeers()[j.GetName()].GetKey(), key)
	if _, invited := st.GetSites().GetInvitations()[hash]; !invited && !again {
		return errors.New("the token was used already, or is unknown: make another with holdfast site join")
	}
	join := &statepb.JoinSite{Name: j.GetName(), Key: key, Addresses: j.GetAddresses(), Hash: hash}
	c := joinCommand(join)
	c.TimeMs = now.UnixMilli()
	_, err = b.Submit(ctx, c)
	return err
}

func (s *globalServer) Remove(
	ctx context.Context, req *connect.Request[v1.RemoveClusterRequest],
) (*connect.Response[v1.RemoveClusterResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	site := l.site(req.Msg.GetName())
	remove := &statepb.ChangeSites_Remove{Remove: req.Msg.GetName()}
	if err := s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: remove})); err != nil {
		return nil, err
	}
	resp := &v1.RemoveClusterResponse{}
	resp.Pairings, resp.Incomplete = s.pairingsWith(ctx, site)
	return connect.NewResponse(resp), nil
}

func (s *globalServer) SetAddresses(
	ctx context.Context, req *connect.Request[v1.SetClusterAddressesRequest],
) (*connect.Response[v1.SetClusterAddressesResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	site, addresses := req.Msg.GetName(), req.Msg.GetAddresses()
	if site == "" || site == l.GetCluster().GetName() {
		site, err = "", sitenet.CheckAddresses(addresses)
	} else {
		err = sitenet.CheckSite(site, addresses)
	}
	if err != nil {
		return nil, fail(CodeBadRequest, "", "%v", err)
	}
	if err := s.setSiteAddresses(ctx, site, addresses); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.SetClusterAddressesResponse{}), nil
}

func (s *globalServer) SetRole(
	ctx context.Context, req *connect.Request[v1.SetClusterRoleRequest],
) (*connect.Response[v1.SetClusterRoleResponse], error) {
	set := &statepb.ChangeSites_SetRole{SetRole: &statepb.SiteRole{Name: req.Msg.GetName(), Role: req.Msg.GetRole()}}
	if err := s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: set})); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.SetClusterRoleResponse{}), nil
}

// passOn has another site answer a call. That site judges the caller's rights.
func (d *door) passOn(w http.ResponseWriter, r *http.Request, caller Caller) {
	site := r.Header.Get(SiteHeader)
	r.Header.Del(SiteHeader)
	refuse := func(err error) { _ = connect.NewErrorWriter().Write(w, r, err) } // the caller may have gone
	if !caller.known {
		refuse(fail(CodeNotAllowed, "", "%s is not a user of this cluster", caller.Who))
		return
	}
	if caller.below(administrator) { // a third site would see this site's role instead
		refuse(fail(CodeRole, "call that site directly", "%s may not call other sites through this one", caller.Who))
		return
	}
	var handler http.Handler
	if b, ok := d.b.(SiteBackend); ok {
		login, _ := splitWho(caller.Who)
		handler = b.Sites().PassOn(site, sitenet.Caller{Root: caller.Trusted, User: caller.User, Login: login},
			func(_ http.ResponseWriter, _ *http.Request, err error) {
				refuse(fail(CodeUnreachable, "holdfast site list shows its addresses", "site %s does not answer: %v",
					site, err))
			})
	}
	if handler == nil {
		refuse(fail(CodeNotFound, "holdfast site list shows all", "there is no other site %q", echoed(site)))
		return
	}
	r = r.Clone(r.Context())
	r.Header.Del("Authorization") // with a session, the other site could act here in the caller's name
	handler.ServeHTTP(w, r)
}
