package unlocking

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A trial unlocks volumes by their ways: U3. It runs each command once, for all its fibers.
type trial struct {
	keys          *Keys
	skipsCommands bool
	runs          map[string]*run
}

type run struct {
	ended  bool
	secret []byte
	err    error
}

func (k *Keys) newTrial() *trial { return &trial{keys: k, runs: map[string]*run{}} }

// Try to unlock some volumes. It returns why each has failed, or "".
func (k *Keys) Try(ctx context.Context, all []*recordpb.Encryption) []string {
	t, obstacles := k.newTrial(), map[*recordpb.Encryption]string{}
	fiber.Each(k.scheduler, all, len(all)+1, func(e *recordpb.Encryption) {
		if key, err := t.open(ctx, e); err != nil {
			obstacles[e] = err.Error()
		} else {
			clear(key[:])
		}
	})
	inOrder := make([]string, len(all))
	for i, e := range all {
		inOrder[i] = obstacles[e]
	}
	return inOrder
}

// open a volume by the first way that works.
func (t *trial) open(ctx context.Context, e *recordpb.Encryption) (*keywrap.Key, error) {
	var obstacles []string
	for _, way := range Ways(e) {
		if t.skipsCommands && way != terms.WayCluster {
			continue
		}
		key, err := t.unwrap(ctx, keywrap.Find(e, way), e.KeyCheck)
		if err == nil {
			return key, nil
		}
		obstacles = append(obstacles, err.Error())
	}
	if len(obstacles) == 0 {
		return nil, errors.New("this site has not got its key: remove the site from the replica, and add it again")
	}
	return nil, errors.New(strings.Join(obstacles, "; "))
}

func (t *trial) unwrap(ctx context.Context, w *recordpb.Wrapping, check []byte) (*keywrap.Key, error) {
	if w.Way != terms.WayCluster {
		secret, err := t.secretOf(ctx, w.Way)
		if err != nil {
			return nil, err
		}
		key, err := keywrap.Unwrap(w, check, secret)
		if err != nil {
			return nil, fmt.Errorf("key command %s prints another key than the volume needs", w.Way)
		}
		return key, nil
	}
	all, err := t.keys.ClusterKeys()
	if err != nil {
		return nil, err
	}
	for _, candidate := range all {
		if key, err := keywrap.Unwrap(w, check, candidate.Secret[:]); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("the node lacks the volume's cluster key")
}

func (t *trial) secretOf(ctx context.Context, command string) ([]byte, error) {
	s := t.keys.scheduler
	if r := t.runs[command]; r != nil {
		if !s.Until(ctx, func() bool { return r.ended }) {
			return nil, fmt.Errorf("key command %s has not answered in time", command)
		}
		return r.secret, r.err
	}
	// The name comes from a disk, and becomes part of a path.
	if err := diskgroup.CheckName("key command", command); err != nil {
		return nil, err
	}
	r := &run{}
	t.runs[command] = r
	ctx, cancel := s.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	output, err := t.keys.store.Run(ctx, command)
	if err == nil {
		r.secret, err = keywrap.SecretOf(output)
	} else if ctx.Err() != nil {
		err = errors.New("it has not answered in time")
	}
	if err != nil {
		r.err = fmt.Errorf("key command %s: %w", command, err)
	}
	r.ended = true
	return r.secret, r.err
}
