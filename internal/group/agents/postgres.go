package agents

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var postgresServer = server{
	name: "PostgreSQL",
	description: "A PostgreSQL server, version 13 or later: alone on a shared file system, or with `LeaderHosts` as " +
		"one of several copies with streaming replication. It is online once it accepts connections.",
	notes: "With `LeaderHosts` it always starts as a standby, and a [Leader](#leader) promotes it; see " +
		"[Promote one of several copies](../tasks/promotable.md). `User` must then be a superuser who logs in on the " +
		"socket without a password. A standby that receives nothing is online with a confidence of 50%. With 90%, " +
		"the message names a pending restart or a slot that fills the disk. The action `clone` makes a copy anew " +
		"from the primary; see [Look after PostgreSQL copies](../tasks/postgresql-copies.md).",
	attributes: []*v1.Attribute{
		{Name: "DataDir", Kind: path, Required: required, Description: "Its data directory."},
		{Name: "BinDir", Kind: path,
			Description: "Directory of its programs. If not given, the usual one for the version of the data."},
		{Name: "ConfigFile", Kind: path,
			Description: "Its postgresql.conf, if that is not in `DataDir`, as on Debian."},
		{Name: "User", Kind: text, Default: "postgres", Description: "User to run it as."},
		{Name: "Port", Kind: whole, Default: "5432", Description: "Its port."},
		{Name: "SocketDir", Kind: path, Default: "/run/postgresql", Description: "Directory of its socket."},
		{Name: "LeaderHosts", Kind: list,
			Description: "Where a standby looks for the primary: the addresses of all nodes, or that of the leader " +
				"group."},
		{Name: "ReplicationUser", Kind: text, Default: "postgres",
			Description: "Role with which a standby logs in there. Its password is in the .pgpass of `User`."},
		{Name: "Rewind", Kind: flag, Default: "false",
			Description: "Run pg_rewind on a copy that has changes which the primary lacks. That discards them; " +
				"their log is kept in a directory beside `DataDir`."},
		{Name: "Reclone", Kind: flag, Default: "false",
			Description: "Make a copy anew from the primary if `DataDir` is empty, or if it can never follow again."},
		{Name: "SlotLimitMB", Kind: whole, Default: "4096",
			Description: "How much log a copy keeps for another one that lags or is away, in MiB. 0: it has no slots."},
	},
	check: func(r *rules) {
		r.between("Port", 1, 65535)
		r.between("SlotLimitMB", 0, 1<<30)
		r.each("LeaderHosts", isEndpoint, anEndpoint)
		r.matches("ReplicationUser", roleName, "a name of letters, digits, _, . and -")
		r.must("SocketDir", !strings.Contains(r.a["SocketDir"], ","), "one directory")
	},
	locate: locatePostgres, command: postgresCommand, prepare: preparePostgres,
	stop: unix.SIGINT, reload: unix.SIGHUP, asUser: true, patience: 900,
	ask: func(ctx context.Context, s served) error {
		// It needs no login, and a server without a free connection is still well.
		_, err := postgres{served: s}.client(ctx, "pg_isready", "--timeout=0")
		return err
	},
}

var roleName = regexp.MustCompile(`^\w[\w.-]*$`)

func postgresKind() kind {
	k := postgresServer.kind()
	k.typ.Promotable, k.run = true, runPostgres
	k.typ.SupportedActions = append(k.typ.SupportedActions, cloneAction)
	k.typ.Limits.ActionTimeout = seconds(24 * 60 * 60) // a clone copies the whole database
	return k
}

func locatePostgres(a map[string]string) (string, error) {
	if a["BinDir"] != "" {
		return installed(filepath.Join(a["BinDir"], "postgres"))
	}
	version := "*" // where its disk is not mounted, any will do
	if b, err := os.ReadFile(filepath.Join(a["DataDir"], "PG_VERSION")); err == nil &&
		number(strings.TrimSpace(string(b))) > 0 {
		version = strings.TrimSpace(string(b))
	}
	for _, pattern := range []string{"/usr/lib/postgresql/%s/bin/postgres", "/usr/pgsql-%s/bin/postgres"} {
		if all, _ := filepath.Glob(fmt.Sprintf(pattern, version)); len(all) > 0 {
			return all[len(all)-1], nil
		}
	}
	return installed("postgres")
}

func postgresCommand(program string, a map[string]string) []string {
	argv := []string{program, "-D", a["DataDir"], "-p", a["Port"], "-k", a["SocketDir"]}
	if a["ConfigFile"] != "" {
		argv = append(argv, "--config_file="+a["ConfigFile"])
	}
	return argv
}

func preparePostgres(s served) error {
	dir := s.attributes["DataDir"]
	if missing(filepath.Join(dir, "PG_VERSION")) {
		return fmt.Errorf("%s has no database: mount its file system, or fill it with initdb or pg_basebackup", dir)
	}
	if p := (postgres{served: s}); p.replicates() {
		if err := errors.Join(p.signalStandby(), p.dropReservations()); err != nil {
			return err
		}
	}
	return ownDirectory(s.attributes["SocketDir"], s.attributes["User"])
}

// postgres is a resource of that type.
type postgres struct {
	served
	// nodes have the copies.
	nodes  []string
	duties agent.Duties
}

func (p postgres) replicates() bool { return p.attributes["LeaderHosts"] != "" }

// client runs one of PostgreSQL's programs against this server.
func (p postgres) client(ctx context.Context, name string, args ...string) (string, error) {
	if p.absent != nil {
		return "", p.absent
	}
	a := p.attributes
	return p.output(ctx, launch{
		argv: append([]string{filepath.Join(filepath.Dir(p.program), name)}, args...), user: a["User"],
		env: []string{"PGHOST=" + a["SocketDir"], "PGPORT=" + a["Port"], "PGDATABASE=postgres", "PGAPPNAME=holdfast"},
	})
}

func runPostgres(ctx context.Context, h *Host, c agent.Call) agent.Result {
	p := postgres{served: postgresServer.resource(h, c), nodes: c.Nodes, duties: c.Duties}
	if !p.replicates() {
		return p.runAlone(ctx, c)
	}
	r := p.runCopy(ctx, c)
	m := p.memory()
	r.Warnings, m.warnings = m.warnings, nil
	return r
}

func (p postgres) runAlone(ctx context.Context, c agent.Call) agent.Result {
	switch {
	case c.Entry == agent.Role, c.Entry == agent.Promote, c.Entry == agent.Demote, c.Name == cloneAction:
		return failed(errors.New(c.Resource + " has no LeaderHosts, so it does not replicate"))
	case c.Entry == agent.Online:
		if err := p.startWith(ctx, nil); err != nil {
			return failed(err)
		}
		return agent.Result{}
	}
	return p.carryOut(ctx, c)
}

func (p postgres) runCopy(ctx context.Context, c agent.Call) agent.Result {
	if c.Entry == agent.Action && c.Name != cloneAction {
		return p.carryOut(ctx, c)
	}
	p.argv = append(append(postgresCommand(p.program, p.attributes), p.standbyOptions()...),
		listed(p.attributes["Options"])...)
	var err error
	switch c.Entry {
	case agent.Monitor:
		return p.monitorCopy(ctx, c)
	case agent.Role:
		return p.role(ctx, c)
	case agent.Action:
		return p.cloneOnRequest(ctx, c)
	case agent.Offline:
		killed, err := p.shutDown(ctx)
		p.afterStop(ctx)
		return stoppedWithin("StopWait", p.stopWait, killed, err)
	case agent.Online:
		err = p.follow(ctx)
	case agent.Promote:
		err = p.promote(ctx)
	case agent.Demote:
		err = p.demote(ctx)
	default:
		return p.carryOut(ctx, c)
	}
	if err != nil {
		return failed(err)
	}
	return agent.Result{}
}
