package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var configFileAttribute = &v1.Attribute{Name: "ConfigFile", Kind: attr.Path, Required: true,
	Description: "Its configuration."}

var nginxServer = webServer(Server{
	Name: "Nginx", Description: "The nginx web server and proxy.", programs: []string{"nginx"}, Reload: unix.SIGHUP,
	Notes:   "Leave the directive `daemon` out of the configuration: the agent sets it.",
	Command: nginx,
	verify: func(program string, a map[string]string) []string {
		return append(append(nginx(program, a), "-t", "-q"), attr.Words(a["Options"])...)
	},
	// While it starts, it prints its errors as well as logging them.
	complaint: regexp.MustCompile(`\[emerg\]`),
	reloading: &reloading{forks: true, forksLast: true, refused: regexp.MustCompile(`\[emerg\]`),
		retried: regexp.MustCompile(`\[emerg\] .*bind\(\) .* failed \(98:`)},
	full: nginxIsFull,
})

var nginxLimit = regexp.MustCompile(
	`\[(alert|crit)\] \d+#\d+: .*(worker_connections are not enough|Too many open files)`)

// nginxIsFull: at its limit nginx accepts a connection and closes it, or answers 500 for lack of one to the backend.
// Only its log tells that from a worker that crashes.
func nginxIsFull(ctx context.Context, s Served, err error, again host.Question) string {
	if errors.Is(err, host.ErrNoAnswer) {
		return queueIsFull("it accepts no more connections, see worker_rlimit_nofile")(ctx, s, err, again)
	}
	procs, _ := s.Running()
	if len(procs) == 0 || !host.HungUp(err) && !errors.Is(err, host.HttpStatus(http.StatusInternalServerError)) {
		return ""
	}
	marks := markLogs(s.openLogs(procs[0].Pid))
	if again(ctx) == nil {
		return "it turns some clients away"
	}
	return complaints(nginxLimit, marks.since())
}

// queueIsFull is for a server that leaves connections in the kernel's queue when it is at a limit.
func queueIsFull(limit string) func(context.Context, Served, error, host.Question) string {
	return func(_ context.Context, s Served, err error, _ host.Question) string {
		if !errors.Is(err, host.ErrNoAnswer) {
			return ""
		}
		if clients, ok := s.clientsQueue(); ok {
			return fmt.Sprintf("%s; it has %d clients, and more wait", limit, clients)
		}
		return ""
	}
}

func nginx(program string, a map[string]string) []string {
	return []string{program, "-c", a["ConfigFile"], "-g", "daemon off;"}
}

var haproxyServer = webServer(Server{
	Name: "HAProxy", Description: "The HAProxy load balancer.", programs: []string{"haproxy"}, Reload: unix.SIGUSR2,
	Notes: "Point `URL` at a `monitor-uri`. Otherwise an error of a backend restarts HAProxy. While a reload " +
		"tries in vain to bind an address, HAProxy refuses new connections for about two seconds.",
	Command: func(program string, a map[string]string) []string {
		return []string{program, "-W", "-db", "-f", a["ConfigFile"]}
	},
	verify: func(program string, a map[string]string) []string {
		return append([]string{program, "-c", "-f", a["ConfigFile"]}, attr.Words(a["Options"])...)
	},
	complaint: regexp.MustCompile(`^\[ALERT\]`),
	reloading: &reloading{forks: true, accepted: regexp.MustCompile(`Loading success`),
		refused: regexp.MustCompile(`Loading failure|Failed to load worker|Master process in waitpid mode`)},
	full: queueIsFull("it accepts no more connections, see maxconn"),
})

// webServer completes a server that is asked by HTTP.
func webServer(s Server) Server {
	s.Description += " The agent tests the configuration before each start and reload."
	s.Stop = unix.SIGTERM
	s.Attributes = []*v1.Attribute{
		configFileAttribute,
		{Name: "URL", Kind: attr.Text,
			Description: "What each monitor gets; the status must be below 400. With 429 or 503 the server is " +
				"[busy](agents.md#busy-servers). If not given, only the process is watched."},
		{Name: "Expect", Kind: attr.Text, Description: "Text that the answer must contain."},
	}
	s.Check = func(r *attr.Rules) {
		u, err := url.Parse(r.Attributes["URL"])
		r.Must("URL", err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "",
			"a URL such as http://127.0.0.1:8080/health")
		r.Must("Expect", r.Attributes["URL"] != "", "looked for without URL")
	}
	atLimit := s.full
	s.full = func(ctx context.Context, r Served, err error, again host.Question) string {
		if errors.Is(err, host.HttpStatus(http.StatusServiceUnavailable)) {
			return "it is at a limit, or has no backend"
		}
		return atLimit(ctx, r, err, again)
	}
	s.Ask = func(ctx context.Context, s Served) error {
		address := s.Attributes["URL"]
		if address == "" {
			return nil
		}
		// A certificate that has run out is no reason to restart or move the server.
		if err := host.AskHTTP(ctx, &v1.Check{Http: address, Expect: s.Attributes["Expect"],
			Insecure: true}); err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
		return nil
	}
	return s
}
