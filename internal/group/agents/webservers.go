package agents

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

var configFileAttribute = &v1.Attribute{Name: "ConfigFile", Kind: path, Required: required,
	Description: "Its configuration."}

var apacheServer = webServer(server{
	name: "Apache", description: "The Apache HTTP server.", programs: []string{"apache2", "httpd"},
	reload:  unix.SIGUSR1,
	notes:   "If a file `envvars` lies beside `ConfigFile`, as on Debian, a shell reads it first.",
	command: func(program string, a map[string]string) []string { return apache(program, a, "-DFOREGROUND") },
	verify: func(program string, a map[string]string) []string {
		return append(apache(program, a, "-t"), listed(a["Options"])...)
	},
})

// withEnvvars does what Debian's apache2ctl does before it runs the daemon.
const withEnvvars = `if [ -f "$0" ]; then . "$0"; fi
if [ "$APACHE_RUN_DIR" ]; then mkdir -p "$APACHE_RUN_DIR"; fi; exec "$@"`

func apache(program string, a map[string]string, mode string) []string {
	envvars := filepath.Join(filepath.Dir(a["ConfigFile"]), "envvars")
	return []string{"/bin/sh", "-c", withEnvvars, envvars, program, "-f", a["ConfigFile"], mode}
}

var nginxServer = webServer(server{
	name: "Nginx", description: "The nginx web server and proxy.", programs: []string{"nginx"}, reload: unix.SIGHUP,
	notes:   "Leave the directive `daemon` out of the configuration: the agent sets it.",
	command: nginx,
	verify: func(program string, a map[string]string) []string {
		return append(append(nginx(program, a), "-t", "-q"), listed(a["Options"])...)
	},
})

func nginx(program string, a map[string]string) []string {
	return []string{program, "-c", a["ConfigFile"], "-g", "daemon off;"}
}

var haproxyServer = webServer(server{
	name: "HAProxy", description: "The HAProxy load balancer.", programs: []string{"haproxy"}, reload: unix.SIGUSR2,
	notes: "Point `URL` at a `monitor-uri`. Otherwise the loss of all backends restarts HAProxy.",
	command: func(program string, a map[string]string) []string {
		return []string{program, "-W", "-db", "-f", a["ConfigFile"]}
	},
	verify: func(program string, a map[string]string) []string {
		return append([]string{program, "-c", "-f", a["ConfigFile"]}, listed(a["Options"])...)
	},
})

// webServer completes a server that is asked by HTTP.
func webServer(s server) server {
	s.description += " The agent tests the configuration before each start and reload."
	s.stop = unix.SIGTERM
	s.attributes = []*v1.Attribute{
		configFileAttribute,
		{Name: "URL", Kind: text,
			Description: "What each monitor gets; the status must be below 400. If not given, only the process is " +
				"watched."},
		{Name: "Expect", Kind: text, Description: "Text that the answer must contain."},
	}
	s.check = func(r *rules) {
		u, err := url.Parse(r.a["URL"])
		r.must("URL", err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "",
			"a URL such as http://127.0.0.1:8080/health")
		r.must("Expect", r.a["URL"] != "", "looked for without URL")
	}
	s.ask = func(ctx context.Context, s served) error {
		address := s.attributes["URL"]
		if address == "" {
			return nil
		}
		// A certificate that has run out is no reason to restart or move the server.
		if err := askHTTP(ctx, &v1.Check{Http: address, Expect: s.attributes["Expect"], Insecure: true}); err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
		return nil
	}
	return s
}
