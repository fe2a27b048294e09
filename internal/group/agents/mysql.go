package agents

import (
	"context"
	"fmt"
	"path/filepath"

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
			"--pid-file="+a["Socket"]+".pid")
	},
	prepare: func(s served) error {
		// Started on an empty mount point, it would make new files there.
		if dir := s.attributes["DataDir"]; missing(filepath.Join(dir, "mysql")) {
			return fmt.Errorf("%s has no database: is its file system mounted?", dir)
		}
		return ownDirectory(filepath.Dir(s.attributes["Socket"]), s.attributes["User"])
	},
	ask: func(ctx context.Context, s served) error {
		admin, err := installed(filepath.Join(filepath.Dir(s.program), "mysqladmin"), "mariadb-admin", "mysqladmin")
		if err != nil {
			return err
		}
		// A refused login ends with status 0, too.
		argv := []string{admin, "--no-defaults", "--socket=" + s.attributes["Socket"], "ping"}
		_, err = s.output(ctx, launch{argv: argv, user: s.attributes["User"]})
		return err
	},
}
