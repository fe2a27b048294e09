package postgres

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Only programs of the same major version can run a data directory.

// versionDirs are those of Debian, of SUSE, and of PostgreSQL's own packages. RHEL has one version, in /usr/bin.
var versionDirs = []string{"/usr/lib/postgresql/%s", "/usr/lib/postgresql%s", "/usr/pgsql-%s"}

var majorVersion = regexp.MustCompile(`\(PostgreSQL\) (9\.\d|\d+)`)

// drillFormats notes the version of the data, if they are here, and those of the programs that a start chooses from.
func drillFormats(ctx context.Context, a map[string]string, d *host.Findings) {
	const product = "PostgreSQL "
	var found string
	if d.Provider(a["DataDir"]) == "" {
		if b, _ := os.ReadFile(filepath.Join(a["DataDir"], "PG_VERSION")); len(b) > 0 {
			found = product + strings.TrimSpace(string(b))
		}
	}
	var supported []string
	for _, program := range candidates(a) {
		out, _ := d.Host.Place(d.Key).Output(ctx, host.Launch{Argv: []string{program, "--version"}, User: a["User"]})
		m := majorVersion.FindStringSubmatch(out)
		if m == nil { // it may be the right one
			d.Format(found, nil)
			return
		}
		supported = append(supported, product+m[1])
	}
	d.Format(found, supported)
}

// candidates are all programs that locatePostgres may return.
func candidates(a map[string]string) (programs []string) {
	if a["BinDir"] != "" {
		return []string{filepath.Join(a["BinDir"], "postgres")}
	}
	for _, dir := range versionDirs {
		all, _ := filepath.Glob(fmt.Sprintf(dir, "*") + "/bin/postgres")
		programs = append(programs, all...)
	}
	if program, err := host.Installed("postgres"); err == nil {
		programs = append(programs, program)
	}
	return programs
}
