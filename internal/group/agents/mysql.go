package agents

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

var mysqlServer = server{
	name: "MySQL", description: "A MariaDB or MySQL server. It is online once it has recovered and answers a ping " +
		"on its socket.",
	notes: "The ping needs no account. Add an [sql check](configuration.md#check) to read data. The agent does not " +
		"manage replication: keep `DataDir` on a shared or replicated volume.",
	attributes: []*v1.Attribute{
		{Name: "DataDir", Kind: path, Required: required, Description: "Its data directory."},
		{Name: "ConfigFile", Kind: path,
			Description: "The only configuration that it reads. If not given, its usual files."},
		{Name: "User", Kind: text, Default: "mysql", Description: "User to run it as."},
		{Name: "Socket", Kind: path, Default: "/run/mysqld/mysqld.sock", Description: "Its socket."},
		{Name: "Port", Kind: whole, Description: "Its TCP port. If not given, that of its configuration."},
	},
	check:    func(r *rules) { r.between("Port", 1, 65535) },
	programs: []string{"mariadbd", "mysqld", "/usr/libexec/mariadbd", "/usr/libexec/mysqld"},
	stop:     unix.SIGTERM, patience: 900,
	command: func(program string, a map[string]string) []string {
		argv := []string{program}
		if a["ConfigFile"] != "" {
			argv = append(argv, "--defaults-file="+a["ConfigFile"]) // counts only as the first argument
		}
		if a["Port"] != "" {
			argv = append(argv, "--port="+a["Port"])
		}
		return append(argv, "--datadir="+a["DataDir"], "--user="+a["User"], "--socket="+a["Socket"],
			"--pid-file="+mysqlStem(a)+".pid")
	},
	prepare: func(s served) error {
		// Started on an empty mount point, it would make new files there.
		if dir := s.attributes["DataDir"]; missing(filepath.Join(dir, "mysql")) {
			return fmt.Errorf("%s has no database: is its file system mounted?", dir)
		}
		return ownDirectory(filepath.Dir(s.attributes["Socket"]), s.attributes["User"])
	},
	logs: mysqlLogs, complaint: regexp.MustCompile(`\[ERROR\]`),
	ask: func(ctx context.Context, s served) error {
		admin, err := installed(filepath.Join(filepath.Dir(s.program), "mysqladmin"), "mariadb-admin", "mysqladmin")
		if err != nil {
			return err
		}
		// A refused login ends with status 0, too.
		argv := []string{admin, "--no-defaults", "--socket=" + s.attributes["Socket"], "ping"}
		out, err := s.output(ctx, launch{argv: argv, user: s.attributes["User"]})
		if line := lineWith(noRoom, out); line != "" {
			return busy{errors.New(line)}
		}
		if err != nil || !strings.Contains(out, "is alive") {
			return err
		}
		return mysqlHasRoom(ctx, s)
	},
}

// mysqlStem begins the name of the pid file. Ubuntu's AppArmor profile allows only mysqld.pid beside mysqld.sock.
func mysqlStem(a map[string]string) string { return strings.TrimSuffix(a["Socket"], ".sock") }

// mysqlHasRoom is for a ping that was let in: it may have got the one connection that is kept for administrators.
func mysqlHasRoom(ctx context.Context, s served) error {
	client, err := installed(filepath.Join(filepath.Dir(s.program), "mysql"), "mariadb", "mysql")
	if err != nil {
		return nil // the ping has answered, and that decides
	}
	argv := []string{client, "--no-defaults", "--socket=" + s.attributes["Socket"], "--batch", "--skip-column-names",
		"--execute=SELECT @@max_connections; SHOW GLOBAL STATUS LIKE 'Threads_connected'"}
	out, _ := s.output(ctx, launch{argv: argv, user: s.attributes["User"]})
	var limit, connected int
	if _, err := fmt.Sscanf(out, "%d\nThreads_connected %d", &limit, &connected); err == nil && connected > limit {
		return busy{fmt.Errorf("it has reached max_connections = %d", limit)}
	}
	return nil
}

var mysqlLogOption = regexp.MustCompile(`(?:^|\s)--log[-_]error=(\S+)`)

// mysqlLogs are the files that log_error may mean. Without a value, its name comes from the pid file or the host.
func mysqlLogs(ctx context.Context, s served) []string {
	a := s.attributes
	argv := []string{s.program, "--print-defaults"}
	if a["ConfigFile"] != "" {
		argv = slices.Insert(argv, 1, "--defaults-file="+a["ConfigFile"])
	}
	options, _ := s.output(ctx, launch{argv: argv})
	host, _ := os.Hostname()
	names := []string{mysqlStem(a) + ".err", filepath.Base(mysqlStem(a)) + ".err", host + ".err"}
	for _, m := range mysqlLogOption.FindAllStringSubmatch(options+" "+strings.Join(listed(a["Options"]), " "), -1) {
		names = append(names, m[1], m[1]+".err")
	}
	for i, name := range names {
		if !filepath.IsAbs(name) {
			names[i] = filepath.Join(a["DataDir"], name)
		}
	}
	return names
}
