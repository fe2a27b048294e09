package server

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var apacheServer = webServer(Server{
	Name: "Apache", Description: "The Apache HTTP server.", programs: []string{"apache2", "httpd"},
	Reload: unix.SIGUSR1,
	Notes: "If a file `envvars` lies beside `ConfigFile`, as on Debian, a shell reads it first. Apache ends if a " +
		"reload cannot bind an address, so the agent tries each new `Listen` first; that needs the file mod_info.so.",
	Command: func(program string, a map[string]string) []string { return apache(program, a, "-DFOREGROUND") },
	verify:  apacheTest,
	logs:    apacheLogs,
	// Before it has opened its log, it prints errors without a level.
	complaint: regexp.MustCompile(`[:\[](emerg|alert|crit|error)\]|^\(\d+\)|^AH00(01[456]|526)|^no listening`),
	reloading: &reloading{accepted: regexp.MustCompile(`resuming normal operations`), forks: true,
		survives: apacheCanBind},
	full: queueIsFull("all its workers are taken, see MaxRequestWorkers"),
})

// withEnvvars does what Debian's apache2ctl does before it runs the daemon.
const withEnvvars = `if [ -f "$0" ]; then . "$0"; fi
if [ "$APACHE_RUN_DIR" ]; then mkdir -p "$APACHE_RUN_DIR"; fi; exec "$@"`

func apache(program string, a map[string]string, mode string) []string {
	envvars := filepath.Join(filepath.Dir(a["ConfigFile"]), "envvars")
	return []string{"/bin/sh", "-c", withEnvvars, envvars, program, "-f", a["ConfigFile"], mode}
}

func apacheTest(program string, a map[string]string) []string {
	return append(apache(program, a, "-t"), attr.Words(a["Options"])...)
}

var apacheErrorLog = regexp.MustCompile(`(?m)^Main ErrorLog: "(/.*)"`)

func apacheLogs(ctx context.Context, s Served) []string {
	out, _ := s.Output(ctx, host.Launch{Argv: append(apacheTest(s.Program, s.Attributes), "-DDUMP_RUN_CFG")})
	if m := apacheErrorLog.FindStringSubmatch(out); m != nil {
		return m[1:]
	}
	return nil
}

// apacheListens are the addresses of the Listen directives that count. Only mod_info prints the configuration with
// its includes, conditions and variables resolved.
func apacheListens(ctx context.Context, s Served) (addresses []string) {
	argv := append(apacheTest(s.Program, s.Attributes), "-DDUMP_CONFIG")
	for _, dir := range []string{filepath.Join(filepath.Dir(s.Program), "../modules"), "/usr/lib/apache2/modules",
		"/usr/lib64/httpd/modules", "/usr/lib64/apache2"} {
		if module := filepath.Join(dir, "mod_info.so"); !host.Missing(module) {
			argv = append(argv, "-c", "LoadModule info_module "+module)
			break
		}
	}
	// All of it may be longer than the output that is kept.
	const filter = `"$@" | grep -i '^[[:space:]]*Listen[[:space:]]'`
	out, _ := s.Output(ctx, host.Launch{Argv: append([]string{"/bin/sh", "-c", filter, "sh"}, argv...)})
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) > 1 && strings.EqualFold(f[0], "Listen") {
			address := strings.TrimPrefix(strings.Trim(f[1], `"'`), "*")
			if !strings.Contains(address, ":") {
				address = ":" + address
			}
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// apacheCanBind does what a graceful restart does: it keeps the sockets that stay, and opens the new ones before it
// closes any.
func apacheCanBind(ctx context.Context, s Served, main host.Process) error {
	held := TCPSockets(main.Pid)
	for _, address := range apacheListens(ctx, s) {
		want, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			continue // the test of the configuration has accepted it
		}
		stays := func(t TCPSocket) bool {
			same := want.IP.Equal(t.local.Addr().AsSlice()) || want.IP == nil && t.local.Addr().IsUnspecified()
			return t.state == tcpListen && int(t.local.Port()) == want.Port && same
		}
		if slices.ContainsFunc(held, stays) {
			continue
		}
		network := "tcp"
		if want.IP.To4() != nil {
			network = "tcp4"
		}
		l, err := net.ListenTCP(network, want)
		if err != nil {
			return fmt.Errorf("the daemon would end on Listen %s: %w", strings.TrimPrefix(address, ":"), err)
		}
		l.Close()
	}
	return nil
}
