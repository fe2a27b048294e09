package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestAuditNamesTheLogin(t *testing.T) {
	s := newShop(t)
	srv := httptest.NewServer(api.NewHandler(s.Node, func(r *http.Request) api.Caller {
		return api.Root(r).UsedBy("alice")
	}))
	defer srv.Close()
	answer(t, v1.NewGroupServiceClient(srv.Client(), srv.URL).Freeze, &v1.FreezeGroupRequest{Group: "web"})
	if got := s.audits(); len(got) != 1 || !strings.HasPrefix(got[0], "audit.done alice as root from ") {
		t.Error(got)
	}
	if me := answer(t, v1.NewUserServiceClient(srv.Client(), srv.URL).Whoami, &v1.WhoamiRequest{}); me.Who != "root" {
		t.Errorf("scripts are told %q", me.Who)
	}
}
