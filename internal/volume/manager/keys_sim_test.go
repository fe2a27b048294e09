package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
)

// A rigKeyStore is the boot disk, the keyring and the key servers of a site.
type rigKeyStore struct {
	s *rigSite
	// file has the cluster keys. full: it can't be written.
	file []byte
	full bool
	// keyring is lost with the power.
	keyring map[string]keywrap.Key
	// down servers fail at once, and silent ones never answer.
	down, silent map[string]bool
}

func (k *rigKeyStore) Random(b []byte) {
	for i := range b {
		b[i] = byte(k.s.c.rand.Uint32())
	}
}

func (k *rigKeyStore) ReadClusterKeys() ([]byte, error) { return k.file, nil }

func (k *rigKeyStore) WriteClusterKeys(file []byte) error {
	if k.full {
		return errors.New("no space left on device")
	}
	k.file = file
	return nil
}

func (k *rigKeyStore) Run(ctx context.Context, command string) ([]byte, error) {
	k.s.Sleep(ctx, 50*time.Millisecond)
	if !k.s.Until(ctx, func() bool { return !k.silent[command] }) || k.down[command] {
		return nil, errors.New("its server is away")
	}
	return fmt.Appendf(nil, "%064x", command), nil
}

func (k *rigKeyStore) Remember(key *keywrap.Key) { k.keyring[string(key.Check())] = *key }
func (k *rigKeyStore) Forget(check []byte)       { delete(k.keyring, string(check)) }

func (k *rigKeyStore) Recall() (all []*keywrap.Key) {
	for _, check := range slices.Sorted(maps.Keys(k.keyring)) {
		all = append(all, new(k.keyring[check]))
	}
	return all
}

// A keySim knows what users were told about an encrypted volume "db" and its snapshots.
type keySim struct {
	*rigSite
	choice *rand.Rand
	// contents of the volumes, with a letter for each MiB.
	contents map[string]string
	// recovery is the last key that was shown. It is empty if a power cut may have replaced it.
	recovery string
	key      *keywrap.Key
	// seen counts the outcomes, so that the test knows that it has met each.
	seen map[string]int
}

// Keys are rotated and renewed while servers fail, daemons restart, and the power fails at any write of the records.
// The volume needs no person after a power cut and no server after a restart, and its disks have only ciphertext.
func TestKeysUnderFaults(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			k := newKeySim(t, seed, seen)
			steps := []func(){k.rotate, k.rotate, k.renew, k.write, k.keep, k.strike, k.restartDaemons, k.powerCut}
			for range 40 {
				steps[k.choice.IntN(len(steps))]()
				k.check()
			}
			k.powerCut()
			k.check()
			k.checkDisks()
		})
	}
	for _, outcome := range []string{"done", "refused", "cut", "locked"} {
		if seen[outcome] == 0 {
			t.Errorf("no run has met the outcome %q: %v", outcome, seen)
		}
	}
}

func newKeySim(t *testing.T, seed uint64, seen map[string]int) *keySim {
	c := newCountry(t)
	c.level, c.diskSize = terms.EncryptionLevel, 32*mib
	k := &keySim{rigSite: c.site("east", false, 2), choice: rand.New(rand.NewPCG(seed, 0)), seen: seen}
	made := k.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "db", Size: 2 * mib, Rules: &v1.VolumeRules{Mirrors: 2},
		Encryption: &v1.NewEncryption{Recovery: true},
	})
	k.recovery = made.(*v1.CreateVolumeResponse).RecoveryKey
	k.key, k.contents = k.keys.Recall()[0], map[string]string{"db": ".."}
	return k
}

func (k *keySim) ways(volume string) string {
	return strings.Join(unlocking.Ways(layout.Find(k.config(), volume).Encryption), ",")
}

// ask gives a command, in which the power may fail. Its answer is nil unless it has succeeded.
func (k *keySim) ask(q proto.Message) (answer proto.Message, wasCut bool) {
	if k.choice.IntN(3) == 0 {
		k.writes = 1 + k.choice.IntN(6)
	}
	answer, err := k.try(q)
	switch wasCut = k.writes == 0; {
	case wasCut:
		k.seen["cut"]++
		k.powerCut()
	case err != nil:
		k.seen["refused"]++
	default:
		k.seen["done"]++
	}
	k.writes = -1
	if err != nil {
		return nil, wasCut
	}
	return answer, wasCut
}

func (k *keySim) rotate() {
	before := k.ways("db")
	wanted := []string{"cluster", "tang", "tpm", "cluster,tang", "tang,tpm"}[k.choice.IntN(5)]
	answer, wasCut := k.ask(&v1.RotateVolumeKeyRequest{Volume: "data/db", Unlock: strings.Split(wanted, ",")})
	switch now := k.ways("db"); {
	case answer != nil && now != wanted, answer == nil && !wasCut && now != before, now != before && now != wanted:
		k.t.Fatalf("a rotation from %s to %s has left %s, and answered %v", before, wanted, now, answer)
	}
}

func (k *keySim) renew() {
	answer, wasCut := k.ask(&v1.RenewRecoveryKeyRequest{Volume: "data/db"})
	if answer == nil {
		if wasCut {
			k.recovery = ""
		}
		return
	}
	if _, err := unlocking.Recover(layout.Find(k.config(), "db").Encryption, k.recovery); err == nil {
		k.t.Fatal("the former recovery key still works")
	}
	k.recovery = answer.(*v1.RenewRecoveryKeyResponse).RecoveryKey
}

func (k *keySim) write() {
	content := []byte(k.contents["db"])
	at := k.choice.IntN(len(content))
	content[at] = 'a' + byte(k.choice.IntN(3))
	k.put("db", int64(at), 1, content[at])
	k.contents["db"] = string(content)
}

// keep a snapshot.
func (k *keySim) keep() {
	if len(k.contents) < 3 {
		name := fmt.Sprint("snapshot", len(k.contents))
		k.snapshot("db", name)
		k.contents[name] = k.contents["db"]
	}
}

func (k *keySim) strike() {
	k.keys.full = k.choice.IntN(3) == 0
	for _, server := range []string{"tang", "tpm"} {
		k.keys.down[server] = k.choice.IntN(2) == 0
		k.keys.silent[server] = k.choice.IntN(3) == 0
	}
}

// restartDaemons as an upgrade does. The servers stay as they are: X6.
func (k *keySim) restartDaemons() {
	k.c.runFor(time.Minute, nil) // a key that nothing needs would go
	if k.choice.IntN(2) == 0 {
		k.startIod(false)
	}
	k.restartVold()
}

// powerCut ends with all servers back, some time after the node.
func (k *keySim) powerCut() {
	k.failOver()
	k.c.runFor(5*time.Second, nil)
	if k.iodState().Volume(layout.Find(k.config(), "db").Id).GetLocked() {
		k.seen["locked"]++
		shown := k.do(&v1.ShowVolumeRequest{Volume: "data/db"}).(*v1.ShowVolumeResponse).Volume
		if shown.State == v1.VolumeState_VOLUME_STATE_HEALTHY || shown.Encryption.Locked == "" {
			k.t.Fatalf("a locked volume is shown as %v", shown)
		}
	}
	clear(k.keys.down)
	clear(k.keys.silent)
	k.c.runFor(unlocking.CommandTimeout, nil)
}

func (k *keySim) check() {
	k.c.runFor(time.Second, nil)
	for name, content := range k.contents {
		if k.has(name, content); k.ways(name) != k.ways("db") {
			k.t.Fatalf("%s is unlocked by %s, and its source by %s", name, k.ways(name), k.ways("db"))
		}
		key, err := unlocking.Recover(layout.Find(k.config(), name).Encryption, k.recovery)
		if k.recovery != "" && (err != nil || *key != *k.key) {
			k.t.Fatalf("the recovery key does not open %s: %v", name, err)
		}
	}
}

func (k *keySim) checkDisks() {
	secrets := [][]byte{k.key[:16], k.key[32:48]}
	for _, letter := range []string{"a", "b", "c"} {
		secrets = append(secrets, []byte(strings.Repeat(letter, 16)))
	}
	records, _ := proto.Marshal(k.config())
	for _, secret := range secrets {
		for path, d := range k.disks {
			if bytes.Contains(d.Bytes(), secret) || bytes.Contains(records, secret) {
				k.t.Errorf("%s or the records have %q", path, secret)
			}
		}
	}
}
