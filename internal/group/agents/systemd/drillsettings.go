package systemd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/godbus/dbus/v5"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// rows of a property that is an array of structures.
func rows(m map[string]dbus.Variant, name string) [][]any {
	all, _ := m[name].Value().([][]any)
	return all
}

func words(m map[string]dbus.Variant, name string) []string {
	all, _ := m[name].Value().([]string)
	return all
}

// field of a structure; zero if this version of systemd has none such.
func field[T any](row []any, i int) (value T) {
	if i < len(row) {
		value, _ = row[i].(T)
	}
	return value
}

// A command is one line of ExecStart or the like.
type command struct {
	setting string
	argv    []string
	// The prefixes "-", and "+" or "!".
	optional, privileged bool
}

// commands of a start, in their order.
func (s unitState) commands() (all []command) {
	for _, setting := range []string{"ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"} {
		lines := rows(s.own, setting+"Ex")
		if lines == nil {
			lines = rows(s.own, setting) // a socket has only these, with a truth value in place of the flags
		}
		for _, row := range lines {
			argv := field[[]string](row, 1)
			flags := field[[]string](row, 2)
			all = append(all, command{
				setting:    setting,
				argv:       append([]string{field[string](row, 0)}, argv[min(1, len(argv)):]...),
				optional:   slices.Contains(flags, "ignore-failure") || field[bool](row, 2),
				privileged: slices.Contains(flags, "privileged") || slices.Contains(flags, "no-setuid"),
			})
		}
	}
	return all
}

// plainTools make nothing but what their arguments name.
var plainTools = []string{
	"true", "false", "test", "sleep", "echo", "rm", "mkdir", "touch", "chown", "chgrp", "chmod", "kill", "logger",
}

// mayMake says whether a path may be there after a command. Most programs may make anything. But a unit hardly installs
// packages, and a missing package is the commonest lack of a standby.
func (c command) mayMake(path string) bool {
	if slices.ContainsFunc(c.argv[1:], func(argument string) bool { return strings.Contains(argument, path) }) {
		return true
	}
	if slices.Contains(plainTools, filepath.Base(c.argv[0])) || c.argv[0] == path {
		return false
	}
	packaged := slices.ContainsFunc([]string{"/usr", "/bin", "/sbin", "/lib"}, func(dir string) bool {
		return within(path, dir)
	})
	return !packaged || within(path, "/usr/local")
}

// settings checks what systemd needs to start the unit's processes.
func (x *drilled) settings(ctx context.Context) {
	own := x.state.own
	cred := x.account(ctx)
	x.files()
	x.Found = nil
	for _, setting := range []string{"RootDirectory", "RootImage"} {
		if root := word(own, setting); root != "" {
			x.needs(setting, root)
			x.Unchecked("the programs of %s in %s", x.name, root)
			return
		}
	}
	// A leading "!" says that the directory may be missing. Even the first command starts in it.
	dir := word(own, "WorkingDirectory")
	if dir == "~" {
		dir = x.home()
	}
	if filepath.IsAbs(dir) && !x.madeBySystemd(dir) && x.boundBy(dir) == "" && x.needs("WorkingDirectory", dir) {
		x.Directory(x.of+"WorkingDirectory", dir)
	}
	env := x.environment()
	onlyStart, _ := own["PermissionsStartOnly"].Value().(bool)
	for _, c := range x.state.commands() {
		if !c.optional {
			x.Runs(x.of+c.setting, x.invocation(c, env))
		}
		if cred != nil && !c.privileged && (c.setting == "ExecStart" || !onlyStart) {
			x.ReachableWith(word(own, "User"), cred)
		}
		x.Found = nil
		x.earlier = append(x.earlier, c)
	}
	x.sandboxPaths()
}

// home is the home directory of the unit's user; empty if this node does not tell.
func (x *drilled) home() string {
	name := cmp.Or(word(x.state.own, "User"), "root")
	account, err := user.Lookup(name)
	if err != nil {
		account, err = user.LookupId(name)
	}
	if err != nil {
		x.Unchecked("the home directory of %s", name)
		return ""
	}
	return account.HomeDir
}

func (x *drilled) invocation(c command, env []string) host.Invocation {
	argv := slices.Clone(c.argv)
	if !filepath.IsAbs(argv[0]) {
		// systemd looks for the program itself in other places than the unit's PATH.
		var places []string
		for _, dir := range words(x.state.own, "ExecSearchPath") {
			places = append(places, filepath.Join(dir, argv[0]))
		}
		if file, err := host.Installed(append(places, argv[0])...); err == nil {
			argv[0] = file
		}
	}
	madeBy := func(path string) string {
		if by := x.boundBy(path); by != "" {
			return by
		}
		return x.madeBy(path)
	}
	return host.Invocation{Argv: argv, Env: env, Dir: word(x.state.own, "WorkingDirectory"), MadeBy: madeBy}
}

var setsPath = regexp.MustCompile(`(?m)^\s*(LD_LIBRARY_)?PATH\s*=`)

// environment of the unit, as far as the search for programs and libraries goes.
func (x *drilled) environment() (env []string) {
	if dirs := words(x.state.own, "ExecSearchPath"); len(dirs) > 0 {
		env = append(env, "PATH="+strings.Join(dirs, ":"))
	}
	env = append(env, words(x.state.own, "Environment")...)
	for _, row := range rows(x.state.own, "EnvironmentFiles") {
		pattern := field[string](row, 0)
		files, _ := filepath.Glob(pattern)
		unknown := len(files) == 0 && x.madeBy(pattern) != ""
		for _, file := range files {
			if st, err := os.Stat(file); err == nil && st.Mode().IsRegular() {
				text, _ := os.ReadFile(file)
				unknown = unknown || setsPath.Match(text)
			}
		}
		if unknown {
			return append(env, host.DefaultPath+":$PATH", "LD_LIBRARY_PATH=$LD_LIBRARY_PATH")
		}
	}
	return env
}

// needs says whether a path is there, and notes it if not.
func (x *drilled) needs(setting, path string) bool {
	if !host.Missing(path) {
		return true
	}
	if by := x.madeBy(path); by != "" {
		x.Unchecked("%s, which may come with %s", path, by)
	} else {
		x.Fails("%s%s: there is no %s", x.of, setting, path)
	}
	return false
}

// files that systemd itself reads before each command.
func (x *drilled) files() {
	own := x.state.own
	for _, row := range rows(own, "EnvironmentFiles") {
		pattern := field[string](row, 0)
		optional := field[bool](row, 1)
		if found, _ := filepath.Glob(pattern); len(found) == 0 && !optional {
			x.needs("EnvironmentFile", pattern)
		}
	}
	fallbacks := slices.Concat(rows(own, "SetCredential"), rows(own, "SetCredentialEncrypted"))
	for _, setting := range []string{"LoadCredential", "LoadCredentialEncrypted"} {
		for _, row := range rows(own, setting) {
			same := func(set []any) bool { return field[string](set, 0) == field[string](row, 0) }
			if path := field[string](row, 1); filepath.IsAbs(path) && !slices.ContainsFunc(fallbacks, same) {
				x.needs(setting, path)
			}
		}
	}
	for _, setting := range []string{"NetworkNamespacePath", "IPCNamespacePath"} {
		if path := word(own, setting); path != "" {
			x.needs(setting, path)
		}
	}
}

// sandboxPaths are those that the unit's view of the files is built from. A privileged command may make them first.
func (x *drilled) sandboxPaths() {
	x.earlier = slices.DeleteFunc(x.earlier, func(c command) bool {
		return c.setting == "ExecStart" || c.setting == "ExecStartPost"
	})
	settings := []string{"ReadWritePaths", "ReadOnlyPaths", "InaccessiblePaths", "ExecPaths", "NoExecPaths"}
	for _, setting := range settings {
		for _, path := range words(x.state.own, setting) {
			// A leading "-" says that it may be missing.
			if filepath.IsAbs(path) && !x.madeBySystemd(path) && x.boundBy(path) == "" {
				x.needs(setting, path)
			}
		}
	}
	for _, setting := range []string{"BindPaths", "BindReadOnlyPaths", "MountImages"} {
		for _, row := range rows(x.state.own, setting) {
			source := field[string](row, 0)
			if optional := field[bool](row, 2); !optional && !x.madeBySystemd(source) {
				x.needs(setting, source)
			}
		}
	}
}

// boundBy names the setting by which the unit sees other files at a path than the drill does; empty: none.
func (x *drilled) boundBy(path string) string {
	for _, setting := range []string{"BindPaths", "BindReadOnlyPaths", "MountImages"} {
		for _, row := range rows(x.state.own, setting) {
			if within(path, field[string](row, 1)) {
				return setting
			}
		}
	}
	if len(rows(x.state.own, "ExtensionImages"))+len(words(x.state.own, "ExtensionDirectories")) > 0 {
		return "an extension"
	}
	return ""
}

// managedDirectories are where systemd makes directories for a unit, by setting.
var managedDirectories = map[string][]string{
	"RuntimeDirectory":       {"/run", "/var/run"},
	"StateDirectory":         {"/var/lib", "/var/lib/private"},
	"CacheDirectory":         {"/var/cache", "/var/cache/private"},
	"LogsDirectory":          {"/var/log", "/var/log/private"},
	"ConfigurationDirectory": {"/etc"},
}

// madeBySystemd reports whether a unit gets a directory as it starts.
func (x *drilled) madeBySystemd(dir string) bool {
	for setting, parents := range managedDirectories {
		for _, name := range words(x.state.own, setting) {
			if slices.ContainsFunc(parents, func(parent string) bool { return within(parent+"/"+name, dir) }) {
				return true
			}
		}
	}
	return false
}

// account checks the unit's user and groups. It returns the rights that its programs would have; nil: they are not
// limited, or not known.
func (x *drilled) account(ctx context.Context) *syscall.Credential {
	own := x.state.own
	var groups []uint32
	for _, name := range words(own, "SupplementaryGroups") {
		if gid, ok := x.id(ctx, "SupplementaryGroups", "group", name); ok {
			groups = append(groups, gid)
		}
	}
	if dynamic, _ := own["DynamicUser"].Value().(bool); dynamic {
		return nil // systemd makes up both user and group
	}
	name := word(own, "User")
	gid, hasGroup := x.id(ctx, "Group", "group", word(own, "Group"))
	uid, hasUser := x.id(ctx, "User", "passwd", name)
	if !hasUser {
		return nil
	}
	x.OK("user %s exists", name)
	if x.ofResource && x.Account == "" {
		x.Account = fmt.Sprintf("%s has uid %d", name, uid)
	}
	if account, err := user.LookupId(name); err == nil {
		name = account.Username
	}
	cred, _, err := host.Credential(name)
	capabilities, _ := own["AmbientCapabilities"].Value().(uint64)
	if err != nil || capabilities != 0 {
		return nil
	}
	if hasGroup {
		cred.Gid = gid
	}
	cred.Groups = append(cred.Groups, groups...)
	return cred
}

// builtIn accounts are known to systemd without an entry. Any other number needs one, just as a name does.
var builtIn = map[string]uint32{"root": 0, "0": 0, "65534": 65534}

// id of a user or group. getent asks the sources that systemd asks, such as LDAP, and takes numbers too.
func (x *drilled) id(ctx context.Context, setting, database, name string) (id uint32, known bool) {
	if id, ok := builtIn[name]; ok || name == "" {
		return id, ok
	}
	const notFound = 2
	var o host.Outcome
	getent, err := host.Installed("getent")
	if err == nil {
		o, err = x.h.Place(x.key).Run(ctx, host.Launch{Argv: []string{getent, database, "--", name}, Output: 1 << 20})
	}
	if fields := strings.Split(o.Output, ":"); err == nil && o.Status == 0 && len(fields) > 2 {
		number, err := strconv.ParseUint(fields[2], 10, 32)
		return uint32(number), err == nil
	}
	kind := strings.Replace(database, "passwd", "user", 1)
	adds := slices.ContainsFunc(x.earlier, func(c command) bool { return slices.Contains(c.argv, name) })
	if err != nil || o.Status != notFound || adds {
		x.Unchecked("%s %s", kind, name)
	} else {
		x.Fails("%s%s: %s %s does not exist on this node, and systemd needs its entry", x.of, setting, kind, name)
	}
	return 0, false
}
