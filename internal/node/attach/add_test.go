//go:build linux

package attach

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// The helper makes the second of two devices, hangs at the first until the test lets it go, and then dies.
func TestSharedHelperAnswersEachDeviceByItself(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	const script = `echo "{\"Index\": 1, \"Device\": \"for $6\"}"; : <"$0"; echo out of luck >&2; exit 1`
	m := &Manager{o: Options{Helper: []string{"timeout", "60", "sh", "-c", script, pipe}}}
	for _, name := range []string{"a", "b"} {
		root, err := os.Open(os.DevNull)
		if err != nil {
			t.Fatal(err)
		}
		m.additions = append(m.additions, addition{[]string{name, "512", "rw", "0"}, root, make(chan added, 1)})
	}
	a, b := m.additions[0], m.additions[1]
	go m.addWaiting()
	if r := <-b.done; r.Device != "for b" || r.Error != "" {
		t.Fatalf("the second device: %+v", r)
	}
	if err := os.WriteFile(pipe, nil, 0); err != nil {
		t.Fatal(err)
	}
	if r := <-a.done; r.Device != "" || !strings.Contains(r.Error, "out of luck") {
		t.Errorf("the first device: %+v", r)
	}
}
