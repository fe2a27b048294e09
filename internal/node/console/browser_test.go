package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
)

// TestBrowser lets a browser go through console/tests/memory.test.ts.
func TestBrowser(t *testing.T) {
	needPackages(t)
	// No apply would take this name. The page must not rely on that.
	const markup = `<img src=x onerror="alert(1)">/#%`
	groups := []string{markup}
	for i := 1; i < 1000; i++ {
		groups = append(groups, fmt.Sprintf("g%04d", i))
	}
	small, large := newRig(t, 2, "web"), newRig(t, 64, groups...)
	small.provider(func(map[string]any) {})
	control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ticket":
			fmt.Fprint(w, large.ticket(root).Ticket)
		case "/move":
			large.change(func(s *statepb.State) { apifake.Runs(s, "g0999", "n2") })
		case "/cut":
			large.n1.transport.Close()
		case "/heal":
			large.n1.listen(t, strings.TrimPrefix(large.n1.url, "https://"))
		}
	}))
	defer control.Close()
	t.Setenv("SMALL", small.n1.url)
	t.Setenv("CLIENT", filepath.Join(small.dir, "alice"))
	t.Setenv("LARGE", large.n1.url)
	t.Setenv("CONTROL", control.URL)
	t.Setenv("MARKUP", markup)
	npm(t, "run", "--silent", "test:memory")
}
