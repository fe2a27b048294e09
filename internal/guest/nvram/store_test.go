package nvram

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return b
}

func emptyVolume(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "volume")
	must(t, os.WriteFile(path, make([]byte, VolumeSize), 0o600))
	return path
}

func load(path string) (State, error) {
	s, err := Open(path)
	if err != nil {
		return State{}, err
	}
	defer s.Close()
	return s.Load()
}

// imageOf a volume whose TPM is noise, so that it takes several blocks.
func imageOf(t *testing.T) (image, tpm []byte) {
	path, tpm := emptyVolume(t), make([]byte, 3*blockSize)
	_, _ = rand.Read(tpm)
	must(t, Format(path, State{Variables: []byte("variables"), TPM: tpm, SecureBoot: true}))
	return read(t, path), tpm
}

// S2: a slot may be whole, torn or damaged while the other one is whole. The next save spares that one until last.
func TestOneGoodSlotIsEnough(t *testing.T) {
	before, oldTPM := imageOf(t)
	after, _ := imageOf(t)
	path := emptyVolume(t)
	for slot := range 2 {
		for block := range 3 {
			image, at := bytes.Clone(before), slot*slotSize+block*blockSize
			copy(image[at:], after[at:][:blockSize])
			must(t, os.WriteFile(path, image, 0o600))
			store, err := Open(path)
			must(t, err)
			s, err := store.Load()
			if err != nil || !bytes.Equal(s.TPM, oldTPM) || string(s.Variables) != "variables" || !s.SecureBoot {
				t.Errorf("with block %d of slot %d written: %v", block, slot, err)
			}
			if store.first != slot {
				t.Errorf("a save would begin with the only good slot, %d", store.first)
			}
			store.Close()
		}
	}
}

// S1.
func TestNoStateIsAnError(t *testing.T) {
	path := emptyVolume(t)
	if _, err := load(path); !errors.Is(err, ErrEmpty) {
		t.Errorf("an empty volume: %v", err)
	}
	damaged, _ := imageOf(t)
	used := bytes.Clone(damaged)
	damaged[100]++
	damaged[slotSize+100]++
	foreign := make([]byte, VolumeSize)
	foreign[2048] = 1
	for name, image := range map[string][]byte{"damaged": damaged, "foreign": foreign, "short": {1}, "used": used} {
		must(t, os.WriteFile(path, image, 0o600))
		if _, err := load(path); (err == nil) != (name == "used") || errors.Is(err, ErrEmpty) {
			t.Errorf("%s loads: %v", name, err)
		}
		if Format(path, State{}) == nil || !bytes.Equal(read(t, path), image) {
			t.Errorf("%s was formatted", name)
		}
	}
}

func TestForgetVariablesKeepsTheTPM(t *testing.T) {
	path := emptyVolume(t)
	must(t, Format(path, State{Variables: []byte("variables"), TPM: []byte("tpm"), SecureBoot: true}))
	must(t, ForgetVariables(path))
	if s, err := load(path); err != nil || len(s.Variables) > 0 || s.SecureBoot || string(s.TPM) != "tpm" {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestFromFiles(t *testing.T) {
	for file, keys := range map[string]bool{"OVMF_VARS_4M.fd": false, "OVMF_VARS_4M.ms.fd": true} {
		variables, err := os.ReadFile("/usr/share/OVMF/" + file)
		if err != nil {
			t.Skip("it needs Debian's ovmf")
		}
		if s, err := FromFiles(variables, nil); err != nil || s.SecureBoot != keys {
			t.Errorf("%s has keys: %t, %v", file, s.SecureBoot, err)
		}
		for _, wrong := range [][2][]byte{{variables[:5000]}, {make([]byte, blockSize)}, {nil, variables}, {nil, {1}}} {
			if _, err := FromFiles(wrong[0], wrong[1]); err == nil {
				t.Errorf("%d bytes of variables and %d of a TPM are taken", len(wrong[0]), len(wrong[1]))
			}
		}
	}
}

func TestTPMOfVersion12IsRefused(t *testing.T) {
	const beginning = "\x02\x01\x00\x0a\x00\x00\x00\x00\x00\x18\x00\x01\x00\x00\x00\x08\x00\x01\x00\x22\x00\x00\x00\x00"
	if _, err := FromFiles(nil, []byte(beginning)); err == nil {
		t.Error("it is taken in")
	}
}
