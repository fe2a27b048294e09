package qemu

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

type sink struct{ bytes.Buffer }

func (*sink) Close() error { return nil }

// The lab's TestGuestStateSurvives has a real guest that writes.
func TestStreamEndsWhenTheFlashChanges(t *testing.T) {
	for want, change := range map[error]func(file string) error{
		errVariablesChanged: func(file string) error { return os.WriteFile(file, []byte("new"), 0o600) },
		fs.ErrNotExist:      os.Remove,
	} {
		file, earlier := filepath.Join(t.TempDir(), "variables.fd"), time.Now().Add(-time.Second)
		if err := errors.Join(os.WriteFile(file, []byte("old"), 0o600), os.Chtimes(file, earlier, earlier)); err != nil {
			t.Fatal(err)
		}
		var target sink
		var cause error
		stream, err := guardFlash(&target, []string{file}, func(err error) { cause = err })
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Write([]byte("first")); err != nil || cause != nil {
			t.Fatalf("nothing has changed: %v, %v", err, cause)
		}
		if err := change(file); err != nil {
			t.Fatal(err)
		}
		_, err = stream.Write([]byte("last"))
		if !errors.Is(err, want) || !errors.Is(cause, want) || target.String() != "first" {
			t.Errorf("want %q; the target has %q after %v, with the cause %v", want, target.String(), err, cause)
		}
	}
}
