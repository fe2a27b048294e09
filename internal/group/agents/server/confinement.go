package server

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/apparmor"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
)

// A confinement is what AppArmor does to a server. Its profile knows only the places of the distribution's unit.
type confinement struct {
	// profiles are patterns of their files.
	profiles []string
	// usual are the directories in which they allow enough.
	usual []string
	// needs are the files and directories that a resource uses.
	needs func(ctx context.Context, s Served) []apparmor.Grant
}

const appArmorNote = "The agent adds its directories to an enforced [AppArmor profile](guards.md#apparmor)."

// appArmor is a variable for tests.
var appArmor = apparmor.Machine

// permit adds the rules that enforced profiles lack. They stay, so only the first start on a node waits for that.
func (s Served) permit(ctx context.Context) error {
	c := s.server.confinement
	if c == nil || s.Inside != "" {
		return nil
	}
	profiles := slices.DeleteFunc(appArmor.Profiles(c.profiles), func(p apparmor.Profile) bool { return !p.Enforced })
	if len(profiles) == 0 {
		return nil
	}
	grants := slices.DeleteFunc(c.needs(ctx, s), func(g apparmor.Grant) bool {
		return slices.ContainsFunc(c.usual, func(dir string) bool { return strings.HasPrefix(g.Path, dir) })
	})
	logs := apparmor.Grant{Path: host.LogPrefix(s.Host.LogDir, s.Group), Access: apparmor.Log}
	return appArmor.Permit(ctx, s.Group, profiles, append(grants, logs))
}

// labelLog lets a server that SELinux confines append to its log.
func (s Served) labelLog() error {
	if s.server.UsualLogs == "" || !selinux.Enabled() {
		return nil
	}
	log, err := s.OpenLog()
	if err != nil {
		return err
	}
	defer log.Close()
	return selinux.CopyLabel(s.server.UsualLogs, log.Name())
}

// configGrant has the directory of a configuration, for the files that it includes, unless that is one like /etc.
func configGrant(file string) apparmor.Grant {
	if dir := filepath.Dir(file); strings.Count(dir, "/") > 1 && !apparmor.Shared(dir) {
		return apparmor.Grant{Path: dir + "/", Access: apparmor.Read}
	}
	return apparmor.Grant{Path: file, Access: apparmor.Read}
}

// pickSettings returns what a shell command prints. All of a configuration may be longer than the output that is kept,
// so the command picks the settings.
func pickSettings(ctx context.Context, s Served, script string, args ...string) string {
	out, _ := s.Output(ctx, host.Launch{Argv: append([]string{"/bin/sh", "-c", script, "sh"}, args...)})
	return out
}

// directoryGrants are for directories, one in each line.
func directoryGrants(lines string) (all []apparmor.Grant) {
	for line := range strings.Lines(lines) {
		// Samba replaces what follows a % for each client.
		if dir := filepath.Clean(strings.TrimSpace(line)); filepath.IsAbs(dir) && !strings.Contains(dir, "%") {
			all = append(all, apparmor.Grant{Path: dir + "/", Access: apparmor.ReadWrite})
		}
	}
	return all
}

func fileGrants(dir string, names ...string) (all []apparmor.Grant) {
	for _, name := range names {
		all = append(all, apparmor.Grant{Path: filepath.Join(dir, name), Access: apparmor.ReadWrite})
	}
	return all
}

// sambaGrants are for some settings, as testparm prints them.
func sambaGrants(settings string) (all []apparmor.Grant) {
	for line := range strings.Lines(settings) {
		switch name, path, _ := strings.Cut(strings.TrimSpace(line), " = "); {
		case !filepath.IsAbs(path) || strings.Contains(filepath.Dir(path), "%"):
		case name == "log file":
			all = append(all, sambaLogGrants(path)...)
		case name == "pid directory" && exists(path): // else Samba makes it, and has it for itself
			all = append(all, fileGrants(path, "smbd.pid", "samba-bgqd.pid", "samba-dcerpcd.pid")...)
		default:
			all = append(all, directoryGrants(path)...)
		}
	}
	return all
}

// sambaLogGrants: a full log gets the ending .old, and a % in its name gives each client one.
func sambaLogGrants(file string) []apparmor.Grant {
	if start, _, many := strings.Cut(file, "%"); many {
		return []apparmor.Grant{{Path: start, Access: apparmor.OwnLogs}}
	}
	dir, name := filepath.Split(file)
	return fileGrants(dir, name, name+".old")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

var sambaConfinement = &confinement{
	profiles: []string{"usr.sbin.smbd", "samba-*"}, // its helpers read the configuration too
	usual: []string{"/etc/samba/", "/var/lib/samba/", "/var/cache/samba/", "/var/log/samba/", "/run/samba/",
		"/var/run/samba/", "/run/lock/samba/", "/var/spool/samba/", "/var/tmp/"},
	needs: func(ctx context.Context, s Served) []apparmor.Grant {
		// Without --verbose it leaves out the defaults, which the profile knows.
		const script = `"$@" 2>/dev/null | ` +
			`sed -nE '/^\s*(path|log file|(private|ncalrpc) dir|(state|cache|lock|pid) directory) = /p'`
		settings := pickSettings(ctx, s, script, testparm(s.Program, s.Attributes)...)
		return append(sambaGrants(settings), configGrant(s.Attributes["ConfigFile"]))
	},
}

var mysqlConfinement = &confinement{
	profiles: []string{"mariadbd", "usr.sbin.mariadbd", "usr.sbin.mysqld"},
	usual:    []string{"/etc/mysql/", "/var/lib/mysql/", "/run/mysqld/mysqld."},
	needs: func(_ context.Context, s Served) []apparmor.Grant {
		a := s.Attributes
		var all []apparmor.Grant
		for _, path := range []string{a["DataDir"] + "/", a["Socket"], a["Socket"] + ".lock", mysqlStem(a) + ".pid"} {
			all = append(all, apparmor.Grant{Path: path, Access: apparmor.ReadWrite})
		}
		if a["ConfigFile"] != "" {
			all = append(all, configGrant(a["ConfigFile"]))
		}
		return all
	},
}

var namedConfinement = &confinement{
	profiles: []string{"usr.sbin.named"},
	usual:    []string{"/etc/bind/", "/var/cache/bind/", "/var/lib/bind/"},
	needs: func(ctx context.Context, s Served) []apparmor.Grant {
		const script = `named-checkconf -p "$1" 2>/dev/null | sed -nE 's/^\s*([a-z-]+-)?directory "(.*)";/\2/p'`
		file := s.Attributes["ConfigFile"]
		return append(directoryGrants(pickSettings(ctx, s, script, file)), configGrant(file))
	},
}
