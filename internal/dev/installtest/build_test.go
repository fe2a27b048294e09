//go:build machines

package installtest

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const checkout = "../../.."

// work holds what all tests share.
var work string

func TestMain(m *testing.M) {
	if os.Geteuid() != 0 {
		log.Fatal("these tests boot machines in namespaces: run them as root")
	}
	var err error
	if work, err = os.MkdirTemp("", "holdfast-install-"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(work)
	var early sync.WaitGroup
	early.Go(func() { _, _ = debian12.image() }) // mostly waits, so it runs beside the compiler
	m.Run()
	early.Wait()
}

// host runs a script in the checkout, outside of all machines.
func host(script string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{"-euc", script, "sh"}, args...)...)
	var errs strings.Builder
	cmd.Dir, cmd.Stderr = checkout, &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %q: %w\n%s%s", script, args, err, out, &errs)
	}
	return strings.TrimSpace(string(out)), nil
}

func onHost(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := host(script, args...)
	check(t, err)
	return out
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// packages is the directory with what make package builds.
var packages = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(work, "dist")
	_, err := host(`packaging/build package "$1"`, dir)
	return dir, err
})

func TestBuildIsReproducible(t *testing.T) {
	first, err := packages()
	check(t, err)
	onHost(t, `umask 077; TZ=Asia/Tokyo packaging/build package "$2"; diff "$1/SHA256SUMS" "$2/SHA256SUMS"`,
		first, t.TempDir())
}

func TestBuildInstallsTheFilesOfThePackages(t *testing.T) {
	dist, err := packages()
	check(t, err)
	onHost(t, `mkdir -p "$2/with blank/etc/default" "$2/tar"
		echo mine >"$2/with blank/etc/default/holdfast"
		make install DESTDIR="$2/with blank"
		cd "$2"
		grep -x mine "with blank/etc/default/holdfast"
		dpkg-deb -x "$1"/*.deb deb
		tar -C tar -xf "$1"/*.tar.gz
		diff -r deb tar
		diff -r deb/usr "with blank/usr"
		cd deb/usr/share
		zgrep -q in-place man/man8/holdfast-upgrade.8.gz
		bash -n bash-completion/completions/holdfast
		ls snmp/mibs/HOLDFAST-MIB.txt holdfast/monitoring/*.json holdfast/monitoring/*.y*ml`, dist, t.TempDir())
}

// Templates call methods by name, which keeps the linker from dropping megabytes of unused ones.
func TestBuildExecutesNoTemplates(t *testing.T) {
	dist, err := packages()
	check(t, err)
	onHost(t,
		`tar -C "$2" -xf "$1"/*.tar.gz usr/bin; ! grep -F 'text/template.(*state).evalField' "$2/usr/bin/holdfast"`,
		dist, t.TempDir())
}
