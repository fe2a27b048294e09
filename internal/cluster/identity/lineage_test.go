package identity

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/logstore"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// logOf a node, which nobody has open.
func logOf(t *testing.T, id *Identity) logstore.Saved {
	t.Helper()
	s, err := logstore.Open(id.LogPath(), logstore.Owner{ClusterUUID: id.ClusterUUID, Node: id.Node})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	saved, err := s.Load()
	if err != nil {
		t.Fatal(err)
	}
	return saved
}

func TestReseed(t *testing.T) {
	_, out := made(t, nil, "n1", "n2", "n3")
	n1 := load(t, filepath.Join(out, "n1"))
	// An entry that is not known to be committed.
	store, err := logstore.Open(n1.LogPath(), logstore.Owner{ClusterUUID: n1.ClusterUUID, Node: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	c := &statepb.Command{Format: 1, Change: &statepb.Command_SetUser{SetUser: &statepb.SetUser{User: &v1.User{Name: "alice", Role: v1.Role_ROLE_GUEST}}}}
	entry := &raftpb.Entry{Index: new(uint64(2)), Term: new(uint64(4)), Type: raftpb.EntryNormal.Enum(), Data: state.Marshal(c)}
	batch := logstore.Batch{HardState: &raftpb.HardState{Term: new(uint64(4)), Vote: new(uint64(1)), Commit: new(uint64(1))}, Entries: []*raftpb.Entry{entry}, MustSync: true}
	if err := store.Save(batch); err != nil {
		t.Fatal(err)
	}
	// In use: nothing happens.
	if _, err := Reseed(n1.Dir, time.Now()); !errors.Is(err, logstore.ErrInUse) {
		t.Errorf("in use: %v", err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	secret := n1.Secret
	r, err := Reseed(n1.Dir, time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	if r.Index != 2 || r.Committed != 1 || strings.Join(r.Others, " ") != "n2 n3" || !strings.HasPrefix(r.Lineage, "20300102T030405Z-") {
		t.Errorf("%+v", r)
	}
	n1 = load(t, n1.Dir)
	keys, err := n1.Keys()
	if err != nil || n1.Lineage != r.Lineage || bytes.Equal(n1.Secret, secret) || keys.Current.Generation != 2 {
		t.Errorf("%s, key %d, %v", n1.Lineage, keys.Current.Generation, err)
	}
	saved := logOf(t, n1)
	s, err := state.Unmarshal(saved.Snapshot.GetData())
	if err != nil {
		t.Fatal(err)
	}
	if s.GetUsers()["alice"] == nil || len(s.GetView().GetMembers()) != 1 || saved.RaftID != 4+1<<20 || s.GetLineage() != r.Lineage ||
		saved.HardState.GetTerm() != 5 || saved.Snapshot.GetMetadata().GetIndex() != 2 || len(saved.Snapshot.GetMetadata().GetConfState().GetVoters()) != 1 {
		t.Errorf("state %v, saved %v %v %v", s.GetView(), saved.RaftID, saved.HardState, saved.Snapshot.GetMetadata())
	}
	if !bytes.Equal(s.GetHeartbeatKey().GetCurrent().GetFingerprint(), keys.Current.Fingerprint()) {
		t.Error("the log names another key")
	}
	// The others' certificates are refused, as clusterd will do it.
	n1.Revoke(RevocationsOf(s))
	if err := connects(t, n1, load(t, filepath.Join(out, "n2"))); !errors.Is(err, ErrRevoked) {
		t.Errorf("a node of the old lineage: %v", err)
	}
	// Again: the log of before can still be looked at.
	if _, err := os.Stat(n1.LogPath() + beforeReseed); err != nil {
		t.Error(err)
	}
	if _, err := Reseed(n1.Dir, time.Now()); err != nil {
		t.Errorf("again: %v", err)
	}
}

func TestRestore(t *testing.T) {
	p, out := made(t, nil, "n1", "n2")
	s, err := state.Unmarshal(logOf(t, load(t, filepath.Join(out, "n1"))).Snapshot.GetData())
	if err != nil {
		t.Fatal(err)
	}
	again, err := Restore(s, "n2", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "n2")
	if err := again.WriteNodeDir("n2", dir); err != nil {
		t.Fatal(err)
	}
	if err := again.WriteNodeDir("n1", filepath.Join(t.TempDir(), "n1")); err == nil {
		t.Error("a second node begins")
	}
	n2 := load(t, dir)
	if n2.ClusterUUID == p.Configuration.GetCluster().GetUuid() || n2.Lineage == "" || len(n2.Nodes) != 2 {
		t.Errorf("%+v", n2)
	}
	if err := connects(t, n2, load(t, filepath.Join(out, "n1"))); !errors.Is(err, ErrForeign) {
		t.Errorf("a node of the old cluster: %v", err)
	}
	if saved := logOf(t, n2); saved.RaftID != 3+1<<20 {
		t.Errorf("raft id %d", saved.RaftID)
	}
	if _, err := Restore(s, "n9", nil, nil); err == nil {
		t.Error("a node that is not in the backup begins")
	}
	if _, err := Reseed(t.TempDir(), time.Now()); !errors.Is(err, ErrNoIdentity) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no node: %v", err)
	}
}

// With its authority from a backup it is the same cluster: users are let in, nodes of before are not.
func TestRestoreWithAuthority(t *testing.T) {
	p, out := made(t, nil, "n1", "n2")
	n1 := load(t, filepath.Join(out, "n1"))
	s, err := state.Unmarshal(logOf(t, n1).Snapshot.GetData())
	if err != nil {
		t.Fatal(err)
	}
	client := filepath.Join(t.TempDir(), "alice")
	if err := p.Authority.WriteClient("alice", client); err != nil {
		t.Fatal(err)
	}
	if _, err := NewSealing("too short"); err == nil {
		t.Error("a short passphrase is taken")
	}
	how, err := NewSealing("correct horse battery staple")
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := p.Authority.Seal(how)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Authority.Seal(&Sealing{Key: []byte("short"), Salt: how.Salt, Iterations: 1}); err == nil {
		t.Error("a short key is taken")
	}
	uuid := p.Configuration.GetCluster().GetUuid()
	for what, open := range map[string]func() (*Authority, error){
		"another passphrase": func() (*Authority, error) { return OpenAuthority(sealed, uuid, "correct horse battery stapler") },
		"another cluster": func() (*Authority, error) {
			return OpenAuthority(sealed, strings.Repeat("0", 32), "correct horse battery staple")
		},
	} {
		if _, err := open(); !errors.Is(err, ErrPassphrase) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := OpenAuthority(&statepb.SealedAuthority{Iterations: 1 << 31}, uuid, "x"); err == nil || errors.Is(err, ErrPassphrase) {
		t.Errorf("hours of work: %v", err)
	}
	a, err := OpenAuthority(sealed, uuid, "correct horse battery staple")
	if err != nil {
		t.Fatal(err)
	}

	again, err := Restore(s, "n1", a, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "n1")
	if err := again.WriteNodeDir("n1", dir); err != nil {
		t.Fatal(err)
	}
	restored := load(t, dir)
	r, err := state.Unmarshal(logOf(t, restored).Snapshot.GetData())
	if err != nil {
		t.Fatal(err)
	}
	keys, err := restored.Keys()
	if err != nil || restored.ClusterUUID != uuid || restored.Lineage == "" || keys.Current.Generation != 2 || bytes.Equal(restored.Secret, n1.Secret) ||
		!bytes.Equal(r.GetHeartbeatKey().GetCurrent().GetFingerprint(), keys.Current.Fingerprint()) {
		t.Errorf("%+v, key %d, %v", restored, keys.Current.Generation, err)
	}
	restored.Revoke(RevocationsOf(r)) // as clusterd does it
	for _, old := range []string{"n1", "n2"} {
		if err := connects(t, restored, load(t, filepath.Join(out, old))); !errors.Is(err, ErrRevoked) {
			t.Errorf("%s of before: %v", old, err)
		}
	}
	alice, err := LoadClient(client)
	if err != nil {
		t.Fatal(err)
	}
	if _, server, user := handshake(t, restored.ServerTLS(), alice); server != nil || user != nil {
		t.Errorf("a user's certificate: %v, %v", server, user)
	}

	other, _ := made(t, nil, "n1")
	if _, err := Restore(s, "n1", other.Authority, nil); !errors.Is(err, ErrForeign) {
		t.Errorf("the authority of another cluster: %v", err)
	}
}

// A backup, or the log of a node that was cut off, knows nothing of the machines that have joined since.
func TestNewLineageRefusesLaterNodes(t *testing.T) {
	p, out := made(t, nil, "n1", "n2")
	n1 := load(t, filepath.Join(out, "n1"))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stateOf := func(id *Identity) *statepb.State {
		s, err := state.Unmarshal(logOf(t, id).Snapshot.GetData())
		must(err)
		return s
	}
	start := func(dir string) *Identity {
		id := load(t, dir)
		id.Revoke(RevocationsOf(stateOf(id)))
		return id
	}
	restore := func(at time.Time) *Identity {
		plan, err := Restore(stateOf(n1), "n1", p.Authority, func() time.Time { return at })
		must(err)
		dir := filepath.Join(t.TempDir(), "n1")
		must(plan.WriteNodeDir("n1", dir))
		return start(dir)
	}
	first, second := restore(time.Now()), restore(time.Now().Add(time.Minute))
	if _, err := second.Judge().Keep(first.own().Leaf); !errors.Is(err, ErrRevoked) {
		t.Errorf("the node of an earlier restore: %v", err)
	}
	_, err := Reseed(n1.Dir, time.Now())
	must(err)

	for how, id := range map[string]*Identity{"restored": second, "reseeded": start(n1.Dir)} {
		_, err := id.Judge().Keep(id.own().Leaf)
		must(err)
		s := stateOf(id)
		s.Protocol = state.CredentialsProtocol
		for _, name := range []string{"n2", "n3"} {
			lowest := id.Judge().Revocations.lowest(Principal{Kind: KindNode, Name: name})
			if lowest <= 3 {
				t.Errorf("%s: the third machine that has joined as %s counts", how, name)
			}
			node := &v1.Node{Name: name}
			token := &statepb.Invitation{Id: name, Node: node, SecretHash: make([]byte, 32), ExpiresMs: 1}
			invite := &statepb.Command_Invite{Invite: &statepb.Invite{Invitation: token}}
			refused := state.Apply(s, &statepb.Command{Change: invite}).Refused
			if next := s.GetInvitations()[name].GetCertificate(); next <= lowest {
				t.Errorf("%s: a new %s gets generation %d, not above %d: %v", how, name, next, lowest, refused)
			}
		}
	}
}
