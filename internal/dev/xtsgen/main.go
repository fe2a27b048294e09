// Command xtsgen writes the assembly of package xts for amd64.
//
//	go generate ./internal/volume/xts
package main

import (
	"fmt"
	"os"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/pass"
	"github.com/mmcloughlin/avo/printer"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: xtsgen FILE")
		os.Exit(2)
	}
	text, err := generate()
	if err == nil {
		err = os.WriteFile(os.Args[1], text, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "xtsgen:", err)
		os.Exit(1)
	}
}

// A generator has the functions that were written so far.
type generator struct{ *build.Context }

func generate() ([]byte, error) {
	g := generator{build.NewContext()}
	g.expandKey()
	g.invertKey()
	g.encryptBlocks()
	constants := g.constants()
	for _, decrypt := range []bool{false, true} {
		g.narrowSectors(decrypt, constants)
		g.wideSectors(decrypt, constants)
	}
	file, err := g.Result()
	if err != nil {
		return nil, err
	}
	if err := pass.Compile.Execute(file); err != nil {
		return nil, err
	}
	return printer.NewGoAsm(printer.Config{Name: "internal/dev/xtsgen"}).Print(file)
}
