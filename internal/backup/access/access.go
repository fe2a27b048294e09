// Package access turns what a person names into an open repository: an address, a key file and a file with credentials.
// No message of it has a key or a credential.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/s3"
	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// Where a machine has its files, unless it is told otherwise.
const (
	DefaultKeyFile         = "/etc/holdfast/backup.key"
	DefaultCredentialsFile = "/etc/holdfast/backup.credentials"
)

// A Place is the way to a repository.
type Place struct {
	// Address is a path, or s3://BUCKET/PREFIX.
	Address                  string
	KeyFile, CredentialsFile string
	// Bandwidth is in bytes a second. 0: no limit.
	Bandwidth int64
}

// An address is a directory, or a bucket with a prefix.
type address struct{ dir, bucket, prefix string }

func parseAddress(text string) (address, error) {
	scheme, rest, hasScheme := strings.Cut(text, "://")
	switch scheme = strings.ToLower(scheme); {
	case hasScheme && scheme == "s3":
		return parseBucket(rest)
	case hasScheme && scheme == "file" && strings.HasPrefix(rest, "/"):
		return address{dir: filepath.Clean(rest)}, nil
	case hasScheme, text == "", strings.HasPrefix(scheme, "s3:"):
		return address{}, failure.Usage("a repository is a directory, or s3://BUCKET/PREFIX").
			Then("the store's own address belongs in the file with the credentials, as endpoint_url")
	}
	dir, err := filepath.Abs(text)
	return address{dir: dir}, err
}

func parseBucket(text string) (address, error) {
	bucket, prefix, _ := strings.Cut(text, "/")
	form := regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	if strings.ContainsAny(text, "@?") || !form.MatchString(bucket) {
		return address{}, failure.Usage("the name of a bucket has 3 to 63 small letters, digits, dots and hyphens").
			Then("the store's own address and the credentials belong in the file with the credentials")
	}
	prefix = strings.Trim(prefix, "/")
	if prefix != "" && (path.Clean("/"+prefix) != "/"+prefix || len(prefix) > 512) {
		return address{}, failure.Usage("a prefix has at most 512 bytes, and no part that is empty or dots")
	}
	return address{bucket: bucket, prefix: prefix}, nil
}

func (a address) String() string { return cmp.Or(a.dir, "s3://"+path.Join(a.bucket, a.prefix)) }

// Absolute returns the place as any process of this machine can use it, in one spelling.
func (p Place) Absolute() (Place, error) {
	a, err := parseAddress(p.Address)
	if err != nil {
		return p, err
	}
	p.Address = a.String()
	if p.KeyFile, err = filepath.Abs(cmp.Or(p.KeyFile, DefaultKeyFile)); err != nil {
		return p, err
	}
	p.CredentialsFile, err = filepath.Abs(cmp.Or(p.CredentialsFile, DefaultCredentialsFile))
	return p, err
}

// IsBucket needs an absolute place.
func (p Place) IsBucket() bool { return strings.HasPrefix(p.Address, "s3://") }

func (p Place) openStore(ctx context.Context) (store.Store, error) {
	a, err := parseAddress(p.Address)
	if err != nil {
		return nil, err
	}
	if a.dir != "" {
		if info, err := os.Stat(a.dir); err == nil && !info.IsDir() {
			return nil, failure.Usage("%s is no directory", a.dir)
		}
		return store.Dir{Path: a.dir, Limit: store.NewLimit(p.Bandwidth)}, nil
	}
	options, err := readCredentials(p.CredentialsFile)
	if err != nil {
		return nil, err
	}
	options.Bucket, options.Prefix, options.Limit = a.bucket, a.prefix, store.NewLimit(p.Bandwidth)
	return s3.Open(ctx, options)
}

// Open the repository.
func (p Place) Open(ctx context.Context, o repo.Options) (*repo.Repository, error) {
	p, err := p.Absolute()
	if err != nil {
		return nil, err
	}
	key, err := readKey(p.KeyFile)
	if err != nil {
		return nil, err
	}
	s, err := p.openStore(ctx)
	if err != nil {
		return nil, err
	}
	r, err := repo.Open(ctx, s, key, o)
	if errors.Is(err, repo.ErrNoRepository) {
		return nil, &failure.Error{Code: errcode.NotFound, Message: err.Error(),
			Next: "check the address and its mount; holdfast backup init makes a new repository"}
	}
	return r, err
}

// Init makes the repository, and a key file if there is none. A directory's parent must exist.
func (p Place) Init(ctx context.Context, lockDays int) (madeKey bool, _ error) {
	p, err := p.Absolute()
	if err != nil {
		return false, err
	}
	if lockDays != 0 && !p.IsBucket() {
		return false, failure.Usage("a directory can't lock objects: use a bucket with Object Lock")
	}
	s, err := p.openStore(ctx)
	if err != nil {
		return false, err
	}
	if _, err := s.Read(ctx, "config", 0, make([]byte, 1)); err == nil { // a new key would not open it
		return false, failure.Conflict("there is a repository at %s already", s)
	}
	if _, err := os.Lstat(p.KeyFile); errors.Is(err, fs.ErrNotExist) {
		if err := writeNewKey(p.KeyFile); err != nil {
			return false, fmt.Errorf("the key file can't be made: %w", err)
		}
		madeKey = true
	}
	key, err := readKey(p.KeyFile)
	if err != nil {
		return madeKey, err
	}
	if !p.IsBucket() {
		if err := makeDir(p.Address, 0o700); err != nil {
			return madeKey, failure.Usage("%v", err).
				Then("name a directory in one that exists, and that you may write to")
		}
	}
	_, err = repo.Init(ctx, s, key, lockDays, repo.Options{})
	return madeKey, err
}

func makeDir(dir string, mode fs.FileMode) error {
	if err := os.Mkdir(dir, mode); err != nil {
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}
