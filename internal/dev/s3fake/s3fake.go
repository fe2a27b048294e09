// Package s3fake is a bucket on the loopback interface that fails as it is told. It has versions and Object Lock, sends
// lists in small pages, and checks no signature.
package s3fake

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// What a client needs.
const (
	Bucket = "backups"
	KeyID  = "the-key-id"
	Secret = "the-secret-word"
)

const pageLength = 3

// A Fault answers a request in place of the bucket, or returns false. serve is the bucket.
type Fault func(w http.ResponseWriter, q *http.Request, serve http.HandlerFunc) bool

type version struct {
	key, id        string
	data           []byte
	isMarker       bool
	stored, locked time.Time
}

// A Server has one bucket.
type Server struct {
	URL       string
	versioned bool

	mu sync.Mutex
	// versions are sorted by key, the newest of each first.
	versions []*version
	count    int
	ahead    time.Duration
	fault    Fault
}

// Start one until the test ends.
func Start(t testing.TB, versioned bool) *Server {
	s := &Server{versioned: versioned}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		s.mu.Lock()
		fault := s.fault
		w.Header().Set("Date", s.now().Format(http.TimeFormat))
		s.mu.Unlock()
		if fault == nil || !fault(w, q, s.serve) {
			s.serve(w, q)
		}
	}))
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Credentials returns the text of a file for it.
func (s *Server) Credentials() string {
	return fmt.Sprintf("endpoint_url=%s\naws_access_key_id=%s\naws_secret_access_key=%s\n", s.URL, KeyID, Secret)
}

// SetFault takes nil for none.
func (s *Server) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Advance its clock.
func (s *Server) Advance(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += d
}

// Keys returns that of each version.
func (s *Server) Keys() (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.versions {
		keys = append(keys, v.key)
	}
	return keys
}

func (s *Server) now() time.Time { return time.Now().Add(s.ahead).UTC() }

// Refuse a request. Like real stores, it repeats who has asked.
func Refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no, %s</Message></Error>", code, KeyID)
}

func (s *Server) serve(w http.ResponseWriter, q *http.Request) {
	body, err := io.ReadAll(q.Body)
	if err != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	bucket, key, _ := strings.Cut(q.URL.Path[1:], "/")
	query := q.URL.Query()
	i := slices.IndexFunc(s.versions, func(v *version) bool {
		return v.key == key && cmp.Or(query.Get("versionId"), v.id) == v.id
	})
	switch {
	case !strings.Contains(q.Header.Get("Authorization"), "Credential="+KeyID+"/"):
		Refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case bucket != Bucket:
		Refuse(w, http.StatusNotFound, "NoSuchBucket")
	case query.Has("versioning") && s.versioned:
		fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	case query.Has("versioning"):
		fmt.Fprint(w, "<VersioningConfiguration/>")
	case key == "":
		s.list(w, q)
	case q.Method == http.MethodPut && !query.Has("retention"):
		until, _ := time.Parse(time.RFC3339, q.Header.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		s.add(&version{key: key, data: body, locked: until})
	case q.Method == http.MethodDelete:
		s.delete(w, key, i, query.Has("versionId"))
	case i < 0 || s.versions[i].isMarker:
		Refuse(w, http.StatusNotFound, "NoSuchKey")
	case query.Has("retention"):
		retention(w, s.versions[i], body)
	default:
		w.Header().Set("ETag", `"0"`)
		http.ServeContent(w, q, "", s.versions[i].stored, bytes.NewReader(s.versions[i].data))
	}
}

func (s *Server) add(v *version) {
	s.count++
	v.id, v.stored = strconv.Itoa(s.count), s.now()
	if !s.versioned {
		s.versions = slices.DeleteFunc(s.versions, func(old *version) bool { return old.key == v.key })
	}
	i, _ := slices.BinarySearchFunc(s.versions, v, func(a, b *version) int { return strings.Compare(a.key, b.key) })
	s.versions = slices.Insert(s.versions, i, v)
}

func (s *Server) delete(w http.ResponseWriter, key string, i int, byVersion bool) {
	switch {
	case s.versioned && !byVersion:
		s.add(&version{key: key, isMarker: true})
	case i < 0:
	case s.versions[i].locked.After(s.now()):
		Refuse(w, http.StatusForbidden, "AccessDenied")
		return
	default:
		s.versions = slices.Delete(s.versions, i, i+1)
	}
	w.WriteHeader(http.StatusNoContent)
}

func retention(w http.ResponseWriter, v *version, body []byte) {
	var asked struct{ RetainUntilDate time.Time }
	switch {
	case xml.Unmarshal(body, &asked) != nil:
		fmt.Fprintf(w, "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>",
			v.locked.Format(time.RFC3339))
	case asked.RetainUntilDate.Before(v.locked):
		Refuse(w, http.StatusForbidden, "AccessDenied")
	default:
		v.locked = asked.RetainUntilDate
	}
}

func (s *Server) list(w http.ResponseWriter, q *http.Request) {
	query := q.URL.Query()
	afterKey, afterID := cmp.Or(query.Get("key-marker"),
		query.Get("continuation-token")), query.Get("version-id-marker")
	var page []*version
	passed := false
	for _, v := range s.versions {
		if strings.HasPrefix(v.key, query.Get("prefix")) && (v.key > afterKey || passed) {
			page = append(page, v)
		}
		passed = passed || v.key == afterKey && v.id == afterID
	}
	root, entry := "ListBucketResult", "Contents"
	if query.Has("versions") {
		root, entry = "ListVersionsResult", "Version"
	}
	fmt.Fprintf(w, "<%s><IsTruncated>%t</IsTruncated>", root, len(page) > pageLength)
	if len(page) > pageLength {
		page = page[:pageLength]
		last := page[pageLength-1]
		next := "<NextContinuationToken>%[1]s</NextContinuationToken>"
		if query.Has("versions") {
			next = "<NextKeyMarker>%[1]s</NextKeyMarker><NextVersionIdMarker>%[2]s</NextVersionIdMarker>"
		}
		fmt.Fprintf(w, next, last.key, last.id)
	}
	for _, v := range page {
		tag := entry
		if v.isMarker {
			tag = "DeleteMarker"
		}
		fmt.Fprintf(w,
			"<%s><Key>%s</Key><VersionId>%s</VersionId><Size>%d</Size><LastModified>%s</LastModified></%[1]s>",
			tag, v.key, v.id, len(v.data), v.stored.Format(time.RFC3339Nano))
	}
	fmt.Fprintf(w, "</%s>", root)
}
