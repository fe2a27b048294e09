package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

func TestVerifiedEmail(t *testing.T) {
	for want, all := range map[bool][]map[string]any{
		true:  {{"email_verified": true}, {"email_verified": "true"}, {"tid": "t"}, {"tid": "t", "xms_edov": true}},
		false: {{}, {"email_verified": false, "tid": "t"}, {"tid": "t", "xms_edov": false}},
	} {
		for _, claims := range all {
			if verifiedEmail(claims) != want {
				t.Errorf("%v: want %v", claims, want)
			}
		}
	}
}

func TestUserInfo(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"sub": "4711", "email": "alice@example.org"}`)
	}))
	defer srv.Close()
	d := &discovery{Provider: (&oidc.ProviderConfig{UserInfoURL: srv.URL}).NewProvider(t.Context())}
	tokens := &oauth2.Token{AccessToken: "x"}
	claims, err := d.userInfo(t.Context(), tokens, "4711", map[string]any{"email_verified": true})
	if err != nil || claims["email"] != "alice@example.org" || verifiedEmail(claims) {
		t.Errorf("%v, %v", claims, err)
	}
	if _, err := d.userInfo(t.Context(), tokens, "another", map[string]any{}); err == nil {
		t.Error("UserInfo about another user counts")
	}
}
