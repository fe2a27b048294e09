package main

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/lab"
)

//go:generate go test -run ^TestCommandsPage$ -rewrite

func TestCommandsPage(t *testing.T) {
	const name = "../../docs/reference/commands.md"
	// The page shows the default of root, whoever runs the test.
	want := bytes.ReplaceAll(commandsPage(commandTree()),
		[]byte(lab.DefaultDir("NAME")), []byte("/tmp/holdfast-lab/NAME"))
	testkit.Golden(t, name, string(want))
}

func commandsPage(root *cobra.Command) []byte {
	var index, body bytes.Buffer
	index.WriteString("# Commands\n\n`make generate` writes this page from the text of `--help`. " +
		"See also the [exit statuses](codes.md).\n\n| command | purpose |\n|---|---|\n")
	eachCommand(root, func(c *cobra.Command) {
		level := "##"
		if c.Parent() == root {
			fmt.Fprintf(&index, "| [%s](#holdfast-%[1]s) | %s |\n", c.Name(), c.Short)
		} else if c != root {
			level = "###"
		}
		fmt.Fprintf(&body, "\n%s %s\n\n```text\n%s\n\n", level, c.CommandPath(),
			strings.TrimSpace(cmp.Or(c.Long, c.Short)))
		fmt.Fprintf(&body, "Usage: %s\n", c.UseLine())
		if flags := c.LocalFlags().FlagUsagesWrapped(120); flags != "" {
			fmt.Fprintf(&body, "\n%s", flags)
		}
		if c.Example != "" {
			fmt.Fprintf(&body, "\nExamples:\n%s\n", c.Example)
		}
		body.WriteString("```\n")
	})
	return append(index.Bytes(), body.Bytes()...)
}
