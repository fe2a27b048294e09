package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/server"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var postgresServer = server.Server{
	Name: "PostgreSQL",
	Description: "A PostgreSQL server, version 13 or later: alone on a shared file system, or with `LeaderHosts` as " +
		"one of several copies with streaming replication. It is online once it accepts connections.",
	Notes: "With `LeaderHosts` it always starts as a standby, and a [Leader](#leader) promotes it; see " +
		"[Promote one of several copies](../tasks/promotable.md). `User` must then be a superuser who logs in on the " +
		"socket without a password. A standby that receives nothing is online with a confidence of 50%. With 90%, " +
		"the message names a pending restart or a slot that fills the disk. The action `clone` makes a copy anew " +
		"from the primary; see [Look after PostgreSQL copies](../tasks/postgresql-copies.md).",
	UsualLogs: "/var/log/postgresql",
	Attributes: []*v1.Attribute{
		{Name: "DataDir", Kind: attr.Path, Required: true, Description: "Its data directory."},
		{Name: "BinDir", Kind: attr.Path,
			Description: "Directory of its programs. If not given, the usual one for the version of the data."},
		{Name: "ConfigFile", Kind: attr.Path,
			Description: "Its postgresql.conf, if that is not in `DataDir`, as on Debian."},
		{Name: "User", Kind: attr.Text, Default: "postgres", Description: "User to run it as."},
		{Name: "Port", Kind: attr.Integer, Default: "5432", Description: "Its port."},
		{Name: "SocketDir", Kind: attr.Path, Default: "/run/postgresql", Description: "Directory of its socket."},
		{Name: "LeaderHosts", Kind: attr.List,
			Description: "Where a standby looks for the primary: the addresses of all nodes, or that of the leader " +
				"group."},
		{Name: "ReplicationUser", Kind: attr.Text, Default: "postgres",
			Description: "Role with which a standby logs in there. Its password is in the .pgpass of `User`."},
		{Name: "Rewind", Kind: attr.Boolean, Default: "false",
			Description: "Run pg_rewind on a copy that has changes which the primary lacks. That discards them; " +
				"their log is kept in a directory beside `DataDir`."},
		{Name: "Reclone", Kind: attr.Boolean, Default: "false",
			Description: "Make a copy anew from the primary if `DataDir` is empty, or if it can never follow again."},
		{Name: "SlotLimitMB", Kind: attr.Integer, Default: "4096",
			Description: "How much log a copy keeps for another one that lags or is away, in MiB. 0: it has no slots."},
	},
	Check: func(r *attr.Rules) {
		r.Between("Port", 1, 65535)
		r.Between("SlotLimitMB", 0, 1<<30)
		r.Each("LeaderHosts", attr.IsEndpoint, attr.AnEndpoint)
		r.Matches("ReplicationUser", roleName, "a name of letters, digits, _, . and -")
		r.Must("SocketDir", !strings.Contains(r.Attributes["SocketDir"], ","), "one directory")
	},
	Locate: locatePostgres, Command: postgresCommand, Prepare: preparePostgres,
	Stop: unix.SIGINT, Reload: unix.SIGHUP, AsUser: true, Patience: 900,
	Ask: func(ctx context.Context, s server.Served) error {
		// It needs no login, and a server without a free connection is still well.
		_, err := postgres{Served: s}.client(ctx, "pg_isready", "--timeout=0")
		return err
	},
}

var roleName = regexp.MustCompile(`^\w[\w.-]*$`)

func postgresKind() host.Kind {
	k := postgresServer.Kind()
	k.Type.Promotable, k.Run = true, runPostgres
	drillServer := k.Drill
	k.Drill = func(ctx context.Context, a map[string]string, d *host.Findings) {
		drillServer(ctx, a, d)
		drillFormats(ctx, a, d)
	}
	k.Type.SupportedActions = append(k.Type.SupportedActions, cloneAction)
	k.Type.Limits.ActionTimeout = attr.Seconds(24 * 60 * 60) // a clone copies the whole database
	return k
}

func locatePostgres(a map[string]string) (string, error) {
	if a["BinDir"] != "" {
		return host.Installed(filepath.Join(a["BinDir"], "postgres"))
	}
	version := "*" // where its disk is not mounted, any will do
	if b, err := os.ReadFile(filepath.Join(a["DataDir"], "PG_VERSION")); err == nil &&
		attr.Number(strings.TrimSpace(string(b))) > 0 {
		version = strings.TrimSpace(string(b))
	}
	for _, dir := range versionDirs {
		if all, _ := filepath.Glob(fmt.Sprintf(dir, version) + "/bin/postgres"); len(all) > 0 {
			return all[len(all)-1], nil
		}
	}
	return host.Installed("postgres")
}

func postgresCommand(program string, a map[string]string) []string {
	argv := []string{program, "-D", a["DataDir"], "-p", a["Port"], "-k", a["SocketDir"]}
	if a["ConfigFile"] != "" {
		argv = append(argv, "--config_file="+a["ConfigFile"])
	}
	return argv
}

func preparePostgres(s server.Served) error {
	dir := s.Attributes["DataDir"]
	if host.Missing(filepath.Join(dir, "PG_VERSION")) {
		return fmt.Errorf("%s has no database: mount its file system, or fill it with initdb or pg_basebackup", dir)
	}
	if err := dropCopiedLock(dir); err != nil {
		return err
	}
	if p := (postgres{Served: s}); p.replicates() {
		if err := errors.Join(p.signalStandby(), p.dropReservations()); err != nil {
			return err
		}
	}
	return host.OwnDirectory(s.Attributes["SocketDir"], s.Attributes["User"])
}

// postgres is a resource of that type.
type postgres struct {
	server.Served
	// nodes have the copies.
	nodes  []string
	duties agent.Duties
}

func (p postgres) replicates() bool { return p.Attributes["LeaderHosts"] != "" }

// client runs one of PostgreSQL's programs against this server.
func (p postgres) client(ctx context.Context, name string, args ...string) (string, error) {
	if p.Absent != nil {
		return "", p.Absent
	}
	a := p.Attributes
	return p.Output(ctx, host.Launch{
		Argv: append([]string{filepath.Join(filepath.Dir(p.Program), name)}, args...), User: a["User"],
		Env: []string{"PGHOST=" + a["SocketDir"], "PGPORT=" + a["Port"], "PGDATABASE=postgres", "PGAPPNAME=holdfast"},
	})
}

func runPostgres(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	p := postgres{Served: postgresServer.Resource(h, c), nodes: c.Nodes, duties: c.Duties}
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
		return host.Failed(errors.New(c.Resource + " has no LeaderHosts, so it does not replicate"))
	case c.Entry == agent.Online:
		if err := p.startWith(ctx, nil); err != nil {
			return host.Failed(err)
		}
		return agent.Result{}
	}
	return p.CarryOut(ctx, c)
}

func (p postgres) runCopy(ctx context.Context, c agent.Call) agent.Result {
	if c.Entry == agent.Action && c.Name != cloneAction {
		return p.CarryOut(ctx, c)
	}
	p.Argv = append(append(postgresCommand(p.Program, p.Attributes), p.standbyOptions()...),
		attr.Words(p.Attributes["Options"])...)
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
		return host.StoppedWithin("StopWait", p.StopWait, killed, err)
	case agent.Online:
		err = p.follow(ctx)
	case agent.Promote:
		err = p.promote(ctx)
	case agent.Demote:
		err = p.demote(ctx)
	default:
		return p.CarryOut(ctx, c)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}
