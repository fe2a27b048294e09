package keywrap

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// counting returns bytes that count up from the first.
func counting(first byte, n int) (b []byte) {
	for i := range n {
		b = append(b, first+byte(i))
	}
	return b
}

var (
	key    = (*Key)(counting(0, 64))
	secret = [SecretSize]byte(counting(0x40, 32))
	salt   = [SaltSize]byte(counting(0x60, 32))
)

// TestGolden has the example of docs/formats/volume-encryption.md. A program that follows only that page has made it.
func TestGolden(t *testing.T) {
	e := &recordpb.Encryption{KeyCheck: key.Check(), SectorSize: 4096}
	e.Wrappings = append(e.Wrappings, Wrap(key, "cluster", secret[:], salt))
	record, _ := proto.Marshal(e)
	const want = "" +
		"0a10a2d6481fdcc53bc2cbe1719eae3d32fd1080201a7d0a07636c75737465721220606162636465666768696a6b6c6d6e6f" +
		"707172737475767778797a7b7c7d7e7f1a506fbd47477b03850eb8e5aa145609c752acea16ec1c4e7f930a9da02ee677721f" +
		"e768cf4e3fe82c90ff1fd231384e18e4997202d494d1c41988d0df918bc844a4def557e275b806a9aef7c108341ae237"
	if got := fmt.Sprintf("%x", record); got != want {
		t.Errorf("the record is\n%s, want\n%s", got, want)
	}
	if got := FormatRecovery(secret); got != "HFRK1-810M4GT4-8N34EJ29-995MRKAE-9X852MJK-AHANCNTR-B5D5PQ2X-BSFWMAJF" {
		t.Errorf("the recovery key is %s", got)
	}
	const file = "-----BEGIN HOLDFAST VOLUME KEY 1-----\nGeneration: 3\n\n" +
		"QEFCQ0RFRkdISUpLTE1OT1BRUlNUVVZXWFlaW1xdXl8=\n-----END HOLDFAST VOLUME KEY 1-----\n"
	if got := (ClusterKeys{{3, secret}}).Format(); string(got) != file {
		t.Errorf("the file is\n%s", got)
	}
}

func TestUnwrapRefusesAnyChange(t *testing.T) {
	w, check, given := Wrap(key, "cluster", secret[:], salt), key.Check(), slices.Clone(secret[:])
	if got, err := Unwrap(w, check, given); err != nil || *got != *key {
		t.Fatal(err)
	}
	for _, part := range [][]byte{w.Salt, w.Box, check, given} {
		for i := range part {
			part[i] ^= 1
			if _, err := Unwrap(w, check, given); !errors.Is(err, ErrWrongSecret) {
				t.Fatalf("byte %d of %d is changed: %v", i, len(part), err)
			}
			part[i] ^= 1
		}
	}
	if _, err := Unwrap(nil, check, given); !errors.Is(err, ErrWrongSecret) {
		t.Errorf("no wrapping: %v", err)
	}
}

func TestKeysPrintNothing(t *testing.T) {
	if got := fmt.Sprintf("%v %x %+v", key, *key, key); got != "(key) (key) (key)" {
		t.Error(got)
	}
}

func TestRecoveryKeysAsPeopleSaveThem(t *testing.T) {
	text := FormatRecovery(secret)
	for _, saved := range []string{
		text, text + "\n", "\ufeff" + text + "\r\n", strings.ToLower(text), strings.ReplaceAll(text, "-", " "),
		strings.ReplaceAll(text, "-", ""), text[:33] + "\r\n  " + text[33:], "Its key:\n" + text + "\nnote: more",
		text[:5] + strings.NewReplacer("0", "O", "1", "l").Replace(text[5:]), `{"recoveryKey": "` + text + `"}`,
	} {
		if got, err := ParseRecovery(saved); err != nil || !bytes.Equal(got, secret[:]) {
			t.Errorf("%q: %v", saved, err)
		}
	}
	for saved, want := range map[string]string{
		"": "there is no recovery key", "secret": "begins with HFRK1-", text[:40] + "\n": "cut short",
		text[:10] + "Z" + text[11:]: "typing error", text[:10] + "U" + text[11:]: "typing error",
		text + "\n" + text: "2 recovery keys", "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00"): "UTF-16",
	} {
		if _, err := ParseRecovery(saved); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", saved, err, want)
		}
	}
}

func TestOutputOfKeyCommands(t *testing.T) {
	const digits = "00112233445566778899aabbccddeeff"
	binary := "\n" + string(counting(0x80, 30)) + " "
	for output, want := range map[string]string{
		digits: digits, digits + "\n": digits, "\ufeff" + strings.ToUpper(digits) + "\r\n": digits,
		"Base64+" + digits + "\r\nMore=\r\n": "Base64+" + digits + "\nMore=", binary: binary,
		"": "", "hunter2\n": "", strings.Repeat("\n", 40): "", binary[1:]: "",
		strings.Repeat("\x00", 32): "", "Error: could not connect to the key server": "",
		`{"errors":["permission_denied_to_you"]}`: "",
	} {
		if got, err := SecretOf([]byte(output)); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%q gives %q, %v", output, got, err)
		}
	}
}

func TestClusterKeys(t *testing.T) {
	all := ClusterKeys{}.With(ClusterKey{2, secret}, ClusterKey{1, salt}, ClusterKey{2, salt}, ClusterKey{2, secret})
	if len(all) != 3 || all.Newest() != (ClusterKey{2, salt}) {
		t.Fatalf("%d keys, or another newest one", len(all))
	}
	file := string(all.Format())
	for _, saved := range []string{file, "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n") + "\r\n", file + file} {
		if got, err := ParseClusterKeys([]byte(saved)); err != nil || !slices.Equal(got, all) {
			t.Errorf("%q: %v", saved, err)
		}
	}
	for _, damaged := range []string{
		file[:len(file)-40], file[20:], "text",
		strings.Replace(file, "=", "?", 1), strings.ReplaceAll(file, "Y 1", "Y 2"),
	} {
		if _, err := ParseClusterKeys([]byte(damaged)); err == nil {
			t.Errorf("%q is accepted", damaged)
		}
	}
}
