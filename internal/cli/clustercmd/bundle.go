package clustercmd

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// bundled are the files of a support bundle, and the commands that print them. A bundle copies no file, so that no key
// can get into it. It also leaves out what services print and the arguments of processes.
var bundled = []struct{ file, command string }{
	{"version.txt", "holdfast version"},
	{"doctor.txt", "holdfast doctor --state-dir STATE"},
	{"status.txt", "holdfast status"},
	{"status.json", "holdfast status -o json"},
	{"configuration.yaml", "holdfast export --hide-secrets"},
	{"cluster.json", "holdfast cluster show -o json"},
	{"security.json", "holdfast cluster security -o json"},
	{"quorum.json", "holdfast quorum show -o json"},
	{"links.json", "holdfast link list -o json"},
	{"resources.json", "holdfast resource list -o json"},
	{"fencing.txt", "holdfast fence history"},
	{"operations.txt", "holdfast operation list --all"},
	{"notifiers.txt", "holdfast notifier list"},
	{"events.txt", "holdfast events --limit 10000"},
	{"metrics.txt", "holdfast metrics"},
	{"disks.json", "holdfast disk list -o json"},
	{"disk-groups.json", "holdfast dg list -o json"},
	{"volumes.json", "holdfast volume list -o json"},
	{"tasks.json", "holdfast task list -o json"},
	{"machine/kernel.txt", "uname -a"},
	{"machine/processes.txt", "ps -eo pid,ppid,user,stat,etimes,pcpu,rss,wchan:24,comm"},
	{"machine/memory.txt", "free -m"},
	{"machine/addresses.txt", "ip -s address"},
	{"machine/routes.txt", "ip route"},
	{"machine/devices.txt", "lsblk"},
	{"machine/space.txt", "df -lh"},
	{"machine/state-directory.txt", "ls -lR -- STATE"},
	{"machine/journal.txt", "journalctl --no-pager -o short-iso-precise -n 20000 -u holdfast*"},
	{"machine/kernel-log.txt", "journalctl --no-pager -o short-iso-precise -n 5000 _TRANSPORT=kernel"},
}

// bundleLimit for each of these commands.
const bundleLimit = 20 * time.Second

func supportBundleCommand(a *kit.App) *cobra.Command {
	var stateDir string
	c := &cobra.Command{
		Use: "support-bundle [FILE]", Short: "Collect status, configuration and logs, without secrets",
		Args: kit.Args(0, 1),
		Long: `Collect this machine's status, configuration, events and logs into a .tar.gz file.
It works while the daemons are down, and sends nothing anywhere.

The bundle has no keys, and hides the passwords and tokens that it recognizes. It
does have names and addresses: read it before you pass it on.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			host, _ := os.Hostname()
			dir := "holdfast-" + host + "-" + time.Now().UTC().Format("20060102T150405Z")
			name := append(args, dir+".tar.gz")[0]
			f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return kit.Usage("%v; name a new file", err)
			}
			if err := errors.Join(writeBundle(cmd.Context(), a, f, dir, stateDir), f.Close()); err != nil {
				return errors.Join(err, os.Remove(name))
			}
			_, err = fmt.Fprintf(a.Out, "wrote %s; index.txt in it lists what is there and what is missing\n", name)
			return err
		},
	}
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of this node")
	return c
}

func writeBundle(ctx context.Context, a *kit.App, w io.Writer, dir, stateDir string) error {
	zipped := gzip.NewWriter(w)
	archive := tar.NewWriter(zipped)
	add := func(name, text string) error {
		text = secret.InText(text)
		err := archive.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o600, Size: int64(len(text)),
			ModTime: time.Now()})
		if err == nil {
			_, err = io.WriteString(archive, text)
		}
		return err
	}
	_, remote := a.Beside("")
	index := ""
	for _, b := range bundled {
		argv := strings.Fields(b.command)
		if remote != nil && argv[0] != "holdfast" {
			continue // it would describe the wrong machine
		}
		if last := &argv[len(argv)-1]; *last == "STATE" {
			*last = stateDir
		}
		if a.Terminal {
			fmt.Fprintln(a.Err, "collecting", b.file)
		}
		out, trouble := collect(ctx, a, argv)
		index += fmt.Sprintf("%s: %s\n%s\n", b.file, strings.Join(argv, " "), trouble)
		if out == "" {
			continue
		}
		if err := add(b.file, out); err != nil {
			return err
		}
	}
	return errors.Join(ctx.Err(), add("index.txt", index), archive.Close(), zipped.Close())
}

// collect what a command prints. It does not wait for one that hangs in the kernel, as df does on a lost disk.
func collect(ctx context.Context, a *kit.App, argv []string) (output, trouble string) {
	ctx, cancel := context.WithTimeout(ctx, bundleLimit)
	defer cancel()
	var out, errs bytes.Buffer
	done := make(chan struct{})
	go func() {
		defer close(done)
		if argv[0] == "holdfast" {
			args := append(argv[1:], "--api", a.API, "--client-dir", a.ClientDir)
			a.Nested(kit.Streams{Out: &out, Err: &errs}).Execute(ctx, args)
			return
		}
		c := exec.CommandContext(ctx, argv[0], argv[1:]...)
		c.Stdout, c.Stderr = &out, &errs
		if err := c.Run(); err != nil {
			fmt.Fprintln(&errs, err)
		}
	}()
	select {
	case <-done:
		return out.String(), errs.String()
	case <-ctx.Done():
		return "", fmt.Sprintf("no answer within %v\n", bundleLimit)
	}
}
