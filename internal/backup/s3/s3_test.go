package s3

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/dev/s3fake"
)

const day = 24 * time.Hour

func init() { minio.DefaultRetryUnit, minio.DefaultRetryCap = time.Millisecond, 10*time.Millisecond }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A site is a repository in a bucket, and a volume.
type site struct {
	*testing.T
	options Options
	key     *repo.Key
	volume  []byte
}

func newSite(t *testing.T, endpoint, bucket string, lockDays int) *site {
	s := &site{T: t, key: must(repo.ParseKey(must(repo.NewKey()))), volume: make([]byte, 1<<20), options: Options{
		Endpoint: must(url.Parse(endpoint)), Bucket: bucket, Prefix: "a shop",
		KeyID: s3fake.KeyID, Secret: s3fake.Secret,
	}}
	must(repo.Init(t.Context(), s.bucket(), s.key, lockDays, repo.Options{}))
	return s
}

func (s *site) bucket() *Bucket { return must(Open(s.Context(), s.options)) }

func (s *site) open(asOf time.Time) *repo.Repository {
	noPause := func(context.Context, time.Duration) error { return nil }
	return must(repo.Open(s.Context(), s.bucket(), s.key,
		repo.Options{PackSize: 128 << 10, Sleep: noPause, AsOf: asOf}))
}

// backUp after a change of so many bytes.
func (s *site) backUp(r *repo.Repository, changed int) (repo.Backup, error) {
	must(rand.NewChaCha8([32]byte{s.volume[0], s.volume[1], 1}).Read(s.volume[:changed]))
	source := repo.Source{Volume: repo.Volume{Name: "data", Size: int64(len(s.volume))},
		Data: bytes.NewReader(s.volume)}
	return r.Backup(s.Context(), repo.Request{Sources: []repo.Source{source}})
}

func (s *site) requireNewest(r *repo.Repository, backups int, want []byte) {
	s.Helper()
	all := must(r.List(s.Context()))
	if len(all) != backups {
		s.Fatalf("it lists %d backups instead of %d", len(all), backups)
	}
	image := must(r.Image(must(r.Manifest(s.Context(), all[backups-1])), "data"))
	got := make([]byte, len(want))
	if must(image.Reader(s.Context()).ReadAt(got, 0)); !bytes.Equal(got, want) {
		s.Fatal("UNSAFE: the backup has other bytes")
	}
	if found := must(r.Verify(s.Context(), 100, nil)); len(found.Faults) > 0 {
		s.Fatalf("a verification finds %v", found.Faults)
	}
}

func (s *site) life() {
	r := s.open(time.Time{})
	must(s.backUp(r, 1<<20))
	must(s.backUp(r, 512<<10))
	pruned := must(r.Prune(s.Context(), repo.Pruning{Keep: must(repo.ParseKeep("1"))}))
	if len(pruned.Backups) != 1 || pruned.Packs < 4 {
		s.Fatalf("pruning has done %+v", pruned)
	}
	s.requireNewest(r, 1, s.volume)
}

// lockedLife overwrites and deletes each object with the cluster's own credentials, and then adds a backup (K7).
func (s *site) lockedLife(pass func()) {
	ctx, r, b := s.Context(), s.open(time.Time{}), s.bucket()
	first := must(s.backUp(r, 1<<20))
	good := bytes.Clone(s.volume)
	pass()
	names := []string{"config"}
	for _, folder := range []string{"packs", "manifests", "complete"} {
		must(0, b.List(ctx, folder, func(o store.Object) { names = append(names, o.Name) }))
	}
	for _, name := range names {
		if err := b.Delete(ctx, name); err != store.ErrLocked {
			s.Fatalf("UNSAFE: the deletion of %s says %v", name, err)
		}
		must(0, b.Put(ctx, name, []byte("junk"), time.Time{}))
		must(0, b.client.RemoveObject(ctx, s.options.Bucket, b.key(name), minio.RemoveObjectOptions{}))
	}
	pass() // a store may give the true version the time of its new lock
	now := must(b.Now(ctx))
	must(0, b.Lock(ctx, "config", now.Add(time.Hour))) // it is locked for longer
	must(0, b.Lock(ctx, "config", now.Add(40*day).Truncate(time.Second)))
	if until := b.lockedUntil(ctx, "config", must(b.versionOf(ctx, "config"))); until.Before(now.Add(39 * day)) {
		s.Fatalf("the lock ends at %v", until)
	}
	s.requireNewest(s.open(time.Time{}), 1, good)
	must(s.backUp(r, 512<<10))
	must(r.Prune(ctx, repo.Pruning{Keep: must(repo.ParseKeep("1"))}))
	s.requireNewest(s.open(time.Time{}), 2, s.volume)
	s.requireNewest(s.open(first.Stored.Add(time.Second)), 1, good)
}

func TestObjectLock(t *testing.T) {
	fake := s3fake.Start(t, true)
	s := newSite(t, fake.URL, s3fake.Bucket, 10)
	s.lockedLife(func() { fake.Advance(3 * day) })
	fake.Advance(30 * day)
	r := s.open(time.Time{})
	if pruned := must(r.Prune(t.Context(), repo.Pruning{Keep: must(repo.ParseKeep("1"))})); pruned.Packs == 0 {
		t.Fatalf("after the lock's end, pruning has done %+v", pruned)
	}
	s.requireNewest(r, 1, s.volume)
}

// TestFlakyStore throttles, hangs, loses answers and cuts them short, in turn.
func TestFlakyStore(t *testing.T) {
	for _, versioned := range []bool{false, true} {
		fake := s3fake.Start(t, versioned)
		s := newSite(t, fake.URL, s3fake.Bucket, 0)
		s.options.Patience = 500 * time.Millisecond
		var count atomic.Int64
		fake.SetFault(func(w http.ResponseWriter, q *http.Request, serve http.HandlerFunc) bool {
			switch n := count.Add(1); {
			case n == 12:
				must(io.Copy(io.Discard, q.Body))
				<-q.Context().Done()
			case n%7 == 0:
				s3fake.Refuse(w, http.StatusServiceUnavailable, "SlowDown")
			case n%11 == 0:
				serve(httptest.NewRecorder(), q)
				panic(http.ErrAbortHandler)
			case n%13 == 0 && q.Header.Get("Range") != "":
				serve(halfWriter{w}, q)
			default:
				return false
			}
			return true
		})
		s.life()
	}
}

type halfWriter struct{ http.ResponseWriter }

func (w halfWriter) Write(b []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(b[:len(b)/2])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func TestRefusals(t *testing.T) {
	fake := s3fake.Start(t, false)
	s := newSite(t, fake.URL, s3fake.Bucket, 0)
	r := s.open(time.Time{})
	refuse := func(method string, status int, code string) {
		fake.SetFault(func(w http.ResponseWriter, q *http.Request, _ http.HandlerFunc) bool {
			if q.Method == method {
				s3fake.Refuse(w, status, code)
			}
			return q.Method == method
		})
	}
	refuse(http.MethodDelete, 403, "AccessDenied") // K7
	must(s.backUp(r, 1<<20))
	good := bytes.Clone(s.volume)
	for _, c := range []struct {
		method      string
		status      int
		code, words string
	}{
		{http.MethodPut, 507, "XMinioStorageFull", "is full"},
		{http.MethodPut, 403, "AccessDenied", "may not do that"},
		{http.MethodPut, 503, "SlowDown", "busy"},
		{http.MethodGet, 500, "InternalError", "busy"},
		{http.MethodGet, 403, "RequestTimeTooSkewed", "clock"},
		{http.MethodGet, 403, "InvalidAccessKeyId", "does not accept the credentials"},
		{http.MethodGet, 404, "NoSuchBucket", "has no bucket"},
	} {
		refuse(c.method, c.status, c.code)
		_, err := s.backUp(r, 1<<20)
		if err == nil || !strings.Contains(err.Error(), c.words) || strings.Contains(err.Error(), s3fake.KeyID) {
			t.Errorf("%s gives %v", c.code, err)
		}
		fake.SetFault(nil)
		s.requireNewest(r, 1, good)
	}
	s.options.Prefix = "locked"
	if _, err := repo.Init(t.Context(), s.bucket(), s.key, 1, repo.Options{}); err != errNoLock {
		t.Errorf("a lock without versions gives %v", err)
	}
}

func TestInterruptedListFails(t *testing.T) {
	s := newSite(t, s3fake.Start(t, true).URL, s3fake.Bucket, 0)
	must(s.backUp(s.open(time.Time{}), 1<<20))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := s.bucket().List(ctx, "packs", func(store.Object) { cancel() }); err == nil {
		t.Error("a part of the list passes for all of it")
	}
}

func TestLimit(t *testing.T) {
	s := newSite(t, s3fake.Start(t, false).URL, s3fake.Bucket, 0)
	s.options.Limit = store.NewLimit(4 << 20)
	began := time.Now()
	if must(s.backUp(s.open(time.Time{}), 1<<20)); time.Since(began) < 200*time.Millisecond {
		t.Errorf("1 MiB at 4 MiB/s has taken %v", time.Since(began))
	}
}
