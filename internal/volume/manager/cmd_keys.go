package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// unlockedFor is how long a node keeps a key that a person has brought, before it uses the volume.
const unlockedFor = 10 * time.Minute

type keyService struct{ *Manager }

func (m *Manager) keyCommands() []calls.Command {
	if m.keys == nil {
		return nil
	}
	s := keyService{m}
	return []calls.Command{
		calls.Repeatable(s.List), calls.Once(s.Rotate), calls.Once(s.RenewRecovery), calls.Repeatable(s.Unlock),
		calls.Once(s.BeginCopy), calls.Once(s.FinishCopy), calls.Once(s.Offer),
	}
}

// An encrypting has what a new volume gets, if it is encrypted.
type encrypting struct {
	record      *recordpb.Encryption
	recoveryKey string
	notes       []string
}

// newEncrypting makes and wraps the key of a new volume. That may run key commands, so it precedes the edit.
func (g *group) newEncrypting(ctx context.Context, q *v1.NewEncryption, dryRun bool) (e encrypting, _ error) {
	if q == nil {
		return e, nil
	}
	ways := q.Unlock
	if len(ways) == 0 {
		ways = []string{terms.WayCluster}
	}
	if err := g.checkWays(ways); err != nil {
		return e, err
	}
	if q.SectorSize != 0 && q.SectorSize != 512 && q.SectorSize != 4096 {
		return e, invalid("a sector has 512 or 4096 bytes, not %d", q.SectorSize)
	}
	key := g.m.keys.NewKey()
	defer clear(key[:])
	wrappings, notes, err := g.wrapKey(ctx, keyWrapping{key: key, ways: ways, dryRun: dryRun})
	if err != nil {
		return e, err
	}
	e = encrypting{notes: notes, record: &recordpb.Encryption{KeyCheck: key.Check(), SectorSize: q.SectorSize}}
	if dryRun { // its answer names the ways
		for _, way := range ways {
			e.record.Wrappings = append(e.record.Wrappings, &recordpb.Wrapping{Way: way})
		}
		return e, nil
	}
	if q.Recovery {
		text, wrapping := g.m.keys.WrapForRecovery(key)
		e.recoveryKey, wrappings = text, append(wrappings, wrapping)
	}
	e.record.Wrappings = wrappings
	g.m.keys.Hold(key, unlocking.Linger)
	return e, nil
}

// apply it to the record of a new volume.
func (e encrypting) apply(c *recordpb.Group, v *recordpb.Volume) error {
	if e.record == nil {
		return nil
	}
	least := layout.BlockSize(c, v)
	v.BlockSize = cmp.Or(e.record.SectorSize, least)
	if v.BlockSize < least {
		return refused("the disks have blocks of %d bytes, so a sector can't have %d: choose other disks", least,
			v.BlockSize)
	}
	v.Encryption = proto.CloneOf(e.record)
	v.Encryption.SectorSize = v.BlockSize
	return nil
}

// A keyedGroup is a disk group whose records this node can read.
type keyedGroup struct {
	config *recordpb.Group
	shared bool
}

// keyedGroups returns the group with a name, or all that are imported here or shared.
func (s keyService) keyedGroups(ctx context.Context, name string) (all []keyedGroup, _ error) {
	add := func(c *recordpb.Group, shared bool) {
		known := slices.ContainsFunc(all, func(g keyedGroup) bool { return string(g.config.Id) == string(c.Id) })
		if !known && (name == "" || c.Name == name) {
			all = append(all, keyedGroup{c, shared})
		}
	}
	for _, g := range s.imported() {
		add(g.Config(), g.Shared())
	}
	if s.InCluster && (name == "" || len(all) == 0) {
		shared, err := s.cluster.SharedGroups(ctx)
		if err != nil {
			return nil, err
		}
		for _, g := range shared {
			add(g.Config, true)
		}
	}
	if name == "" || len(all) > 0 {
		return all, nil
	}
	for _, found := range s.set.Scan(ctx).Groups { // a standby sees the disks of another node's private group
		if found.Config != nil {
			add(found.Config.Group, false)
		}
	}
	if len(all) == 0 {
		return nil, s.noGroup(name)
	}
	return all, nil
}

func (s keyService) List(ctx context.Context, q *v1.ListVolumeKeysRequest) (*v1.ListVolumeKeysResponse, error) {
	groups, err := s.keyedGroups(ctx, q.Group)
	if err != nil {
		return nil, err
	}
	m := &v1.ListVolumeKeysResponse{}
	var trials []*recordpb.Encryption
	var hosts []string
	for _, g := range groups {
		for _, v := range g.config.Volumes {
			if v.Encryption != nil && v.Snapshot == nil {
				name := g.config.Name + "/" + v.Name
				info := &v1.VolumeKeyInfo{Volume: name, Encryption: unlocking.Describe(v.Encryption)}
				m.Volumes, trials = append(m.Volumes, info), append(trials, v.Encryption)
				hosts = append(hosts, diskHosts(g.config, g.shared)...)
			}
		}
	}
	var answers []keyAnswer
	switch {
	case len(trials) == 0:
	case q.Here:
		answers = []keyAnswer{{node: s.ownName(), obstacles: s.keys.Try(ctx, trials)}}
	default:
		answers = s.tryEverywhere(ctx, hosts, trials)
	}
	for i, info := range m.Volumes {
		for _, a := range answers {
			info.Nodes = append(info.Nodes, &v1.UnlockProof{Node: a.node, Obstacle: a.obstacle(i)})
		}
	}
	return m, nil
}

func checkEncrypted(c *recordpb.Group, v *recordpb.Volume) error {
	if v.Encryption == nil {
		return refused("volume %s/%s is not encrypted", c.Name, v.Name)
	}
	return nil
}

// keyOf a volume for a command, by a recovery key unless that is empty.
func (s keyService) keyOf(
	ctx context.Context, c *recordpb.Group, v *recordpb.Volume, recoveryKey string,
) (*keywrap.Key, error) {
	if err := checkEncrypted(c, v); err != nil {
		return nil, err
	}
	if recoveryKey == "" {
		return s.awaitKey(ctx, c, v)
	}
	key, err := unlocking.Recover(v.Encryption, recoveryKey)
	if err != nil {
		return nil, invalid("volume %s/%s: %v", c.Name, v.Name, err)
	}
	return key, nil
}

func (s keyService) Unlock(ctx context.Context, q *v1.UnlockVolumeRequest) (*v1.UnlockVolumeResponse, error) {
	if q.RecoveryKey == "" {
		return nil, invalid("the recovery key is missing")
	}
	var c *recordpb.Group
	g, v, err := s.find(q.Volume)
	if err == nil {
		c = g.Config()
	} else if shared, found, _ := s.cluster.findShared(ctx, q.Volume); found != nil {
		c, v = shared.Config, found
	} else {
		return nil, err
	}
	key, err := s.keyOf(ctx, c, v, q.RecoveryKey)
	if err != nil {
		return nil, err
	}
	defer clear(key[:])
	s.keys.Hold(key, unlockedFor)
	if g != nil { // the caller may mount it next
		defer s.Lock(&g.change)()
		g.realign(ctx)
	}
	return &v1.UnlockVolumeResponse{}, nil
}

func (s keyService) Rotate(ctx context.Context, q *v1.RotateVolumeKeyRequest) (*v1.RotateVolumeKeyResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	ways := q.Unlock
	if len(ways) == 0 {
		ways = unlocking.Ways(v.Encryption)
	}
	if err := cmp.Or(checkEncrypted(g.Config(), v), g.checkWays(ways)); err != nil {
		return nil, err
	}
	key, err := s.keyOf(ctx, g.Config(), v, q.RecoveryKey)
	if err != nil {
		return nil, err
	}
	defer clear(key[:])
	if len(ways) == 0 {
		return nil, invalid("volume %s has no way to unlock it: name one with --unlock", q.Volume)
	}
	if slices.Contains(ways, terms.WayCluster) {
		if err := s.keys.NewClusterKey(); err != nil {
			return nil, refused("node %s can't store a new key: %v", s.ownName(), err)
		}
	}
	wrappings, notes, err := g.wrapKey(ctx, keyWrapping{key: key, ways: ways, former: v, force: q.Force})
	if err != nil {
		return nil, err
	}
	isOld := func(w *recordpb.Wrapping) bool { return w.Way != terms.WayRecovery }
	if err := g.rewrap(ctx, "volume key rotate", v, isOld, wrappings...); err != nil {
		return nil, err
	}
	if slices.Contains(ways, terms.WayCluster) {
		notes = append(notes, "the cluster has a new key, which its earlier backups lack: run holdfast cluster backup")
	}
	now := layout.ByID(g.Config(), v.Id).GetEncryption()
	info := &v1.VolumeKeyInfo{Volume: g.Config().Name + "/" + v.Name, Encryption: unlocking.Describe(now)}
	return &v1.RotateVolumeKeyResponse{Volume: info, Notes: append(notes, g.oldWrappings(ctx, v)...)}, nil
}

func (s keyService) RenewRecovery(
	ctx context.Context, q *v1.RenewRecoveryKeyRequest,
) (*v1.RenewRecoveryKeyResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	key, err := s.keyOf(ctx, g.Config(), v, "")
	if err != nil {
		return nil, err
	}
	defer clear(key[:])
	text, wrapping := s.keys.WrapForRecovery(key)
	isOld := func(w *recordpb.Wrapping) bool { return w.Way == terms.WayRecovery }
	if err := g.rewrap(ctx, "volume key recovery", v, isOld, wrapping); err != nil {
		return nil, err
	}
	m := &v1.RenewRecoveryKeyResponse{RecoveryKey: text}
	if slices.ContainsFunc(v.Encryption.Wrappings, isOld) {
		m.Notes = g.oldWrappings(ctx, v)
	}
	return m, nil
}

// rewrap replaces some wrappings in the records of a volume and its snapshots.
func (g *group) rewrap(
	ctx context.Context, action string, v *recordpb.Volume, isOld func(*recordpb.Wrapping) bool,
	fresh ...*recordpb.Wrapping,
) error {
	return g.Edit(ctx, records.ByCaller(ctx, action+" "+v.Name), false, func(next *recordpb.Group) error {
		if err := checkNoTransfer(next); err != nil { // its cargo has records of its own
			return err
		}
		if layout.ByID(next, v.Id) == nil {
			return notFound("volume %s was deleted meanwhile", v.Name)
		}
		for _, e := range layout.EncryptionsOf(next, layout.ByID(next, v.Id)) {
			e.Wrappings = slices.DeleteFunc(e.Wrappings, isOld)
			for _, w := range fresh {
				e.Wrappings = append(e.Wrappings, proto.CloneOf(w))
			}
		}
		return nil
	})
}

// oldWrappings says where a change of the wrappings has not got to.
func (g *group) oldWrappings(ctx context.Context, v *recordpb.Volume) (notes []string) {
	ctx, cancel := g.m.WithTimeout(ctx, calls.HoldLimit)
	defer cancel()
	g.Quiet(ctx)
	var behind []string
	for _, d := range g.Config().Disks {
		standing := g.Standing(ondisk.IDOf(d.Id))
		if d.Removed || g.Missing(d.Id) || standing.Late || standing.Err != nil {
			behind = append(behind, d.Name)
		}
	}
	if len(behind) > 0 {
		notes = append(notes, "these disks were not reached, and keep the old records: "+strings.Join(behind, ", "))
	}
	changed := layout.EncryptionsOf(g.Config(), cmp.Or(layout.ByID(g.Config(), v.Id), v))
	for _, other := range g.Config().Volumes {
		if other.Snapshot == nil && layout.SameKey(other, v) && !slices.Contains(changed, other.Encryption) {
			notes = append(notes, "volume "+other.Name+" has the same key, and keeps its own ways to unlock it")
		}
	}
	for _, member := range layout.LogOf(g.Config(), v).GetReplica().GetConfig().GetMembers() {
		if member.Name != g.Config().Site.GetName() && member.BunkerOf == "" {
			notes = append(notes, fmt.Sprintf("site %s has its own records: repeat this there", member.Name))
		}
	}
	return append(notes, "disks and nodes keep earlier records for a while, and an old secret opens those: only a "+
		"copy with a new key shuts its holder out")
}
