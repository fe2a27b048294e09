//go:build linux

package vold

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/linux/keyring"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
)

// marker is the byte that the tests of encryption write. No file of any machine may have a run of it.
const marker = 0x4d

// keyHost is a machine with encrypted volumes in a group g.
type keyHost struct {
	snapshotHost
	keys v1.VolumeKeyServiceClient
}

func withKeys(h *host) keyHost {
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	k := keyHost{withSnapshots(h), v1.NewVolumeKeyServiceClient(s.client, s.url)}
	h.t.Cleanup(k.emptyKeyring)
	return k
}

func newKeyHost(t *testing.T) keyHost {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b", "c"), Level: 4})
	return withKeys(h)
}

func encrypted(name string, mirrors uint32, unlock ...string) *v1.CreateVolumeRequest {
	return &v1.CreateVolumeRequest{
		Group: "g", Name: name, Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: mirrors},
		Encryption: &v1.NewEncryption{Unlock: unlock, Recovery: true},
	}
}

func writeMarker(where string) string { return fmt.Sprintf("write -P %d %s", marker, where) }
func readMarker(where string) string  { return fmt.Sprintf("read -P %d %s", marker, where) }

// create a volume whose first half has the marker, and return its recovery key.
func (k keyHost) create(q *v1.CreateVolumeRequest) string {
	k.t.Helper()
	key := do(k.host, k.volumes.Create, q).RecoveryKey
	k.expect(q.Name, writeMarker("0 4M"), "flush")
	return key
}

// command installs a key command, or replaces it.
func (k keyHost) command(name, script string) {
	k.t.Helper()
	path := filepath.Join(k.dir, "keys.d", name)
	k.must(os.MkdirAll(filepath.Dir(path), 0o700))
	k.must(os.WriteFile(path+".new", []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	k.must(os.Rename(path+".new", path))
}

const (
	printsKey   = "echo 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
	printsOther = "echo ffeeddccbbaa99887766554433221100ffeeddccbbaa99887766554433221100"
	serverAway  = "echo the key server is away >&2; exit 1"
)

func (k keyHost) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// inKeyring returns the names of the keys that the kernel keeps for this machine.
func (k keyHost) inKeyring() (names []string) {
	_, prefix, _ := keyStore{vold: &vold{Options: Options{RunDir: filepath.Join(k.dir, "run")}}}.keyringSecret()
	all, err := keyring.List(prefix)
	k.must(err)
	for name := range all {
		names = append(names, prefix+name)
	}
	return names
}

func (k keyHost) emptyKeyring() {
	for _, name := range k.inKeyring() {
		k.must(keyring.Remove(name))
	}
}

// boot ends both daemons, and all that the kernel has kept for them.
func (k keyHost) boot() {
	k.stopVold()
	k.emptyKeyring()
	k.crash()
}

// hasNone fails if a file of the machine has the marker, or some other bytes.
func (k keyHost) hasNone(secrets ...string) {
	k.t.Helper()
	if path := k.fileWith(append(secrets, string(bytes.Repeat([]byte{marker}, 32)))...); path != "" {
		k.t.Errorf("UNSAFE: %s has data or a key in clear", path)
	}
}

func (k keyHost) fileWith(texts ...string) (found string) {
	_ = filepath.WalkDir(k.dir, func(path string, d fs.DirEntry, err error) error { // files come and go
		if err != nil || !d.Type().IsRegular() || strings.HasPrefix(path, filepath.Join(k.dir, "run")+"/") {
			return nil
		}
		content, _ := os.ReadFile(path)
		if slices.ContainsFunc(texts, func(s string) bool { return bytes.Contains(content, []byte(s)) }) {
			found = path
		}
		return nil
	})
	return found
}

func (k keyHost) isLocked(why string) {
	k.t.Helper()
	k.until("the volume is locked, because "+why, func() bool {
		return strings.Contains(k.volume("g/v").Encryption.Locked, why)
	})
	if k.nbd("g/v", "read 0 4k") == nil {
		k.t.Fatal("UNSAFE: a locked volume can be read")
	}
}

// obstacles of the nodes, for the first volume.
func (k keyHost) obstacles() (all []string) {
	for _, n := range do(k.host, k.keys.List, &v1.ListVolumeKeysRequest{}).Volumes[0].Nodes {
		all = append(all, n.Obstacle)
	}
	return all
}

// TestEncryptedVolume lives through all that copies its data, and leaves them on no disk in clear.
func TestEncryptedVolume(t *testing.T) {
	k := newKeyHost(t)
	recovery := k.create(encrypted("v", 3))
	k.expect("v", readMarker("0 4M"), "read -P 0 4M 4M", "write -z -u 1M 1M", "read -P 0 1M 1M", writeMarker("1M 1M"))
	shown := do(k.host, k.volumes.Show, &v1.ShowVolumeRequest{Volume: "g/v", Used: true})
	if used := shown.Volume.GetUsed(); used != 4<<20 {
		t.Errorf("%d bytes are no holes", used)
	}
	for _, kind := range []string{"", "full", "mirror"} {
		name := "v.s" + kind
		do(k.host, k.Create, snapshotOf(kind, "s"+kind, "v"))
		k.reaches(name, "ready")
		k.expect("v", "write -P 2 0 1M")
		k.expect(name, readMarker("0 4M"), writeMarker("6M 1M"))
		k.expect("v", writeMarker("0 1M"))
	}
	do(k.host, k.Dissociate, &v1.DissociateSnapshotsRequest{Group: "g", Snapshots: []string{"v.sfull", "v.smirror"}})
	do(k.host, k.Restore, restoration("v.s"))
	k.boot()
	k.expect("v", readMarker("0 4M"), readMarker("6M 1M"))
	do(k.host, k.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v.sfull", Size: 12 << 20})
	striped := &v1.VolumeRules{Columns: 2, Mirrors: 1}
	do(k.host, k.moves.Relayout, &v1.RelayoutRequest{Volume: "g/v.sfull", Rules: striped})
	k.until("the relayout has ended", func() bool { return k.volume("g/v.sfull").Relayout == nil })
	k.leavesNoLog("v.smirror")
	do(k.host, k.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "g/v.smirror"})
	do(k.host, k.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v"})
	do(k.host, k.volumes.Undelete, &v1.UndeleteVolumeRequest{Volume: "g/v.smirror"})

	// Only the new cluster key is left, so the rotation must have reached each record.
	path := filepath.Join(k.dir, "state", keywrap.ClusterKeysFile)
	file, err := os.ReadFile(path)
	k.must(err)
	all, err := keywrap.ParseClusterKeys(file)
	k.must(err)
	k.must(os.WriteFile(path, all[1:].Format(), 0o600))
	k.boot()
	for _, name := range []string{"v", "v.s", "v.sfull", "v.smirror"} {
		k.expect(name, readMarker("0 4M"), "read -P 0 4M 2M", readMarker("6M 1M"))
	}
	k.hasNone(recovery)

	k.source("plain", 1)
	k.expect("plain", writeMarker("0 1M"), "flush")
	if k.fileWith(string(bytes.Repeat([]byte{marker}, 32))) == "" {
		t.Error("the search does not find the data of a plain volume")
	}
}

func (k keyHost) leavesNoLog(volume string) {
	k.until(volume+" has no log", func() bool {
		return !slices.ContainsFunc(do(k.host, k.volumes.List, &v1.ListVolumesRequest{}).Volumes,
			func(v *v1.VolumeInfo) bool { return v.Role == "log" && strings.HasPrefix(v.Name, volume) })
	})
}

func TestEncryptionRefusals(t *testing.T) {
	h := newHost(t)
	k := withKeys(h)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a")})
	refuses(h, "holdfast dg upgrade g --level 4", h.volumes.Create, encrypted("v", 1))
	do(h, h.groups.Set, &v1.SetDiskGroupRequest{Name: "g", Level: 4})
	k.command("short", "echo hunter2")
	k.command("away", serverAway)
	k.command("traced", "set -x; "+printsKey+"; set +x 2>/dev/null; echo failed: "+printsKey[5:]+" >&2; exit 3")
	k.command("chatty", "yes")
	k.command("open", printsKey)
	k.must(os.Chmod(filepath.Join(h.dir, "keys.d/open"), 0o777))
	k.must(os.WriteFile(filepath.Join(h.dir, "keys.d/dos"), []byte("#!/bin/sh\r\n"+printsKey), 0o700))
	generation := k.group().Generation
	for way, want := range map[string]string{
		"../x": "without its directory", "recovery": "is no key command", "none": "there is no program",
		"short": "has printed 7 bytes", "away": "exit status 1: the key server is away", "chatty": "more than 64 KiB",
		"traced": "failed: HIDDEN-SECRET", "open": "other users may change", "dos": "Unix line ends",
	} {
		refuses(h, want, h.volumes.Create, encrypted("v", 1, way))
	}
	k.command("random", "head -c 32 /dev/urandom")
	refuses(h, "prints another key", h.volumes.Create, encrypted("v", 1, "random"))
	refuses(h, "named twice", h.volumes.Create, encrypted("v", 1, "cluster", "cluster"))
	dry := encrypted("v", 1)
	dry.DryRun = true
	if m := do(h, h.volumes.Create, dry); m.RecoveryKey != "" || m.Volume.Encryption.Unlock[0] != "cluster" {
		t.Errorf("a dry run answers %v", m)
	}
	if _, err := os.Stat(filepath.Join(h.dir, "state", keywrap.ClusterKeysFile)); err == nil ||
		k.group().Generation != generation {
		t.Error("a refusal or a dry run has changed something")
	}
	k.source("plain", 1)
	refuses(h, "is not encrypted", k.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/plain"})
	refuses(h, "is not encrypted", k.keys.RenewRecovery, &v1.RenewRecoveryKeyRequest{Volume: "g/plain"})
}

// TestLockedVolume: a key server that is away stops no running volume. After a boot it does, and blames no disk.
func TestLockedVolume(t *testing.T) {
	k := newKeyHost(t)
	k.command("server", printsKey)
	q := encrypted("v", 2, "server")
	q.Encryption.SectorSize = 4096
	first := k.create(q)
	k.command("server", serverAway)
	k.crash()
	k.expect("v", readMarker("0 4M"))
	if got := k.obstacles(); !strings.Contains(got[0], "the key server is away") {
		t.Errorf("a trial has used the key in memory: %q", got)
	}
	recovery := do(k.host, k.keys.RenewRecovery, &v1.RenewRecoveryKeyRequest{Volume: "g/v"}).RecoveryKey

	k.boot()
	k.isLocked("the key server is away")
	ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
	defer cancel()
	_, err := k.volumes.Attach(ctx, connect.NewRequest(&v1.AttachVolumeRequest{Volume: "g/v"}))
	if err == nil || !strings.Contains(err.Error(), "holdfast volume key unlock g/v") {
		t.Errorf("attach: %v", err)
	}
	do(k.host, k.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "g/v"}) // a copy needs no key
	k.until("all plexes are active", func() bool {
		return !slices.ContainsFunc(k.volume("g/v").Plexes, func(p *v1.PlexInfo) bool { return p.State != "active" })
	})
	k.command("server", printsKey)
	k.becomes("g/v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	k.expect("v", readMarker("0 4M"))

	k.command("server", printsOther)
	k.boot()
	k.isLocked("prints another key")
	refuses(k.host, "one that was replaced", k.keys.Unlock, &v1.UnlockVolumeRequest{Volume: "g/v", RecoveryKey: first})
	refuses(k.host, "is locked", k.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v"})
	do(k.host, k.keys.Unlock, &v1.UnlockVolumeRequest{Volume: "g/v", RecoveryKey: strings.ToLower(recovery) + "\r\n"})
	k.expect("v", readMarker("0 4M"))
	k.boot()
	do(k.host, k.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v", RecoveryKey: recovery})
	k.boot()
	k.expect("v", readMarker("0 4M"))
}

// TestKeyCommandHangs: other volumes and their copies do not wait for it.
func TestKeyCommandHangs(t *testing.T) {
	k := newKeyHost(t)
	k.command("server", printsKey)
	k.create(encrypted("v", 1, "server"))
	k.source("plain", 2)
	k.command("server", "touch ../asked; exec sleep 600")
	k.stopVold()
	k.emptyKeyring()
	_ = k.iod.Process.Kill()
	_ = k.iod.Wait()
	k.startIod()
	k.startVold()
	k.until("the command runs", func() bool { _, err := os.Stat(filepath.Join(k.dir, "asked")); return err == nil })
	k.until("the other volume is served", func() bool { return k.nbd("g/plain", "read -P 1 0 8M") == nil })
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	m, err := k.volumes.SetPlex(ctx, connect.NewRequest(&v1.SetPlexRequest{Volume: "g/plain", Plex: 1}))
	if err != nil || m.Msg.Volume.Plexes[1].State != "offline" {
		t.Errorf("a change of the other volume: %v", err)
	}
}

// TestKeyLeavesWithItsGroup.
func TestKeyLeavesWithItsGroup(t *testing.T) {
	k := newKeyHost(t)
	k.create(encrypted("v", 1))
	if n := len(k.inKeyring()); n != 1 {
		t.Fatalf("the kernel has %d keys", n)
	}
	do(k.host, k.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	if m := do(k.host, k.keys.List, &v1.ListVolumeKeysRequest{Group: "g"}); m.Volumes[0].Nodes[0].Obstacle != "" {
		t.Errorf("a group that is not imported: %v", m)
	}
	k.until("the key has gone", func() bool { return len(k.inKeyring()) == 0 })

	thief := withKeys(newHost(t))
	paths := []string{filepath.Join(k.dir, "a"), filepath.Join(k.dir, "b"), filepath.Join(k.dir, "c")}
	do(thief.host, thief.groups.Import, &v1.ImportDiskGroupRequest{Group: "g", Paths: paths})
	thief.isLocked("lacks the volume's cluster key")
}

// keyNodes have a shared group g on the disks of n1 and n2.
func keyNodes(t *testing.T, names ...string) (*testMonitor, map[string]keyHost) {
	m, hosts := nodes(t, names...)
	all := map[string]keyHost{}
	for name, h := range hosts {
		all[name] = withKeys(h)
	}
	n1, n2 := all["n1"], all["n2"]
	disk := filepath.Join(n2.dir, "disk")
	do(n2.host, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}})
	q := &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Level: 4}
	q.Disks = []string{filepath.Join(n1.dir, "disk"), "n2:" + disk}
	refuses(n1.host, "not all nodes are known to read level 4", n1.groups.Create, q)
	m.speak(4)
	n1.until("the group is made", func() bool {
		_, err := n1.groups.Create(t.Context(), connect.NewRequest(q))
		return err == nil
	})
	return m, all
}

// TestEncryptedFailover: a node that joins later gets the cluster's key, and goes on when the master dies.
func TestEncryptedFailover(t *testing.T) {
	m, all := keyNodes(t, "n1", "n2", "n3")
	n1, n2, n3 := all["n1"], all["n2"], all["n3"]
	n3.stopVold()
	created := do(n2.host, n2.volumes.Create, encrypted("v", 2))
	if len(created.Notes) != 1 || !strings.Contains(created.Notes[0], "node n3 can't unlock it") {
		t.Errorf("notes: %q", created.Notes)
	}
	n3.startVold()
	here := &v1.AttachVolumeRequest{Volume: "g/v", Here: true}
	device := do(n3.host, n3.volumes.Attach, here).Device
	if _, err := direct(device, true, marker); err != nil {
		t.Fatal(err)
	}
	n1.must(n1.nbd("g/v", readMarker("0 4k")))
	refuses(n1.host, "a release without encryption", n1.volumes.SetUser,
		&v1.SetVolumeUserRequest{Volume: "g/v", User: &v1.VolumeUser{Node: "n2", Shared: true, ReadOnly: true}})
	do(n3.host, n3.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v"})

	siteHost{snapshotHost: n1.snapshotHost}.die()
	m.members("n2", "n3")
	n3.must(n3.client("here/g/v", readMarker("0 4k"), writeMarker("1M 1M"), "flush"))
	if got := n2.obstacles(); got[0] == "" || got[1]+got[2] != "" {
		t.Errorf("obstacles: %q", got)
	}
	refuses(n2.host, "node n1 can't unlock it", n2.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v"})
	rotated := do(n2.host, n2.keys.Rotate, &v1.RotateVolumeKeyRequest{Volume: "g/v", Force: true})
	if notes := strings.Join(rotated.Notes, "\n"); !strings.Contains(notes, "were not reached") {
		t.Errorf("notes: %s", notes)
	}
	do(n3.host, n3.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v", Here: true})
	n1.emptyKeyring()
	n1.startIod()
	n1.startVold()
	m.members("n1", "n2", "n3")
	do(n1.host, n1.volumes.Attach, here)
	n1.must(n1.client("here/g/v", readMarker("0 4k"), readMarker("1M 1M")))
	do(n1.host, n1.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v", Here: true})
	for _, k := range all {
		k.hasNone(created.RecoveryKey)
	}
}

// TestStandbyMustUnlock: no way gets into the records that would fail after a failover. A master needs no key.
func TestStandbyMustUnlock(t *testing.T) {
	_, all := keyNodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	n1.command("server", printsKey)
	refuses(n1.host, "node n2 can't unlock it: key command server: there is no program", n1.volumes.Create,
		encrypted("v", 2, "server"))
	n2.command("server", printsOther)
	refuses(n1.host, "node n2 can't unlock it: key command server prints another key", n1.volumes.Create,
		encrypted("v", 2, "cluster", "server"))
	n2.command("server", printsKey)
	n1.create(encrypted("v", 2, "server"))
	n1.command("next", printsOther)
	rotate := &v1.RotateVolumeKeyRequest{Volume: "g/v", Unlock: []string{"next"}}
	refuses(n1.host, "node n2 can't unlock it", n1.keys.Rotate, rotate)
	n2.command("next", printsOther)
	do(n1.host, n1.keys.Rotate, rotate)

	n2.command("next", serverAway)
	do(n1.host, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v"})
	move := &v1.SetMasterRequest{Group: "g", Node: "n2"}
	refuses(n1.host, "node n2 can't unlock volume g/v", n1.groups.SetMaster, move)
	do(n1.host, n1.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v"})
	n2.command("next", printsOther)

	n1.command("next", serverAway)
	n1.boot()
	n1.isLocked("the key server is away")
	do(n2.host, n2.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v", Here: true})
	n2.must(n2.client("here/g/v", readMarker("0 4M")))
	do(n2.host, n2.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v", Here: true})
}

func (m *testMonitor) speak(protocol uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.protocol = protocol
	m.tell()
}

// A clone shares the key of its original, but not the ways to unlock it.
func TestCloneHasItsOwnRecoveryKey(t *testing.T) {
	k := newKeyHost(t)
	recoveryKey := k.create(encrypted("v", 1))
	do(k.host, k.Create, snapshotOf("full", "copy", "v"))
	k.reaches("v.copy", "ready")
	do(k.host, k.Dissociate, &v1.DissociateSnapshotsRequest{Group: "g", Snapshots: []string{"v.copy"}})
	renewed := do(k.host, k.keys.RenewRecovery, &v1.RenewRecoveryKeyRequest{Volume: "g/v.copy"})
	if !strings.Contains(renewed.String(), "volume v has the same key") {
		t.Errorf("notes: %q", renewed.Notes)
	}
	do(k.host, k.keys.Unlock, &v1.UnlockVolumeRequest{Volume: "g/v", RecoveryKey: recoveryKey})
	do(k.host, k.keys.Unlock, &v1.UnlockVolumeRequest{Volume: "g/v.copy", RecoveryKey: renewed.RecoveryKey})
}
