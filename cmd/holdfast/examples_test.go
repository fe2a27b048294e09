package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func commandTree() *cobra.Command {
	root := cli.Command(kit.Streams{Out: io.Discard, Err: io.Discard}, commands()...)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	return root
}

func eachCommand(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			eachCommand(sub, visit)
		}
	}
}

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```(?:sh|console)\n(.*?)^ *```")
	// What the shell makes one word of.
	quoted = regexp.MustCompile(`\$\([^)\n]*\)|"[^"\n]*"|'[^'\n]*'`)
	// The arguments of holdfast, behind a prompt or another command.
	invocation = regexp.MustCompile(`(?m)(?:^ *(?:\w+# |\$ )?|[;&|] )(?:sudo )?(?:\S*bin/)?holdfast ([^;&|<>#\n]*)`)
)

func invocations(script string) (all []string) {
	script = quoted.ReplaceAllString(strings.ReplaceAll(script, "\\\n", " "), "X")
	for _, m := range invocation.FindAllStringSubmatch(script, -1) {
		all = append(all, m[1])
	}
	return all
}

// parse does with a command line all that the program does before it runs the command.
func parse(line string) error {
	c, args, err := commandTree().Find(strings.Fields(line))
	if err != nil || c.DisableFlagParsing {
		return err
	}
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	if err := c.ParseFlags(args); err != nil {
		if strings.Contains(err.Error(), "no such file") { // some flags read their file at once
			return nil
		}
		return err
	}
	if args = c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
		return fmt.Errorf("%s has no command %q", c.CommandPath(), args[0])
	}
	return c.ValidateArgs(args)
}

// The examples of the manual and of --help have the right commands, flags, values and numbers of arguments.
func TestExamplesParse(t *testing.T) {
	found := 0
	check := func(where, script string) {
		for _, line := range invocations(script) {
			found++
			if err := parse(line); err != nil {
				t.Errorf("%s: holdfast %s: %v", where, line, err)
			}
		}
	}
	eachCommand(commandTree(), func(c *cobra.Command) { check("help of "+c.CommandPath(), c.Example) })
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		pages, _ := filepath.Glob("../../" + pattern) // the patterns are valid
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, block := range shellBlock.FindAllStringSubmatch(string(text), -1) {
				check(page, block[1])
			}
		}
	}
	if found < 200 {
		t.Errorf("only %d examples were found", found)
	}
}

func TestWrongExamplesAreFound(t *testing.T) {
	for _, script := range []string{
		"n1# holdfast group swich web",
		"true && holdfast group switch --to n2 # no group",
		"holdfast group switch web \\\n --too n2",
		"holdfast node silence n1 --for soon",
	} {
		if lines := invocations(script); len(lines) != 1 || parse(lines[0]) == nil {
			t.Errorf("%q passes as %q", script, lines)
		}
	}
}

// Help lists daemons apart, and a command that belongs to no section all the same.
func TestHelpHasSections(t *testing.T) {
	stray := &cobra.Command{Use: "stray", Run: func(*cobra.Command, []string) {}}
	help := cli.Command(kit.Streams{}, append(commands(), stray)...).UsageString()
	for section, command := range map[string]string{"Daemon": "guard", "Storage": "dg", "Additional": "stray"} {
		if !regexp.MustCompile(section + ` Commands:\n(  .*\n)*  ` + command + ` `).MatchString(help) {
			t.Errorf("%s is not under %s:\n%s", command, section, help)
		}
	}
}
