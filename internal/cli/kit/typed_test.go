package kit

import (
	"fmt"
	"strings"
	"testing"
)

func TestScriptsAreToldFromPeople(t *testing.T) {
	// The processes above the command, nearest first. Those with a star have another terminal, and those with a plus
	// have only forked.
	for chain, want := range map[string]bool{
		"-bash, *sshd":                       false,
		"*sshd":                              false,
		"bash --rcfile /x":                   false,
		"bash -l, /bin/sh ./enter.sh":        false,
		"sh -c x, *script, *bash test.sh":    false,
		"*sudo x, *sudo x, *-zsh":            false,
		"/bin/bash ./clean.sh, -bash":        true,
		"timeout 5 x, sh -e clean.sh -c":     true,
		"sh -c x, python3.13 clean.py, bash": true,
		"/bin/sh -ec x, make clean, bash":    true,
		"*sudo x, *sudo x, *bash clean.sh":   true,
		"+-bash, -bash":                      true,
		"node clean.js, -bash":               true,
	} {
		lines := strings.Split("holdfast, "+chain, ", ")
		read := func(pid int) process {
			line, other := strings.CutPrefix(lines[len(lines)-pid], "*")
			line, forked := strings.CutPrefix(line, "+")
			return process{pid - 1, strings.Fields(line), fmt.Sprint(other), forked}
		}
		if got := inScript(len(lines), read); got != want {
			t.Errorf("%s: %v", chain, got)
		}
	}
}
