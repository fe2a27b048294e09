package server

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var mysqlServer = Server{
	Name: "MySQL", Description: "A MariaDB or MySQL server. It is online once it has recovered and answers a ping " +
		"on its socket.",
	Notes: "The ping needs no account. Add an [sql check](configuration.md#check) to read data. The agent does not " +
		"manage replication: keep `DataDir` on a shared or replicated volume. " + appArmorNote,
	Attributes: []*v1.Attribute{
		{Name: "DataDir", Kind: attr.Path, Required: true, Description: "Its data directory."},
		{Name: "ConfigFile", Kind: attr.Path,
			Description: "The only configuration that it reads. If not given, its usual files."},
		{Name: "User", Kind: attr.Text, Default: "mysql", Description: "User to run it as."},
		{Name: "Socket", Kind: attr.Path, Default: "/run/mysqld/mysqld.sock", Description: "Its socket."},
		{Name: "Port", Kind: attr.Integer, Description: "Its TCP port. If not given, that of its configuration."},
	},
	Check:    func(r *attr.Rules) { r.Between("Port", 1, 65535) },
	programs: []string{"mariadbd", "mysqld", "/usr/libexec/mariadbd", "/usr/libexec/mysqld"},
	Stop:     unix.SIGTERM, Patience: 900,
	Command: func(program string, a map[string]string) []string {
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
	Prepare: func(s Served) error {
		// Started on an empty mount point, it would make new files there.
		if dir := s.Attributes["DataDir"]; host.Missing(filepath.Join(dir, "mysql")) {
			return fmt.Errorf("%s has no database: is its file system mounted?", dir)
		}
		return host.OwnDirectory(filepath.Dir(s.Attributes["Socket"]), s.Attributes["User"])
	},
	UsualLogs: "/var/lib/mysql", format: mysqlFormat,
	confinement: mysqlConfinement, logs: mysqlLogs, complaint: regexp.MustCompile(`\[ERROR\]`),
	Ask: func(ctx context.Context, s Served) error {
		admin, err := host.Installed(filepath.Join(filepath.Dir(s.Program), "mysqladmin"), "mariadb-admin",
			"mysqladmin")
		if err != nil {
			return err
		}
		// A refused login ends with status 0, too.
		argv := []string{admin, "--no-defaults", "--socket=" + s.Attributes["Socket"], "ping"}
		out, err := s.Output(ctx, host.Launch{Argv: argv, User: s.Attributes["User"]})
		if line := host.LineWith(host.NoRoom, out); line != "" {
			return host.Busy{Err: errors.New(line)}
		}
		if err != nil || !strings.Contains(out, "is alive") {
			return err
		}
		return mysqlHasRoom(ctx, s)
	},
}

var mysqlVersion = regexp.MustCompile(`Ver (\d+\.\d+)\.\d+(\S*-MariaDB)?`)

// mysqlFormat notes the series of the server. It converts older InnoDB files when it starts, and no older server opens
// them afterwards. So data that are here count as its own.
func mysqlFormat(ctx context.Context, program string, a map[string]string, d *host.Findings) {
	launch := host.Launch{Argv: []string{program, "--no-defaults", "--version"}, User: a["User"]}
	out, _ := d.Host.Place(d.Key).Output(ctx, launch)
	m := mysqlVersion.FindStringSubmatch(out)
	if m == nil {
		d.Format("", nil)
		return
	}
	series, found := "MySQL "+m[1], ""
	if m[2] != "" {
		series = "MariaDB " + m[1]
	}
	if d.Provider(a["DataDir"]) == "" && !host.Missing(filepath.Join(a["DataDir"], "mysql")) {
		found = series
	}
	d.FormatUpTo(found, series)
}

// mysqlStem begins the name of the pid file. Ubuntu's AppArmor profile allows only mysqld.pid beside mysqld.sock.
func mysqlStem(a map[string]string) string { return strings.TrimSuffix(a["Socket"], ".sock") }

// mysqlHasRoom is for a ping that was let in: it may have got the one connection that is kept for administrators.
func mysqlHasRoom(ctx context.Context, s Served) error {
	client, err := host.Installed(filepath.Join(filepath.Dir(s.Program), "mysql"), "mariadb", "mysql")
	if err != nil {
		return nil // the ping has answered, and that decides
	}
	argv := []string{client, "--no-defaults", "--socket=" + s.Attributes["Socket"], "--batch", "--skip-column-names",
		"--execute=SELECT @@max_connections; SHOW GLOBAL STATUS LIKE 'Threads_connected'"}
	out, _ := s.Output(ctx, host.Launch{Argv: argv, User: s.Attributes["User"]})
	var limit, connected int
	if _, err := fmt.Sscanf(out, "%d\nThreads_connected %d", &limit, &connected); err == nil && connected > limit {
		return host.Busy{Err: fmt.Errorf("it has reached max_connections = %d", limit)}
	}
	return nil
}

var mysqlLogOption = regexp.MustCompile(`(?:^|\s)--log[-_]error=(\S+)`)

// mysqlLogs are the files that log_error may mean. Without a value, its name comes from the pid file or the host.
func mysqlLogs(ctx context.Context, s Served) []string {
	a := s.Attributes
	argv := []string{s.Program, "--print-defaults"}
	if a["ConfigFile"] != "" {
		argv = slices.Insert(argv, 1, "--defaults-file="+a["ConfigFile"])
	}
	options, _ := s.Output(ctx, host.Launch{Argv: argv})
	host, _ := os.Hostname()
	names := []string{mysqlStem(a) + ".err", filepath.Base(mysqlStem(a)) + ".err", host + ".err"}
	for _, m := range mysqlLogOption.FindAllStringSubmatch(options+" "+strings.Join(attr.Words(a["Options"]), " "),
		-1) {
		names = append(names, m[1], m[1]+".err")
	}
	for i, name := range names {
		if !filepath.IsAbs(name) {
			names[i] = filepath.Join(a["DataDir"], name)
		}
	}
	return names
}
