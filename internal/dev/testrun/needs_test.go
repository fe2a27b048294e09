package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsForThePackageLock(t *testing.T) {
	lock := errors.New("E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)")
	unknown := errors.New("E: Unable to locate package spin")
	for _, c := range []struct {
		err, want   error
		lasts, wait time.Duration
	}{
		{lock, nil, time.Minute, time.Minute},
		{lock, lock, time.Hour, lockWait},
		{unknown, unknown, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := whenUnlocked(t.Context(), func() error {
				if time.Since(start) < c.lasts {
					return c.err
				}
				return nil
			})
			if err != c.want || time.Since(start) != c.wait {
				t.Errorf("%+v: got %v after %v", c, err, time.Since(start))
			}
		})
	}
}

func TestMissingProgramWithoutApt(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	err := install(t.Context(), []need{{"no-such-program", "spin"}})
	if err == nil || !strings.HasSuffix(err.Error(), "--no-install-recommends spin") {
		t.Errorf("got %v, want the command that installs it", err)
	}
}

func TestNewServicesDoNotStartAtBoot(t *testing.T) {
	root := t.TempDir()
	unit := filepath.Join(root, "etc/systemd/system/corosync.service")
	if err := os.MkdirAll(filepath.Dir(unit), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(unit, []byte("[Install]\nWantedBy=multi-user.target\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	// enables does what deb-systemd-helper does for a new package.
	enables := func() bool {
		preset := exec.Command("systemctl", "--root="+root, "--preset-mode=enable-only", "preset", "corosync.service")
		if out, err := preset.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		_, err := os.Lstat(filepath.Join(filepath.Dir(unit), "multi-user.target.wants/corosync.service"))
		return err == nil
	}
	undo, err := keepServicesDisabled(root)
	if err != nil {
		t.Fatal(err)
	}
	if enables() {
		t.Error("a package of the tests enables its unit")
	}
	if undo(); !enables() {
		t.Error("later packages no longer enable their units")
	}
}
