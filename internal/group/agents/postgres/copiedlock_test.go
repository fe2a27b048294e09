package postgres

import (
	"errors"
	"os"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestOnlyACopiedLockGoes(t *testing.T) {
	original, copied, older, alias := t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()+"/alias"
	lock := func(dir, started string) error {
		return os.WriteFile(dir+"/"+lockFile, []byte("293\n"+original+"\n"+started+"\n5432\n"), 0o600)
	}
	err := errors.Join(lock(original, "200"), lock(copied, "200"), lock(older, "100"), os.Symlink(original, alias))
	if err != nil {
		t.Fatal(err)
	}
	for dir, goes := range map[string]bool{original: false, alias: false, older: false, copied: true} {
		if err := dropCopiedLock(dir); err != nil || host.Missing(dir+"/"+lockFile) != goes {
			t.Errorf("the lock in %s should go: %v; %v", dir, goes, err)
		}
	}
}
