package repo

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// version of the format.
const version = 1

// The names in a store.
const (
	configName     = "config"
	packsFolder    = "packs"
	manifestFolder = "manifests"
	completeFolder = "complete"
	marksFolder    = "marks"
	damageFolder   = "damage"
	turnsFolder    = "turns"
)

const (
	// mostSealed is the size of the largest object that is read whole.
	mostSealed = 256 << 20
	// putTries lasts about two minutes.
	putTries = 10
	day      = 24 * time.Hour
	// MostLockDays guards against a typing error that nobody could undo.
	MostLockDays = 3660
	// MemoryGoal is for the collector of a process that works on a repository. With it, 16 TiB need under 256 MiB.
	MemoryGoal = 180 << 20
)

// ErrNoRepository is the cause if a store has none.
var ErrNoRepository = errors.New("there is no repository")

// A DamageError says that an object is missing, or is not what was written.
type DamageError struct {
	Object string
	Cause  error
}

func (e *DamageError) Error() string { return fmt.Sprintf("%s is damaged: %v", e.Object, e.Cause) }
func (e *DamageError) Unwrap() error { return e.Cause }

func isDamage(err error) bool {
	_, is := errors.AsType[*DamageError](err)
	return is
}

// asDamage blames an object for an error of the store, unless that may pass.
func asDamage(name string, err error) error {
	for _, cause := range []error{store.ErrNotFound, store.ErrUnreadable} {
		if errors.Is(err, cause) {
			return &DamageError{Object: name, Cause: cause}
		}
	}
	return err
}

// Options may all be zero.
type Options struct {
	// AsOf hides what was stored later. Such a repository can only be read.
	AsOf time.Time
	// Lanes is how many goroutines work at once. With 1, none is started.
	Lanes int
	// PackSize is the number of bytes from which a pack is full.
	PackSize int
	// Random makes names.
	Random io.Reader
	// Sleep pauses between tries.
	Sleep func(context.Context, time.Duration) error
}

func (o Options) withDefaults() Options {
	if o.Lanes == 0 {
		o.Lanes = 4
	}
	if o.PackSize == 0 {
		o.PackSize = 16 << 20
	}
	if o.Random == nil {
		o.Random = rand.Reader
	}
	if o.Sleep == nil {
		o.Sleep = retry.Sleep
	}
	return o
}

type config struct {
	Version int `json:"version"`
	// LockDays is how long each new backup can't be deleted.
	LockDays int `json:"lockDays,omitempty"`
}

// A Repository is an open one.
type Repository struct {
	store   store.Store
	key     *Key
	options Options
	config  config
}

func (r *Repository) String() string { return r.store.String() }

// LockDays is how long nobody can delete a new backup. 0: the repository has no lock.
func (r *Repository) LockDays() int { return r.config.LockDays }

func (r *Repository) lock() time.Duration { return time.Duration(r.config.LockDays) * day }

// Open a repository.
func Open(ctx context.Context, s store.Store, key *Key, o Options) (*Repository, error) {
	r := &Repository{store: s, key: key, options: o.withDefaults()}
	err := r.readJSON(ctx, store.Object{Name: configName, Size: 4096}, &r.config)
	_, isOtherKey := errors.AsType[*age.NoIdentityMatchError](err)
	switch {
	case errors.Is(err, store.ErrNotFound):
		return nil, fmt.Errorf("%w at %s", ErrNoRepository, s)
	case isOtherKey:
		return nil, failure.Usage("the key does not open the repository %s", s).
			Then("use the key file with which the repository was made")
	case isDamage(err):
		return nil, failure.WithNext(err, "remove that object, and run holdfast backup init with the same key")
	case err != nil:
		return nil, err
	case r.config.Version != version:
		return nil, failure.Conflict("the repository %s has format %d, and this program knows format %d",
			s, r.config.Version, version).Then("use a newer release of Holdfast")
	}
	return r, nil
}

// Init makes a repository in a store that has none, or that has only lost its configuration.
func Init(ctx context.Context, s store.Store, key *Key, lockDays int, o Options) (*Repository, error) {
	if lockDays < 0 || lockDays > MostLockDays {
		return nil, failure.Usage("a lock lasts from 1 to %d days", MostLockDays)
	}
	switch _, err := Open(ctx, s, key, o); {
	case err == nil:
		return nil, failure.Conflict("there is a repository at %s already", s)
	case !errors.Is(err, ErrNoRepository):
		return nil, err
	}
	r := &Repository{store: s, key: key, options: o.withDefaults(), config: config{version, lockDays}}
	left, err := r.list(ctx, completeFolder)
	if err != nil {
		return nil, err
	}
	opens := func(o store.Object) bool { return r.readJSON(ctx, o, &Summary{}) == nil }
	if len(left) > 0 && !slices.ContainsFunc(left, opens) {
		return nil, failure.Conflict("%s has backups that this key does not open", s).
			Then("use their key, or another place")
	}
	if _, err := r.putSealed(ctx, func() string { return configName }, asJSON(r.config)); err != nil {
		return nil, err
	}
	return Open(ctx, s, key, o) // somebody else may have been faster
}

// idSize is the number of random bytes in a name.
const idSize = 12

func (r *Repository) randomID() (id [idSize]byte) {
	if _, err := io.ReadFull(r.options.Random, id[:]); err != nil {
		panic(err) // crypto/rand never fails
	}
	return id
}

// freshNames are those of the tries of one object (K3).
func (r *Repository) freshNames(folder string) func() string {
	return func() string {
		id := r.randomID()
		return folder + "/" + hex.EncodeToString(id[:])
	}
}

// idOf is the part of a name behind its folder.
func idOf(name string) string {
	_, id, _ := strings.Cut(name, "/")
	return id
}

func (r *Repository) isVisible(o store.Object) bool {
	return r.options.AsOf.IsZero() || !o.Stored.After(r.options.AsOf)
}

// list a folder of sealed objects, by name. It leaves out files that others have put there.
func (r *Repository) list(ctx context.Context, folder string) (all []store.Object, _ error) {
	err := r.store.List(ctx, folder, func(o store.Object) {
		if id, err := hex.DecodeString(idOf(o.Name)); err == nil && len(id) == idSize && r.isVisible(o) {
			all = append(all, o)
		}
	})
	slices.SortFunc(all, func(a, b store.Object) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// readSealed needs an upper bound of the object's size.
func (r *Repository) readSealed(ctx context.Context, o store.Object, read func(io.Reader) error) error {
	sealed := make([]byte, min(o.Size, mostSealed))
	n, err := r.store.Read(ctx, o.Name, 0, sealed)
	if err != nil {
		return asDamage(o.Name, err)
	}
	return r.key.unseal(o.Name, sealed[:n], read)
}

func (r *Repository) readJSON(ctx context.Context, o store.Object, into any) error {
	return r.readSealed(ctx, o, func(content io.Reader) error {
		return json.NewDecoder(io.LimitReader(content, mostSealed)).Decode(into)
	})
}

func asJSON(value any) func(io.Writer) error {
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(value) }
}

// putSealed asks for a name at each try, and returns name and size of the one that has succeeded.
func (r *Repository) putSealed(
	ctx context.Context, names func() string, write func(io.Writer) error,
) (written store.Object, _ error) {
	compressed, err := compress(write)
	if err != nil {
		return written, err
	}
	err = r.tryPuts(ctx, func() error {
		name := names()
		sealed, err := r.key.seal(name, compressed)
		if err != nil {
			return err
		}
		written = store.Object{Name: name, Size: int64(len(sealed))}
		until, err := r.lockEnd(ctx, r.lock())
		if err != nil {
			return err
		}
		return r.store.Put(ctx, name, sealed, until)
	})
	return written, err
}

// lockEnd is zero for no length.
func (r *Repository) lockEnd(ctx context.Context, length time.Duration) (time.Time, error) {
	if length == 0 {
		return time.Time{}, nil
	}
	now, err := r.store.Now(ctx)
	return now.Add(length).Truncate(time.Second), err
}

func (r *Repository) tryPuts(ctx context.Context, put func() error) error {
	if err := r.writable(); err != nil {
		return err
	}
	pauses := backoff.Doubling(250*time.Millisecond, time.Minute)
	for try := 1; ; try++ {
		err := put()
		if !errors.Is(err, store.ErrTemporary) || try == putTries {
			return err
		}
		if err := r.options.Sleep(ctx, pauses.Next()); err != nil {
			return err
		}
	}
}

func (r *Repository) writable() error {
	if !r.options.AsOf.IsZero() {
		return &failure.Error{Code: errcode.Usage, Message: "a repository as of a date can only be read"}
	}
	return nil
}
