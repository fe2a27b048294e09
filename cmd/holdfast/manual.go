//go:build manual

package main

import (
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// main writes manual pages and shell completion below a directory that stands for /usr/share. The build tag keeps
// the Markdown converter out of the product.
func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: go run -tags manual ./cmd/holdfast DIR")
	}
	dir := func(name string) string {
		path := filepath.Join(os.Args[1], name)
		if err := os.MkdirAll(path, 0o755); err != nil {
			log.Fatal(err)
		}
		return path
	}
	root := cli.Command(kit.Streams{}, commands()...)
	prepareManual(root)
	header := &doc.GenManHeader{Section: "8", Source: "Holdfast", Manual: "Holdfast Manual"}
	err := errors.Join(
		doc.GenManTree(root, header, dir("man/man8")),
		root.GenBashCompletionFileV2(dir("bash-completion/completions")+"/holdfast", true),
		root.GenZshCompletionFile(dir("zsh/vendor-completions")+"/_holdfast"), // Debian
		root.GenZshCompletionFile(dir("zsh/site-functions")+"/_holdfast"),
		root.GenFishCompletionFile(dir("fish/vendor_completions.d")+"/holdfast.fish", true),
	)
	if err != nil {
		log.Fatal(err)
	}
}

// prepareManual keeps the tables of help texts, which the converter would read as running text.
func prepareManual(c *cobra.Command) {
	c.DisableAutoGenTag = true
	if strings.Contains(c.Long, "\n  ") {
		c.Long = "```\n" + c.Long + "\n```"
	}
	for _, sub := range c.Commands() {
		prepareManual(sub)
	}
}
