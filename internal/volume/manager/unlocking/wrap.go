package unlocking

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

// maxWays of one volume.
const maxWays = 8

// CheckWays that somebody has asked for.
func CheckWays(ways []string) error {
	if len(ways) > maxWays {
		return fmt.Errorf("a volume has at most %d ways to unlock it", maxWays)
	}
	for i, way := range ways {
		if err := diskgroup.CheckName("key command", way); err != nil {
			return fmt.Errorf("%w; name a program in /etc/holdfast/keys.d, without its directory", err)
		}
		if way == terms.WayRecovery {
			return fmt.Errorf("%q is no key command: each volume has a recovery key anyway", way)
		}
		if slices.Contains(ways[:i], way) {
			return fmt.Errorf("the way %s is named twice", way)
		}
	}
	return nil
}

// NewKey for a volume.
func (k *Keys) NewKey() *keywrap.Key {
	key := &keywrap.Key{}
	k.store.Random(key[:])
	return key
}

// NewClusterKey becomes the one that wraps keys from now on: U4.
func (k *Keys) NewClusterKey() error {
	all, err := k.ClusterKeys()
	if err != nil {
		return err
	}
	next := keywrap.ClusterKey{Generation: all.Newest().Generation + 1}
	k.store.Random(next.Secret[:])
	return k.AddClusterKeys(next)
}

// Wrap a key for some ways. A node that has no cluster key makes one.
func (k *Keys) Wrap(ctx context.Context, key *keywrap.Key, ways []string) (all []*recordpb.Wrapping, _ error) {
	t := k.newTrial()
	for _, way := range ways {
		var secret []byte
		var err error
		if way == terms.WayCluster {
			secret, err = k.clusterSecret()
		} else {
			secret, err = t.secretOf(ctx, way)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, k.wrap(key, way, secret))
	}
	return all, nil
}

func (k *Keys) clusterSecret() ([]byte, error) {
	all, err := k.ClusterKeys()
	if err == nil && len(all) == 0 {
		if err = k.NewClusterKey(); err == nil {
			all, err = k.ClusterKeys()
		}
	}
	newest := all.Newest()
	return newest.Secret[:], err
}

// WrapForRecovery returns a new recovery key, and the wrapping that it opens.
func (k *Keys) WrapForRecovery(key *keywrap.Key) (text string, _ *recordpb.Wrapping) {
	var secret [keywrap.SecretSize]byte
	k.store.Random(secret[:])
	return keywrap.FormatRecovery(secret), k.wrap(key, terms.WayRecovery, secret[:])
}

func (k *Keys) wrap(key *keywrap.Key, way string, secret []byte) *recordpb.Wrapping {
	var salt [keywrap.SaltSize]byte
	k.store.Random(salt[:])
	return keywrap.Wrap(key, way, secret, salt)
}

// Describe a volume's encryption for people; nil: it has none.
func Describe(e *recordpb.Encryption) *v1.VolumeEncryption {
	if e == nil {
		return nil
	}
	return &v1.VolumeEncryption{
		Cipher: xts.Name, SectorSize: e.SectorSize, KeyId: hex.EncodeToString(e.KeyCheck), Unlock: Ways(e),
		HasRecovery: keywrap.Find(e, terms.WayRecovery) != nil,
	}
}
