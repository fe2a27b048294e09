package layout

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// SameKey reports whether two volumes can have the same bytes below: they have one key, or none.
func SameKey(a, b *recordpb.Volume) bool {
	return bytes.Equal(a.GetEncryption().GetKeyCheck(), b.GetEncryption().GetKeyCheck())
}

// EncryptionsWith returns all records of a key in a group, also those of future volumes.
func EncryptionsWith(g *recordpb.Group, check []byte) (all []*recordpb.Encryption) {
	for _, v := range g.Volumes {
		all = append(append(all, v.Encryption), v.Replica.GetKeys()...)
	}
	return slices.DeleteFunc(all, func(e *recordpb.Encryption) bool {
		return e == nil || !bytes.Equal(e.KeyCheck, check)
	})
}

// EncryptionsOf returns the records that change with those of a volume: of its source, of all their snapshots, and
// those that its replica keeps. A snapshot that was dissociated has the same key, but its own ways to unlock that.
func EncryptionsOf(g *recordpb.Group, v *recordpb.Volume) []*recordpb.Encryption {
	source := oldestSource(g, v)
	log, family := LogOf(g, source), &recordpb.Group{}
	for _, other := range g.Volumes {
		if oldestSource(g, other) == source || other == log {
			family.Volumes = append(family.Volumes, other)
		}
	}
	return EncryptionsWith(family, v.GetEncryption().GetKeyCheck())
}

// oldestSource is the volume itself unless that is a snapshot.
func oldestSource(g *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	if source := SourceOf(g, v); source != nil {
		return oldestSource(g, source)
	}
	return v
}

// ReplicatesEncrypted reports whether a configuration has an encrypted volume.
func ReplicatesEncrypted(c *replicapb.Config) bool {
	return slices.ContainsFunc(c.GetVolumes(), func(v *replicapb.Volume) bool { return len(v.KeyCheck) > 0 })
}

// encryption checks that no release and no volume would take ciphertext for data.
func (c *checker) encryption(v *recordpb.Volume) {
	g, e := c.group, v.Encryption
	if (e != nil || ReplicatesEncrypted(v.Replica.GetConfig())) && g.Level < terms.EncryptionLevel {
		c.errorf("volume %s has encrypted data, which need level %d: run holdfast dg upgrade %s --level %[2]d",
			v.Name, terms.EncryptionLevel, g.Name)
	}
	for _, origin := range []*recordpb.Volume{SourceOf(g, v), ByID(g, Original(v.Tracking.GetFill()))} {
		if origin != nil && !SameKey(v, origin) {
			c.errorf("volume %s has the data of %s, but not its key", v.Name, origin.Name)
		}
	}
	want := Configured(LogOf(g, v).GetReplica().GetConfig(), v.Binding.GetNumber())
	if want != nil && !bytes.Equal(want.KeyCheck, e.GetKeyCheck()) {
		c.errorf("volume %s has another key than its replica", v.Name)
	}
	if e == nil {
		return
	}
	if len(e.KeyCheck) != keywrap.CheckSize || e.SectorSize != blockSize(g, v) || v.BlockSize == 0 {
		c.errorf("volume %s has no valid check value or sector size", v.Name)
	}
	for _, w := range e.Wrappings {
		c.say(CheckName("key command", w.Way))
		if !keywrap.IsWhole(w) || keywrap.Find(e, w.Way) != w {
			c.errorf("volume %s: the key for %q is wrapped wrongly, or twice", v.Name, w.Way)
		}
	}
}

// changeEncryption refuses a change after which a volume's data could not be read. Every command passes here.
func changeEncryption(old, next *recordpb.Group) error {
	for _, was := range old.Volumes {
		v := ByID(next, was.Id)
		if v == nil || was.Encryption == nil && v.Encryption == nil {
			continue
		}
		if !SameKey(was, v) || was.Encryption.SectorSize != v.Encryption.SectorSize {
			return fmt.Errorf("%w: volume %s keeps its key and its sector size", ErrInvalid, v.Name)
		}
		// Only changes of the original are copied again, so what a user wrote there would stay.
		if v.Tags[terms.TagEncrypts] != "" && (v.Attached || len(v.Users) > 0 || len(v.Listeners) > 0) {
			return fmt.Errorf("%w: volume %s is an unfinished copy: repeat holdfast volume encrypt on its original",
				ErrInvalid, v.Name)
		}
		if len(was.Encryption.Wrappings) > 0 && len(v.Encryption.Wrappings) == 0 {
			return fmt.Errorf("%w: nothing could unlock volume %s", ErrInvalid, v.Name)
		}
	}
	return nil
}
