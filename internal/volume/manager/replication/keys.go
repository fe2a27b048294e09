package replication

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// The Primary sends the key of a volume when a person adds a site or the volume, and each site wraps it for itself:
// V25. No site can ask for a key, because its proof is the site key, which lies on the data disks.

// keysToSend of some volumes. In a dry run they lack the keys themselves.
func (g *Group) keysToSend(
	ctx context.Context, described []*replicapb.Volume, dryRun bool,
) (all []*sitepb.VolumeKey, _ error) {
	for _, x := range described {
		if len(x.KeyCheck) == 0 {
			continue
		}
		v := layout.Find(g.Config(), x.Name)
		if !bytes.Equal(v.GetEncryption().GetKeyCheck(), x.KeyCheck) {
			return nil, stale("volume %s has changed meanwhile: try again", x.Name)
		}
		key, err := g.Keys.OpenKey(ctx, v)
		if err != nil {
			return nil, err
		}
		sent := &sitepb.VolumeKey{Encryption: proto.CloneOf(v.Encryption)}
		for _, w := range sent.Encryption.Wrappings {
			if w.Way != terms.WayRecovery {
				w.Salt, w.Box = nil, nil
			}
		}
		if !dryRun {
			sent.Key = key[:]
		}
		all = append(all, sent)
	}
	return all, nil
}

// wrapSent returns the records of the keys that the Primary has sent for a configuration, or what is in the way.
func (g *Group) wrapSent(
	ctx context.Context, want *replicapb.Config, sent []*sitepb.VolumeKey,
) (all []*recordpb.Encryption, _ error) {
	if !layout.ReplicatesEncrypted(want) {
		return nil, nil
	}
	if err := records.NeedLevel(g.Config(), terms.EncryptionLevel, "an encrypted volume"); err != nil {
		return nil, err
	}
	for _, k := range sent {
		e := &recordpb.Encryption{KeyCheck: k.Encryption.GetKeyCheck(), SectorSize: k.Encryption.GetSectorSize()}
		var key *keywrap.Key
		var err error
		if len(k.Key) > 0 {
			if key, err = keywrap.KeyOf(k.Key, e.KeyCheck); err != nil {
				return nil, err
			}
		}
		if e.Wrappings, err = g.Keys.WrapKey(ctx, key, unlocking.Ways(k.Encryption)); err != nil {
			return nil, fmt.Errorf("the Primary's ways to unlock a volume must work here, too: %w", err)
		}
		if key == nil {
			continue
		}
		clear(key[:])
		if recovery := keywrap.Find(k.Encryption, terms.WayRecovery); keywrap.IsWhole(recovery) {
			e.Wrappings = append(e.Wrappings, recovery)
		}
		all = append(all, e)
	}
	return all, nil
}

// openKeysAt a site that is to get the role. It keeps them, so its key server may fail in the next moment.
func (r Replica) openKeysAt(ctx context.Context, to *replicapb.Member) error {
	if !layout.ReplicatesEncrypted(r.Config()) {
		return nil
	}
	q := &sitepb.OpenKeysRequest{Replica: r.Config().GetId()}
	if _, err := askMember[*sitepb.OpenKeysResponse](ctx, r, to, q); err != nil {
		return refused("replica %s keeps its Primary, or nobody could use its volumes: %v", r, err)
	}
	return nil
}

func (v siteCall) OpenKeys(ctx context.Context, q *sitepb.OpenKeysRequest) (*sitepb.OpenKeysResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	for _, volume := range r.Bound() {
		key, err := r.g.Keys.OpenKey(ctx, volume)
		if err != nil {
			return nil, err
		}
		if key != nil {
			clear(key[:])
		}
	}
	return &sitepb.OpenKeysResponse{}, nil
}

// knownKey returns a record by which this site can unlock a key, or nil. A deleted volume may go at any moment.
func knownKey(c *recordpb.Group, check []byte) *recordpb.Encryption {
	for _, e := range layout.EncryptionsWith(c, check) {
		if len(e.Wrappings) > 0 {
			return e
		}
	}
	return nil
}

// keepKeys in the record of a replica, until its volumes come.
func keepKeys(log *recordpb.Volume, keys []*recordpb.Encryption) {
	for _, e := range keys {
		dropKey(log, e.KeyCheck)
		log.Replica.Keys = append(log.Replica.Keys, proto.CloneOf(e))
	}
}

func dropKey(log *recordpb.Volume, check []byte) {
	log.Replica.Keys = slices.DeleteFunc(log.Replica.Keys, func(e *recordpb.Encryption) bool {
		return bytes.Equal(e.KeyCheck, check)
	})
}

// giveKey to a volume that a configuration needs. Without the key it is replicated all the same, and stays locked.
func (o *provisioning) giveKey(log, v *recordpb.Volume, x *replicapb.Volume) {
	if len(x.KeyCheck) == 0 {
		return
	}
	if len(v.Encryption.GetWrappings()) == 0 {
		known := knownKey(&recordpb.Group{Volumes: append(slices.Clone(o.next.Volumes), log)}, x.KeyCheck)
		wrappings := proto.CloneOf(known).GetWrappings()
		v.Encryption = &recordpb.Encryption{KeyCheck: x.KeyCheck, SectorSize: x.BlockSize, Wrappings: wrappings}
	}
	dropKey(log, x.KeyCheck)
}

// checkSameKey refuses a volume that is there as the copy of one with other bytes for the same data.
func checkSameKey(c *recordpb.Group, v *recordpb.Volume, x *replicapb.Volume) error {
	how := "has another key there than at the Primary"
	switch {
	case bytes.Equal(v.Encryption.GetKeyCheck(), x.KeyCheck):
		return nil
	case v.Encryption == nil:
		how = "is encrypted at the Primary, and not there"
	case len(x.KeyCheck) == 0:
		how = "is encrypted there, and not at the Primary"
	}
	return fmt.Errorf("volume %s %s: delete or rename %s/%[1]s there, and let the replica create it",
		v.Name, how, c.Name)
}

func withoutEncryption(site string) string {
	return fmt.Sprintf("site %s runs a release without encryption: upgrade it first", site)
}
