package main

import (
	"context"
	"errors"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// localCommands are those for which the manual gives a reason. Each stands for the commands below it, too.
func localCommands(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../docs/tasks/api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## Commands that stay on their machine")
	for _, row := range regexp.MustCompile("(?m)^\\| `(.*?)` \\| \\w.* \\|$").FindAllStringSubmatch(table, -1) {
		names = append(names, strings.Split(row[1], "`, `")...)
	}
	return names
}

// attempts are arguments with which a command may get past its own checks.
func attempts(c *cobra.Command, name string) []string {
	if given, ok := fittingArguments[name]; ok {
		return []string{given}
	}
	all := []string{"", "a/b", "/a", "1", "a/b 1G", "a /b", "a b /c", "on a", "1 1"}
	for _, example := range invocations(c.Example) {
		if arguments, ok := strings.CutPrefix(example, name+" "); ok && !strings.Contains(example, "--api") {
			all = append(all, arguments)
		}
	}
	return all
}

// fittingArguments are for the commands that neither plain words nor their examples satisfy.
var fittingArguments = map[string]string{
	"apply":                   "-f group.yaml",
	"group autoenable":        "a --node b",
	"group migrate":           "a --to b",
	"quorum replace":          "a b --lock-disk /c",
	"replica message regrecv": "a/b c -- true",
	"replica resync":          "a/b --no-snapshots",
	"site plan continue":      "1 --step 1",
	"site plan skip":          "1 --step 1",
	"site plan run":           "plan.yaml --to-site b",
	"site set":                "a --role guest",
	"snapshot cache set":      "a/b --limit 1G",
	"user cert":               "a --out b",
	"volume key unlock":       "a/b --recovery-key-file key",
	"volume export":           "a/b c --cert /a --key /b --client-ca /c",
	"diff":                    "-f group.yaml",
	"guest create":            "a --from a/b",
}

// knocks says whether a command connects to the https address that it is given.
func knocks(t *testing.T, line string, out io.Writer) bool {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			cancel()
			conn.Close()
			l.Close()
		}
	}()
	t.Setenv("HOLDFAST_API", "https://"+l.Addr().String())
	streams := kit.Streams{In: strings.NewReader("a long password\n"), Out: io.Discard, Err: out}
	cli.Main(ctx, streams, strings.Fields(line))
	return ctx.Err() != nil
}

// Each command calls the API of another machine, or the manual says why not. That none turns to this machine later is a
// rule of internal/dev/archtest.
func TestCommandsWorkFromAfar(t *testing.T) {
	local := localCommands(t)
	for _, name := range local {
		if _, rest, err := commandTree().Find(strings.Fields(name)); err != nil || len(rest) > 0 {
			t.Errorf("there is no command %s", name)
		}
	}
	t.Chdir(t.TempDir())
	authority, err := identity.NewAuthority(strings.Repeat("a", 32), 1)
	if err == nil {
		err = errors.Join(authority.WriteClient("alice", "alice"),
			os.WriteFile("key", []byte(keywrap.FormatRecovery([keywrap.SecretSize]byte{})), 0o600),
			os.WriteFile("plan.yaml", []byte("name: shop\ntiers: [{group: web}]\n"), 0o600),
			os.WriteFile("group.yaml", []byte("kind: Group\nname: web\nsystemList: [n1]\n"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOLDFAST_CLIENT_DIR", "alice")
	eachCommand(commandTree(), func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "holdfast ")
		covers := func(other string) bool { return strings.HasPrefix(name+" ", other+" ") }
		if c.HasSubCommands() || slices.ContainsFunc(local, covers) {
			return
		}
		var said strings.Builder
		works := func(arguments string) bool { return knocks(t, name+" "+arguments, &said) }
		if !slices.ContainsFunc(attempts(c, name), works) {
			t.Errorf("%s asks no other machine, and docs/tasks/api.md does not say why:\n%s", c.UseLine(), &said)
		}
	})
}
