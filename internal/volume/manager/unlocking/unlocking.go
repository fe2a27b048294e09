// Package unlocking gets the keys of encrypted volumes for one node, and holds those that the node uses. It runs in
// the manager's fibers, and reaches the machine only through a [Store].
//
//	U1  [Keys.Lookup] waits for no key command, so a key server that hangs holds up no decision.
//	U2  A key stays for as long as the node needs it, whatever becomes of the ways to it, and of vold.
//	U3  A trial uses no key that the node holds: it shows what the node could do after a boot.
//	U4  A cluster key is on this node's disk before it wraps anything, and never leaves it.
package unlocking

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// CommandTimeout is how long a key command may take.
	CommandTimeout = 20 * time.Second
	// commandPause follows a run of a key command that has not unlocked a volume.
	commandPause = 3 * time.Second
	// Linger is how long a key stays that nothing needs, since its volume may be about to start.
	Linger = 10 * time.Second
	// ClusterLinger is how long a node of a cluster keeps a key that it has used. A move may fail because the next node
	// lacks the key, and the volume must then be able to come back.
	ClusterLinger = 10 * time.Minute
)

// A Store is what the machine has. Its methods may make the fiber wait.
type Store interface {
	// Random fills b.
	Random(b []byte)
	// ReadClusterKeys returns the file of the cluster's keys, which is empty if it is not there.
	ReadClusterKeys() ([]byte, error)
	// WriteClusterKeys replaces it durably.
	WriteClusterKeys(file []byte) error
	// Run a key command, and return what it has printed.
	Run(ctx context.Context, command string) ([]byte, error)
	// Remember a key for later managers, until it is forgotten or the machine stops.
	Remember(key *keywrap.Key)
	Forget(check []byte)
	// Recall the keys that earlier managers have left.
	Recall() []*keywrap.Key
}

// ErrPending is the answer of [Keys.Lookup] until the key commands have had their first try.
var ErrPending = errors.New("its key command has not answered yet")

// Keys are those of one node.
type Keys struct {
	scheduler *fiber.Scheduler
	life      context.Context
	store     Store
	// held keys, by check value. It is nil until the store was asked.
	held map[string]*held
	// searches for keys that need a command, by check value.
	searches  map[string]*search
	searching bool
	// storing is held while the file of cluster keys changes.
	storing fiber.Lock
	// News grows whenever a lookup or the cluster keys may have changed.
	News uint64
}

type held struct {
	key *keywrap.Key
	// until is when it goes, unless something needs it by then.
	until time.Duration
}

type search struct {
	// wanted is nil unless a lookup has asked since the last try.
	wanted *recordpb.Encryption
	// outcome of the last try, and when the next may begin.
	outcome error
	next    time.Duration
}

// New returns the keys of a node, which it searches for until life ends.
func New(life context.Context, s *fiber.Scheduler, store Store) *Keys {
	return &Keys{scheduler: s, life: life, store: store, searches: map[string]*search{}}
}

func (k *Keys) all() map[string]*held {
	if k.held == nil {
		recalled := k.store.Recall()
		if k.held == nil { // no other fiber was faster
			k.held = map[string]*held{}
			for _, key := range recalled {
				k.held[string(key.Check())] = &held{key, k.scheduler.Now() + Linger}
			}
		}
	}
	return k.held
}

// Hold a key for some time at least.
func (k *Keys) Hold(key *keywrap.Key, least time.Duration) {
	check, until := string(key.Check()), k.scheduler.Now()+least
	if h := k.all()[check]; h != nil {
		h.until = max(h.until, until)
		return
	}
	k.held[check] = &held{new(*key), until}
	delete(k.searches, check)
	k.store.Remember(key)
	k.News++
}

// HoldsAny reports whether [Keys.Sweep] has anything to look at.
func (k *Keys) HoldsAny() bool { return len(k.all())+len(k.searches) > 0 }

// Sweep forgets the keys that nothing has needed for a while.
func (k *Keys) Sweep(needed map[string]bool, linger time.Duration) {
	now := k.scheduler.Now()
	maps.DeleteFunc(k.searches, func(check string, s *search) bool { return !needed[check] && now > s.next+Linger })
	for _, check := range slices.Sorted(maps.Keys(k.all())) {
		switch h := k.held[check]; {
		case needed[check]:
			h.until = max(h.until, now+linger)
		case now > h.until:
			clear(h.key[:])
			delete(k.held, check)
			k.store.Forget([]byte(check))
		}
	}
}

// copyOf a held key, or nil. The caller may wait with it, while a sweep erases the original.
func (k *Keys) copyOf(e *recordpb.Encryption) *keywrap.Key {
	h := k.all()[string(e.KeyCheck)]
	if h == nil {
		return nil
	}
	h.until = max(h.until, k.scheduler.Now()+Linger)
	return new(*h.key)
}

// Lookup returns a volume's key, or says why the node does not have it now. Key commands run in the background, for as
// long as somebody goes on asking.
func (k *Keys) Lookup(e *recordpb.Encryption) (*keywrap.Key, error) {
	if key := k.copyOf(e); key != nil {
		return key, nil
	}
	quick := k.newTrial()
	quick.skipsCommands = true
	key, err := quick.open(k.life, e)
	if err == nil {
		k.Hold(key, Linger)
		return key, nil
	}
	if !slices.ContainsFunc(Ways(e), func(way string) bool { return way != terms.WayCluster }) {
		return nil, err
	}
	s := k.searches[string(e.KeyCheck)]
	if s == nil {
		s = &search{outcome: ErrPending}
		k.searches[string(e.KeyCheck)] = s
	}
	if k.scheduler.Now() >= s.next {
		s.wanted = e
		k.beginSearch()
	}
	return nil, s.outcome
}

// beginSearch tries all keys that are wanted, with one run of each command.
func (k *Keys) beginSearch() {
	if k.searching {
		return
	}
	k.searching = true
	k.scheduler.Go(func() {
		trial := k.newTrial()
		checks := slices.Sorted(maps.Keys(k.searches))
		fiber.Each(k.scheduler, checks, len(checks)+1, func(check string) {
			s := k.searches[check]
			if s == nil || s.wanted == nil {
				return
			}
			key, err := trial.open(k.life, s.wanted)
			if err == nil {
				k.Hold(key, Linger)
				return
			}
			*s = search{outcome: err, next: k.scheduler.Now() + commandPause}
		})
		k.searching = false
		k.News++
	})
}

// Await a volume's key. Unless the node has it, that tries all ways now.
func (k *Keys) Await(ctx context.Context, e *recordpb.Encryption) (*keywrap.Key, error) {
	if key := k.copyOf(e); key != nil {
		return key, nil
	}
	key, err := k.newTrial().open(ctx, e)
	if err == nil {
		k.Hold(key, Linger)
	}
	return key, err
}

// Recover a volume's key with the text of its recovery key.
func Recover(e *recordpb.Encryption, text string) (*keywrap.Key, error) {
	secret, err := keywrap.ParseRecovery(text)
	if err != nil {
		return nil, err
	}
	w := keywrap.Find(e, terms.WayRecovery)
	if w == nil {
		return nil, errors.New("it has no recovery key")
	}
	key, err := keywrap.Unwrap(w, e.KeyCheck, secret)
	if err != nil {
		return nil, errors.New("this is the recovery key of another volume, or one that was replaced")
	}
	return key, nil
}

// Ways to unlock a volume without a person.
func Ways(e *recordpb.Encryption) (ways []string) {
	for _, w := range e.GetWrappings() {
		if w.Way != terms.WayRecovery {
			ways = append(ways, w.Way)
		}
	}
	return ways
}

// ClusterKeys of this node.
func (k *Keys) ClusterKeys() (keywrap.ClusterKeys, error) {
	file, err := k.store.ReadClusterKeys()
	if err != nil {
		return nil, err
	}
	all, err := keywrap.ParseClusterKeys(file)
	if err != nil {
		return nil, fmt.Errorf("%w: move %s in the state directory aside, and the other nodes send theirs", err,
			keywrap.ClusterKeysFile)
	}
	return all, nil
}

// AddClusterKeys stores those that this node lacks.
func (k *Keys) AddClusterKeys(more ...keywrap.ClusterKey) error {
	defer k.scheduler.Lock(&k.storing)()
	had, err := k.ClusterKeys()
	all := had.With(more...)
	if err != nil || len(all) == len(had) {
		return err
	}
	defer func() { k.News++ }()
	return k.store.WriteClusterKeys(all.Format())
}
