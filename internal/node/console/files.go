package console

import (
	"bytes"
	"compress/gzip"
	"embed"
	"io"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"sync"

	"github.com/holdfast-ha/holdfast/api"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

//go:embed dist
var built embed.FS

var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8",
}

// compressed has a function for each file that has been asked for.
var compressed sync.Map

func send(w http.ResponseWriter, r *http.Request, name string) {
	content, err := built.ReadFile("dist/" + name)
	if err != nil {
		w.Header().Set("Cache-Control", "no-store")
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", contentTypes[path.Ext(name)])
	w.Header().Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		plain := content
		once, _ := compressed.LoadOrStore(name, sync.OnceValue(func() []byte { return compress(plain) }))
		content = once.(func() []byte)()
		w.Header().Set("Content-Encoding", "gzip")
	}
	_, _ = w.Write(content)
}

func compress(content []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(content) // a buffer takes everything
	_ = z.Close()
	return b.Bytes()
}

// asset serves a file whose name has the hash of its content.
func asset(w http.ResponseWriter, r *http.Request) {
	if path.Ext(r.URL.Path) != ".txt" {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	send(w, r, "assets/"+r.PathValue("file"))
}

// schema serves what the editor suggests from. It is the same in all clusters.
func schema(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/schema+json")
	_, _ = io.WriteString(w, api.Schema)
}

// guestPath shows only the screen or the serial port of a guest. It has a policy of its own, since xterm.js makes style
// sheets, and noVNC makes pictures and cursors from what the guest sends.
const guestPath = "/guest"

// page may load nothing but the node's own files. Once signed in it may also call the other nodes; strangers do not
// learn their addresses.
func (c *Console) page(w http.ResponseWriter, r *http.Request) {
	nodes := ""
	if cookie, err := r.Cookie(pageCookie); err == nil {
		if _, err := c.session(r.Context(), forPage, cookie.Value); err == nil {
			all := stateOf(r).GetNodes()
			for _, name := range state.SortedKeys(all) {
				for _, l := range all[name].GetLinks() {
					// A content policy has no way to name an IPv6 address.
					if a, err := netip.ParseAddrPort(link.Endpoint(l.GetAddress())); err == nil && a.Addr().Is4() {
						nodes += " https://" + a.String()
					}
				}
			}
		}
	}
	looks := "style-src 'self'; img-src 'self'; "
	if r.URL.Path == guestPath {
		looks = "style-src 'self' 'unsafe-inline'; img-src 'self' data:; "
	}
	w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; "+looks+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "+
		"require-trusted-types-for 'script'; connect-src 'self'"+nodes)
	send(w, r, "index.html")
}
