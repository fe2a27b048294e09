package vcs

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// How programs start, and how long they may take to stop.

var programs = []string{"StartProgram", "StopProgram", "MonitorProgram", "CleanProgram"}

func applicationIn(c *conversion) {
	command := c.shell()
	for _, name := range programs {
		if line := c.word(name); line != "" {
			c.out[name] = command(line)
		}
	}
	if c.out["User"] == "root" {
		delete(c.out, "User")
	}
	var processes []string
	monitored := c.take("MonitorProcesses")
	for _, line := range monitored.Words() {
		line, _, cut := strings.Cut(line, ";")
		if cut {
			c.report(monitored, semicolon)
		}
		processes = append(processes, foreign.Join(strings.Fields(line)))
	}
	c.out["MonitorProcesses"] = strings.Join(processes, "; ")
}

var (
	cshName = regexp.MustCompile(`(csh(rc)?|/\.login)$`)
	cshText = regexp.MustCompile(`(?m)^\s*setenv\s`)
)

// shell returns what makes a command of a line. su ran it in the user's shell, which main.cf does not name.
func (c *conversion) shell() func(line string) string {
	login, env := c.take("UseSUDash"), c.take("EnvFile")
	shell, before := "/bin/sh", ""
	if login.Word() == "1" {
		shell, before = "/bin/bash -l", "cd; "
	}
	if file := env.Word(); file != "" {
		read := ". "
		if text, _ := c.File(file); cshName.MatchString(file) || cshText.Match(text) {
			shell, read = "/bin/csh", "source "
		}
		before += read + foreign.Quote(file) + "; "
	}
	if before == "" {
		return foreign.Command
	}
	if env.Word() != "" {
		c.report(env, otherShell.With(shell))
	}
	if login.Word() == "1" {
		c.report(login, otherShell.With(shell))
	}
	return func(line string) string { return shell + " -c " + foreign.Quote(before+line) }
}

// Defaults of the product.
const (
	usualInterval       = time.Minute
	usualOfflineTimeout = 5 * time.Minute
)

// stopWait keeps the time that a service had to end before VCS called clean.
func (im *importer) stopWait(o *cf.Object, r *v1.Resource, t *v1.ResourceType) {
	if foreign.StopWait(t) == 0 || r.Attributes["StopWait"] != "" {
		return
	}
	interval := cmp.Or(r.Limits.GetMonitorInterval().AsDuration(), usualInterval)
	wait := time.Duration(r.Limits.GetOfflineWaitLimit()) * interval
	timeout := r.Limits.GetOfflineTimeout().AsDuration()
	switch {
	case t.Name == "Application" && wait > foreign.StopWait(t): // the wait follows the stop program
		timeout = config.EffectiveLimits(t, r).GetOfflineTimeout().AsDuration()
		r.Limits.OfflineTimeout = durationpb.New(min(timeout+wait, foreign.LongestTime))
	case t.Name == "Application" && timeout > usualOfflineTimeout:
		im.Report.Add(o.At, o.Kind+" "+o.Name, "OfflineTimeout = "+seconds(timeout), foreign.KilledLeftovers)
	case t.Name != "Application":
		wait += max(im.guestDelay(o), timeout-foreign.KillTime)
	}
	foreign.WaitForStop(r, t, wait)
}

// guestDelay is the longest DelayAfterGuestOffline on any system.
func (im *importer) guestDelay(o *cf.Object) (delay time.Duration) {
	const name = "DelayAfterGuestOffline"
	usual, _ := im.types[o.Kind].Find(name)
	for _, a := range append(slices.Clone(o.Attrs), usual.Attr) {
		if a.Name == name && a.Word() != "" {
			n, _ := im.number(a, a.Word())
			delay = max(delay, time.Duration(n)*time.Second)
		}
	}
	return delay
}
