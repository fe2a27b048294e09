// Package s3 is the store that is a bucket. It speaks only to the endpoint that it is given, and looks for no
// credentials.
//
// Objects of a repository never change. So in a bucket with versions, the oldest version of a name is the true one:
// this store looks behind newer versions and delete markers.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// tries is how often a call other than Put is made before it fails.
const tries = 8

// Options say where a bucket is, and who asks.
type Options struct {
	Endpoint       *url.URL
	Bucket, Prefix string
	// Region is us-east-1 if it is empty.
	Region               string
	KeyID, Secret, Token string
	Limit                *store.Limit
	// Patience is how long a connection may be silent. 0: a minute.
	Patience time.Duration
}

// A Bucket implements [store.Store].
type Bucket struct {
	options Options
	// client repeats a request that has failed, and once does not (O4).
	client, once minio.Core
	transport    *transport
	// versions is nil if the bucket has none.
	versions *versions
}

// Open asks the bucket whether it has versions.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	b := &Bucket{options: o, transport: newTransport(cmp.Or(o.Patience, time.Minute))}
	var err error
	if b.client.Client, err = b.newClient(tries); err != nil {
		return nil, err
	}
	if b.once.Client, err = b.newClient(1); err != nil {
		return nil, err
	}
	versioning, err := b.client.GetBucketVersioning(ctx, o.Bucket)
	if err != nil && answerOf(err).StatusCode != http.StatusNotImplemented {
		return nil, b.explain("ask for the versioning of", "the bucket", err)
	}
	if versioning.Status != "" {
		b.versions = &versions{}
	}
	return b, nil
}

func (b *Bucket) newClient(tries int) (*minio.Client, error) {
	o := b.options
	return minio.New(o.Endpoint.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(o.KeyID, o.Secret, o.Token),
		Secure:     o.Endpoint.Scheme == "https",
		Region:     cmp.Or(o.Region, "us-east-1"),
		Transport:  b.transport,
		MaxRetries: tries,
	})
}

func (b *Bucket) String() string { return "s3://" + path.Join(b.options.Bucket, b.options.Prefix) }

func (b *Bucket) key(name string) string { return path.Join(b.options.Prefix, name) }

// Put implements [store.Store].
func (b *Bucket) Put(ctx context.Context, name string, data []byte, lockUntil time.Time) error {
	sha := sha256.Sum256(data)
	options := minio.PutObjectOptions{DisableContentSha256: true} // the request has the sum, so the body needs none
	md5Sum := ""
	if b.versions != nil || !lockUntil.IsZero() { // Object Lock demands it, also if it is the bucket's default
		sum := md5.Sum(data)
		md5Sum = base64.StdEncoding.EncodeToString(sum[:])
	}
	if !lockUntil.IsZero() {
		if b.versions == nil {
			return errNoLock
		}
		options.Mode, options.RetainUntilDate = minio.Compliance, lockUntil.UTC()
	}
	body := b.options.Limit.Reader(ctx, bytes.NewReader(data))
	_, err := b.once.PutObject(ctx, b.options.Bucket, b.key(name), body, int64(len(data)), md5Sum,
		hex.EncodeToString(sha[:]), options)
	return b.explain("write", name, err)
}

// Read implements [store.Store].
func (b *Bucket) Read(ctx context.Context, name string, offset int64, into []byte) (int, error) {
	if len(into) == 0 {
		return 0, nil
	}
	version, err := b.versionOf(ctx, name)
	if err != nil {
		return 0, err
	}
	options := minio.GetObjectOptions{VersionID: version}
	if err := options.SetRange(offset, offset+int64(len(into))-1); err != nil {
		return 0, err
	}
	pauses := backoff.Doubling(100*time.Millisecond, 5*time.Second)
	for try := 1; ; try++ {
		body, info, header, err := b.client.GetObject(ctx, b.options.Bucket, b.key(name), options)
		if answerOf(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return 0, nil
		}
		if err != nil {
			return 0, b.explain("read", name, err)
		}
		if info.Size < 0 || offset > 0 && header.Get("Content-Range") == "" {
			return 0, errors.Join(errNoRanges, body.Close())
		}
		// The answer says how long it is. One that ends earlier was cut on its way, and the object is not to blame.
		n, err := io.ReadFull(b.options.Limit.Reader(ctx, body), into[:min(info.Size, int64(len(into)))])
		_ = body.Close() // all is read
		if err == nil || try == tries || retry.Sleep(ctx, pauses.Next()) != nil {
			return n, b.explain("read", name, err)
		}
	}
}

// Delete implements [store.Store]. It removes all versions, the true one last.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	all, err := b.allVersions(ctx, name)
	if err != nil {
		return err
	}
	for _, version := range all {
		err := b.client.RemoveObject(ctx, b.options.Bucket, b.key(name), minio.RemoveObjectOptions{VersionID: version})
		if err == nil || isMissing(err) {
			continue
		}
		if now, _ := b.transport.now(); b.lockedUntil(ctx, name, version).After(now) {
			return store.ErrLocked
		}
		return b.explain("delete", name, err)
	}
	b.versions.forget(name)
	return nil
}

// Lock implements [store.Store].
func (b *Bucket) Lock(ctx context.Context, name string, until time.Time) error {
	if b.versions == nil {
		return errNoLock
	}
	version, err := b.versionOf(ctx, name)
	if err != nil {
		return err
	}
	mode := minio.Compliance
	err = b.client.PutObjectRetention(ctx, b.options.Bucket, b.key(name),
		minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &until, VersionID: version})
	if err != nil && !b.lockedUntil(ctx, name, version).Before(until) { // a lock can't be shortened
		return nil
	}
	return b.explain("lock", name, err)
}

// lockedUntil is zero if the store does not tell.
func (b *Bucket) lockedUntil(ctx context.Context, name, version string) time.Time {
	if b.versions == nil {
		return time.Time{}
	}
	_, until, err := b.client.GetObjectRetention(ctx, b.options.Bucket, b.key(name), version)
	if err != nil || until == nil {
		return time.Time{}
	}
	return *until
}

// Now implements [store.Store].
func (b *Bucket) Now(context.Context) (time.Time, error) {
	now, known := b.transport.now()
	if !known {
		return now, errors.New("the store's answers have no date, so the age of its objects is not known")
	}
	return now, nil
}
