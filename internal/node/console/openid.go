package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

const (
	callbackPath = "/console/openid/callback"
	// attemptCookie ties the provider's answer to the browser that has asked.
	attemptCookie = "__Host-holdfast-openid"
	attemptFor    = 10 * time.Minute
	// providerPatience bounds each request to the provider.
	providerPatience = 10 * time.Second
	// What the provider has said about itself counts for so long, and its silence for so long.
	discoveredFor, undiscoveredFor = 10 * time.Minute, 5 * time.Second
)

// An attempt to sign in by the authorization code flow, with PKCE.
type attempt struct {
	State, Nonce, Verifier string
	Expires                int64
}

// provider remembers the last discovery, so that strangers can't make the node ask again and again.
type provider struct {
	mu    sync.Mutex
	of    *v1.OpenId
	until time.Time
	found *discovery
	err   error
}

type discovery struct {
	*oidc.Provider
	client *http.Client
	secret string
}

func (c *Console) discovered(settings *v1.OpenId) (*discovery, error) {
	if settings == nil {
		return nil, errors.New("the cluster has no provider")
	}
	p := &c.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	if !proto.Equal(p.of, settings) || c.Now().After(p.until) {
		p.found, p.err = discover(settings)
		p.of, p.until = settings, c.Now().Add(discoveredFor)
		if p.err != nil {
			p.until = c.Now().Add(undiscoveredFor)
			c.Log.Warn("the provider of OpenID Connect can't be used", "issuer", settings.GetIssuer(), "error", p.err)
		}
	}
	return p.found, p.err
}

func discover(settings *v1.OpenId) (d *discovery, err error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	d = &discovery{client: &http.Client{Transport: transport, Timeout: providerPatience}}
	if file := settings.GetCaFile(); file != "" {
		raw, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(raw) {
			return nil, fmt.Errorf("%s holds no certificate", file)
		}
	}
	if file := settings.GetClientSecretFile(); file != "" {
		raw, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		line, _, _ := strings.Cut(strings.TrimPrefix(string(raw), "\ufeff"), "\n")
		d.secret = strings.TrimSpace(line)
	}
	d.Provider, err = oidc.NewProvider(oidc.ClientContext(context.Background(), d.client), settings.GetIssuer())
	return d, err
}

func (d *discovery) flow(r *http.Request, settings *v1.OpenId) *oauth2.Config {
	return &oauth2.Config{ClientID: settings.GetClientId(), ClientSecret: d.secret, Endpoint: d.Endpoint(),
		RedirectURL: "https://" + r.Host + callbackPath, Scopes: []string{oidc.ScopeOpenID, "profile", "email"}}
}

func backToPage(w http.ResponseWriter, r *http.Request, fragment string) {
	http.Redirect(w, r, "/#"+fragment, http.StatusSeeOther)
}

func (c *Console) toProvider(w http.ResponseWriter, r *http.Request) {
	settings := stateOf(r).GetCluster().GetConsole().GetOpenid()
	a := attempt{rand.Text(), rand.Text(), oauth2.GenerateVerifier(), c.Now().Add(attemptFor).UnixMilli()}
	d, err := c.discovered(settings)
	sealed, sealErr := c.seal(forProvider, a)
	if cmp.Or(err, sealErr) != nil {
		backToPage(w, r, "problem="+badProvider)
		return
	}
	setCookie(w, attemptCookie, sealed, attemptFor)
	to := d.flow(r, settings).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier))
	http.Redirect(w, r, to, http.StatusSeeOther)
}

func (c *Console) fromProvider(w http.ResponseWriter, r *http.Request) {
	setCookie(w, attemptCookie, "", -time.Second)
	st := stateOf(r)
	settings := st.GetCluster().GetConsole().GetOpenid()
	name, err := c.vouchedFor(r, settings)
	if err != nil {
		if c.guesses.worthAnEvent(c.Now()) {
			c.Log.Warn("a sign-in by OpenID Connect has failed", "from", from(r), "error", audit.Line(err.Error()))
		}
		backToPage(w, r, "problem="+badProvider)
		return
	}
	user := name
	if users := settings.GetUsers(); len(users) > 0 {
		user = users[name]
	}
	if st.GetUsers()[user] == nil {
		if c.guesses.worthAnEvent(c.Now()) {
			who := audit.Line(fmt.Sprintf("%q of the provider", name))
			c.record(audit.Describe(who, from(r), audit.SignIn, nil).Refused("that is not a user of this cluster"))
		}
		backToPage(w, r, "problem="+badUser)
		return
	}
	secret, _ := c.issue(sessionOf(st, api.Caller{User: user, Who: "user " + user}), "OpenID Connect")
	backToPage(w, r, "ticket="+secret)
}

// vouchedFor is the name that the provider gives the person behind a callback.
func (c *Console) vouchedFor(r *http.Request, settings *v1.OpenId) (string, error) {
	var a attempt
	answer := r.URL.Query()
	cookie, err := r.Cookie(attemptCookie)
	if err != nil || c.unseal(forProvider, cookie.Value, &a) != nil || c.Now().UnixMilli() > a.Expires ||
		a.State != answer.Get("state") {
		return "", errors.New("this browser has not begun the sign-in, or it has expired")
	}
	if refusal := answer.Get("error"); refusal != "" {
		return "", fmt.Errorf("the provider says: %s %s", refusal, answer.Get("error_description"))
	}
	d, err := c.discovered(settings)
	if err != nil {
		return "", err
	}
	ctx := oidc.ClientContext(r.Context(), d.client)
	tokens, err := d.flow(r, settings).Exchange(ctx, answer.Get("code"), oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return "", err
	}
	raw, _ := tokens.Extra("id_token").(string)
	token, err := d.Verifier(&oidc.Config{ClientID: settings.GetClientId(), Now: c.Now}).Verify(ctx, raw)
	if err != nil {
		return "", err
	}
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return "", err
	}
	if token.Nonce != a.Nonce {
		return "", errors.New("the token belongs to another sign-in")
	}
	claim := cmp.Or(settings.GetUserClaim(), "sub")
	if claims[claim] == nil && d.UserInfoEndpoint() != "" {
		if claims, err = d.userInfo(ctx, tokens, token.Subject, claims); err != nil {
			return "", err
		}
	}
	switch name, _ := claims[claim].(string); {
	case name == "":
		return "", fmt.Errorf("the provider sends no claim %s", claim)
	case claim == "email" && !verifiedEmail(claims):
		return "", fmt.Errorf("the provider has not verified the address %s", name)
	default:
		return name, nil
	}
}

// userInfo adds the claims that some providers leave out of the token, such as Authelia and Zitadel.
func (d *discovery) userInfo(
	ctx context.Context, tokens *oauth2.Token, subject string, claims map[string]any,
) (map[string]any, error) {
	info, err := d.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject {
		return nil, errors.New("the provider's UserInfo is about another user than its token")
	}
	delete(claims, "email_verified") // it must come from where the address does
	return claims, info.Claims(&claims)
}

// verifiedEmail says whether the provider vouches for the claim email. Entra ID, whose tokens name a tenant, sends no
// email_verified. There only the issuer's own tenant sets addresses, and xms_edov may doubt one.
func verifiedEmail(claims map[string]any) bool {
	yes := func(v any) bool { return v == true || v == "true" || v == "1" }
	if said, ok := claims["email_verified"]; ok {
		return yes(said)
	}
	if said, ok := claims["xms_edov"]; ok {
		return yes(said)
	}
	return claims["tid"] != nil
}
