package repo

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// fill pages with bytes that do not compress.
func (d *disk) fill(seed byte, from, length int64) {
	random := rand.NewChaCha8([32]byte{seed})
	for at := from; at < from+length; at += pageSize {
		d.pages[at] = make([]byte, pageSize)
		must(random.Read(d.pages[at]))
	}
}

// backUp uses the changes since old, unless that is nil.
func backUp(t testing.TB, r *Repository, d, old *disk) Backup {
	t.Helper()
	source := d.source("data")
	source.Snapshot = "one"
	if old != nil {
		source.Since = func(string) Diff { return d.since(old, 1000) }
	}
	q := Request{Summary: Summary{Series: "s", Name: "shop", Taken: must(r.store.Now(t.Context()))}}
	q.Sources = []Source{source}
	b, err := r.Backup(t.Context(), q)
	if err == nil {
		err = restoresAs(t.Context(), r, b, "data", d)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func requireError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("the error is %v, and lacks %q", err, words)
	}
}

func TestIncrementsCostWhatHasChanged(t *testing.T) {
	r, d := newRepository(t, newMemory(), 0, Options{PackSize: 1 << 20}), newDisk(1<<40+pageSize)
	d.fill(1, 60<<20, 8<<20)
	d.fill(2, 1<<40, pageSize)
	backUp(t, r, d, nil)
	old := d.clone()
	d.fill(3, 61<<20, 8<<10)
	if b := backUp(t, r, d, old); b.Read != ChunkSize || b.Sent > 2*ChunkSize {
		t.Errorf("one write has cost %d bytes to read and %d to send", b.Read, b.Sent)
	}
	if b := backUp(t, r, d, nil); b.Read < 8<<20 || b.Sent != 0 {
		t.Errorf("without a bitmap, no change has cost %d bytes to read and %d to send", b.Read, b.Sent)
	}
	smaller := newDisk(62 << 20)
	smaller.fill(1, 60<<20, 2<<20)
	backUp(t, r, smaller, nil)
}

func TestRandomReads(t *testing.T) {
	r, d := newRepository(t, newMemory(), 0, Options{PackSize: 100 << 10}), newDisk(3<<20+pageSize)
	d.fill(1, 900<<10, 400<<10)
	d.fill(2, 3<<20, pageSize)
	reader := must(r.Image(must(r.Manifest(t.Context(), backUp(t, r, d, nil))), "data")).Reader(t.Context())
	want := make([]byte, d.size)
	must(d.ReadAt(want, 0))
	random := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		at := random.Int64N(d.size)
		got := must(io.ReadAll(io.NewSectionReader(reader, at, random.Int64N(1<<random.IntN(21)))))
		if !bytes.Equal(got, want[at:][:len(got)]) {
			t.Fatalf("%d bytes at %d differ", len(got), at)
		}
	}
}

func TestBadSourcesLeaveNoBackup(t *testing.T) {
	r, d := newRepository(t, newMemory(), 0, Options{}), newDisk(1<<20)
	d.fill(1, 0, 1<<20)
	q := Request{Sources: []Source{d.source("data")}, Confirm: func() error { return errors.New("it has broken") }}
	_, err := r.Backup(t.Context(), q)
	requireError(t, err, "it has broken")
	d.bad, q.Confirm = 8*pageSize, nil
	_, err = r.Backup(t.Context(), q)
	requireError(t, err, "can't be read at byte 32768")
	_, err = r.Backup(t.Context(), Request{Sources: []Source{newDisk(MostBytes + 1).source("data")}})
	requireError(t, err, "larger than 1 PiB")
	if all := must(r.List(t.Context())); len(all) > 0 {
		t.Fatalf("it lists %v", all)
	}
}

// TestDamageDoesNotSpread spoils each object in each way (K4, K6).
func TestDamageDoesNotSpread(t *testing.T) {
	ctx, s, d := t.Context(), newMemory(), newDisk(1<<20)
	r := newRepository(t, s, 0, Options{PackSize: 64 << 10})
	d.fill(1, 0, 160<<10)
	first := backUp(t, r, d, nil)
	sound, packs := maps.Clone(s.objects), s.names(packsFolder)
	for _, name := range slices.Concat(packs, s.names(manifestFolder)) {
		other := slices.DeleteFunc(slices.Clone(packs), func(n string) bool { return n == name })[0]
		for way, spoil := range map[string]func([]byte) []byte{
			"a flipped bit": func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
			"a bad header":  func(b []byte) []byte { b[40] ^= 1; return b },
			"a cut":         func(b []byte) []byte { return b[:len(b)-1] },
			"no byte":       func([]byte) []byte { return []byte{} },
			"another one":   func([]byte) []byte { return sound[other].data },
			"a loss":        func([]byte) []byte { return nil },
		} {
			s.objects = maps.Clone(sound)
			if s.objects[name] = (memoryObject{data: spoil(bytes.Clone(sound[name].data))}); way == "a loss" {
				delete(s.objects, name)
			}
			if err := restoresAs(ctx, r, first, "data", d); !isDamage(err) {
				t.Fatalf("with %s in %s, a restore says %v", way, name, err)
			}
			if found := must(r.Verify(ctx, 100, nil)); len(found.Damaged) != 1 || must(r.List(ctx))[0].IsGood() {
				t.Fatalf("with %s in %s, a verification finds %+v", way, name, found)
			}
			backUp(t, r, d, d)
			s.objects[name] = sound[name]
			if must(r.Verify(ctx, 1, nil)); !must(r.List(ctx))[0].IsGood() {
				t.Fatalf("%s is back after %s, and its backup stays damaged", name, way)
			}
		}
	}
}

func TestVerificationReadsAllInTurn(t *testing.T) {
	s, d := newMemory(), newDisk(1<<20)
	r := newRepository(t, s, 0, Options{PackSize: 32 << 10})
	d.fill(1, 0, 1<<20)
	backUp(t, r, d, nil)
	clear(s.read)
	for range 4 {
		if found := must(r.Verify(t.Context(), 25, nil)); found.Read > found.Packs/2 {
			t.Fatalf("a quarter is %d of %d packs", found.Read, found.Packs)
		}
	}
	for _, name := range s.names(packsFolder) {
		if !s.read[name] {
			t.Errorf("four quarters lack %s", name)
		}
	}
}

func TestPruningNeedsEveryManifest(t *testing.T) {
	ctx, s, d := t.Context(), newMemory(), newDisk(1<<20)
	r := newRepository(t, s, 0, Options{})
	var made []Backup
	for seed := range byte(3) {
		d.fill(seed, 0, 32<<10)
		made = append(made, backUp(t, r, d, nil))
	}
	s.objects[made[1].manifest.Name].data[300]++
	before, q := len(s.objects), Pruning{Keep: must(ParseKeep("1"))}
	_, err := r.Prune(ctx, q)
	if requireError(t, err, "nobody knows what backup "+made[1].ID); len(s.objects) != before {
		t.Fatal("it has changed the repository")
	}
	must(0, r.Delete(ctx, made[1].ID))
	before, q.DryRun = len(s.objects), true
	planned := must(r.Prune(ctx, q))
	if len(s.objects) != before {
		t.Fatal("the dry run has changed the repository")
	}
	// A backup has two packs or more, since each goroutine that gets some of the work fills its own.
	packs, size := len(s.names(packsFolder)), s.bytes(packsFolder)
	q.DryRun = false
	must(r.Prune(ctx, q))
	left := len(s.names(packsFolder))
	if left != made[2].Volumes[0].Packs {
		t.Errorf("%d packs are left, and the last backup has %d", left, made[2].Volumes[0].Packs)
	}
	if freed := size - s.bytes(packsFolder); planned.Packs != packs-left || planned.Bytes != int64(freed) {
		t.Errorf("%d packs with %d bytes have gone, but the dry run has said %+v", packs-left, freed, planned)
	}
}

func TestSparsePacksGo(t *testing.T) {
	s, d := newMemory(), newDisk(2<<20)
	r := newRepository(t, s, 0, Options{PackSize: 256 << 10})
	d.fill(0, 0, d.size)
	backUp(t, r, d, nil)
	random := rand.New(rand.NewPCG(1, 1))
	for range 40 {
		old := d.clone()
		for range 16 {
			d.fill(byte(random.Int()), random.Int64N(d.size/ChunkSize)*ChunkSize, pageSize)
		}
		backUp(t, r, d, old)
		must(r.Prune(t.Context(), Pruning{Keep: must(ParseKeep("1"))}))
	}
	if used := s.bytes(packsFolder); used > 5<<20 {
		t.Errorf("one backup of 2 MiB keeps %d bytes", used)
	}
}

func TestRetention(t *testing.T) {
	start := time.Date(2026, 1, 1, 2, 0, 0, 0, time.UTC)
	var year []Backup
	for i := range 400 {
		at := start.AddDate(0, 0, i)
		year = append(year, Backup{ID: at.Format("060102"), Summary: Summary{Taken: at}, Stored: at})
	}
	now := year[399].Stored
	staying := func(keep string, series []Backup, cutoff time.Time) string {
		gone := must(ParseKeep(keep)).expired(series, cutoff)
		var ids []string
		for _, b := range series {
			isGone := slices.ContainsFunc(gone, func(g Backup) bool { return g.ID == b.ID })
			if !isGone && !strings.HasPrefix(b.ID, "junk") {
				ids = append(ids, b.ID)
			}
		}
		return strings.Join(ids, " ")
	}
	damaged, copied, junk := slices.Clone(year), slices.Clone(year), slices.Clone(year)
	damaged[399].Damage, damaged[398].Damage = "bad", "bad"
	for i := range year {
		copied[i].Stored = now
		junk = append(junk, Backup{ID: fmt.Sprint("junk", i), Stored: now.Add(day),
			Summary: Summary{Taken: now.AddDate(0, 1+i, 0)}})
	}
	for _, c := range [][2]string{
		{staying("2d,3w,3m", year, now), "261231 270124 270131 270203 270204"},
		{staying("1", year, now.Add(-3*day)), "270202 270203 270204"},
		{staying("1d", damaged, now), "270202 270204"},
		{staying("2d,3w,3m", copied, now), "261231 270124 270131 270203 270204"},
		{staying("3d,3m", junk, now.Add(9*day)), "261231 270131 270203 270204"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s stay, instead of %s", c[0], c[1])
		}
	}
	for _, text := range []string{"", "7d,", "0d", "7d,7d", "-1d", "7x", "1.5d", "99999d", "7d 4w"} {
		if _, err := ParseKeep(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	if k := must(ParseKeep(" 12 Months, 7D ,3")); k.String() != "3,7d,12m" {
		t.Errorf("it reads %v", k)
	}
}

// TestLocksCoverEachBackup is K7.
func TestLocksCoverEachBackup(t *testing.T) {
	s, d := newMemory(), newDisk(1<<30)
	r := newRepository(t, s, 10, Options{})
	for i := range int64(30) {
		d.fill(byte(i), i<<20, pageSize)
		b := backUp(t, r, d, nil)
		clear(s.read)
		must(0, restoresAs(t.Context(), r, b, "data", d))
		s.read[configName], s.read[completeFolder+"/"+b.ID] = true, true
		for name := range s.read {
			if left := s.objects[name].locked.Sub(s.now); left < 10*day-time.Minute {
				t.Fatalf("on day %d, %s is locked for only %v", i, name, left)
			}
		}
		must(r.Prune(t.Context(), Pruning{Keep: must(ParseKeep("1"))}))
		s.now = s.now.Add(day)
	}
	if n := len(must(r.List(t.Context()))); n != 10 {
		t.Errorf("%d backups are left", n)
	}
}

// TestFormat reads a repository that version 1 has written, also with the program that knows only the format's page.
func TestFormat(t *testing.T) {
	const dir = "testdata/version1"
	d := newDisk(70<<20 + pageSize)
	d.fill(1, ChunkSize, pageSize)
	d.pages[70<<20] = bytes.Repeat([]byte("last"), pageSize/4)
	if _, err := os.Stat(dir); err != nil && testkit.Rewriting() {
		must(0, os.MkdirAll(dir, 0o755))
		backUp(t, newRepository(t, store.Dir{Path: dir}, 0, Options{}), d, nil)
	}
	r := must(Open(t.Context(), store.Dir{Path: dir}, testKey(), Options{}))
	old := must(r.List(t.Context()))[0]
	must(0, restoresAs(t.Context(), r, old, "data", d))

	fresh, work := t.TempDir(), t.TempDir()
	r = newRepository(t, store.Dir{Path: fresh}, 0, Options{})
	backUp(t, r, d, nil)
	d.fill(2, 0, pageSize)
	key, image := filepath.Join(work, "key"), filepath.Join(work, "image")
	must(0, os.WriteFile(key, []byte(testKeyText+"\n"), 0o600))
	reader := exec.Command("go", "run", "../../dev/backupread", fresh, key, backUp(t, r, d, nil).ID, "data", image)
	if out, err := reader.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := make([]byte, d.size)
	if must(d.ReadAt(want, 0)); sha256.Sum256(want) != sha256.Sum256(must(os.ReadFile(image))) {
		t.Error("the program has restored other bytes")
	}
}

func TestKeysAndVersions(t *testing.T) {
	ctx, s := t.Context(), newMemory()
	r, other := newRepository(t, s, 0, Options{}), must(ParseKey(must(NewKey())))
	backUp(t, r, newDisk(pageSize), nil)
	_, err := Open(ctx, s, other, Options{})
	requireError(t, err, "the key does not open")
	must(r.putSealed(ctx, func() string { return configName }, asJSON(config{Version: 2})))
	_, err = Open(ctx, s, testKey(), Options{})
	requireError(t, err, "has format 2")
	delete(s.objects, configName)
	_, err = Init(ctx, s, other, 0, Options{})
	requireError(t, err, "has backups that this key does not open")
	if len(must(newRepository(t, s, 0, Options{}).List(ctx))) != 1 {
		t.Error("the backup has not survived the loss of the configuration")
	}
}

func FuzzParsers(f *testing.F) {
	var manifest bytes.Buffer
	m := &Manifest{Summary: Summary{Volumes: []Volume{{Root: ref{}.text(), Packs: 1}}}, tables: []table{{{size: 1}}}}
	must(0, m.encode(&manifest))
	for _, seed := range []string{manifest.String(), "7d,4w,12m", packName{try: 1}.String()} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if m := (&Manifest{}); m.decode(strings.NewReader(text)) == nil && len(m.tables) != len(m.Volumes) {
			t.Error("a volume has no table")
		}
		if k, err := ParseKeep(text); err == nil && must(ParseKeep(k.String())) != k {
			t.Errorf("%v does not read as itself", k)
		}
		if name, ok := parsePackName(text); ok && name.String() != text {
			t.Errorf("%v has two names", name)
		}
	})
}

// No verification has found the damage of the newer backup yet.
func TestPruningReadsTheSuccessor(t *testing.T) {
	ctx, s, d := t.Context(), newMemory(), newDisk(1<<20)
	r := newRepository(t, s, 0, Options{})
	d.fill(1, 0, 64<<10)
	first, old := backUp(t, r, d, nil), d.clone()
	before := s.names(packsFolder)
	d.fill(2, 0, 16<<10)
	backUp(t, r, d, old)
	sound := maps.Clone(s.objects)
	for _, name := range s.names(packsFolder) {
		if slices.Contains(before, name) {
			continue
		}
		s.objects = maps.Clone(sound)
		flipped := bytes.Clone(sound[name].data)
		flipped[len(flipped)-1] ^= 1
		s.objects[name] = memoryObject{data: flipped}
		_, err := r.Prune(ctx, Pruning{Keep: must(ParseKeep("1"))})
		requireError(t, err, "nothing is deleted")
		must(r.Prune(ctx, Pruning{Keep: must(ParseKeep("1"))}))
		if err := restoresAs(ctx, r, first, "data", old); err != nil {
			t.Fatalf("with damage in %s: %v", name, err)
		}
	}
}

func TestPruningLeavesOtherFiles(t *testing.T) {
	s := newMemory()
	r := newRepository(t, s, 0, Options{})
	s.objects["unfinished/thesis.txt"], s.objects["unfinished/holdfast-1"] = memoryObject{}, memoryObject{}
	must(r.Prune(t.Context(), Pruning{}))
	if left := s.names(store.Unfinished); !slices.Equal(left, []string{"unfinished/thesis.txt"}) {
		t.Errorf("left: %q", left)
	}
}

func TestListFindsACutManifest(t *testing.T) {
	ctx, s, d := t.Context(), newMemory(), newDisk(1<<20)
	r := newRepository(t, s, 0, Options{})
	b := backUp(t, r, d, nil)
	name := b.manifest.Name
	sound := s.objects[name]
	check := func(record string) {
		for _, size := range []int{0, len(sound.data) - 1, len(sound.data)} {
			s.objects[name] = memoryObject{data: sound.data[:size]}
			if listed := must(r.List(ctx))[0]; listed.IsGood() != (size == len(sound.data)) {
				t.Errorf("with %s and %d of %d bytes, the damage is %q", record, size, len(sound.data), listed.Damage)
			}
		}
	}
	clear(s.read)
	if must(r.List(ctx)); s.read[name] {
		t.Error("a list reads a manifest of the right size")
	}
	check("its record")
	record := completeFolder + "/" + b.ID
	delete(s.objects, record)
	must(r.putSealed(ctx, func() string { return record }, asJSON(b.Summary)))
	check("the record of an older release")
}
