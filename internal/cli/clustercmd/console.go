package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func consoleCommand(a *kit.App) *cobra.Command {
	var host string
	var open bool
	c := a.WithOutput(&cobra.Command{
		Use: "console", Short: "Print a one-time address of the web console", Args: kit.Args(0, 0),
		Long: `Print an address that signs you in to the web console, with your roles.
It works once, at this node, within ten minutes. It needs no quorum.`,
		Example: "  holdfast console\n  holdfast console --host localhost:7946    # through an SSH tunnel",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			if u, err := url.Parse("https://" + host); host != "" && (err != nil || u.Host != host) {
				return kit.Usage("--host %q: write HOST:PORT", host)
			}
			m, err := kit.Call(ctx, c, c.SignIn.Ticket, &v1.TicketRequest{})
			if err != nil {
				return err
			}
			if u, err := url.Parse(c.Address); err == nil && u.Scheme == "https" {
				host = cmp.Or(host, u.Host)
			}
			if host != "" {
				m.Addresses = []string{host}
			}
			if len(m.Addresses) == 0 {
				return kit.Usage("this node has no address; name one with --host")
			}
			address := "https://" + m.Addresses[0] + "/#ticket=" + m.Ticket
			if open {
				return openInBrowser(address)
			}
			return a.Show("console/1", m, func(w io.Writer) {
				fmt.Fprintln(w, address)
				fmt.Fprintf(a.Err, "This address signs in once, until %s.\n",
					time.UnixMilli(m.ExpiresMs).Format(time.TimeOnly))
			})
		}),
	})
	c.Flags().StringVar(&host, "host", "", "HOST:PORT at which the browser reaches this node")
	c.Flags().BoolVar(&open, "open", false, "open it with xdg-open; other users of this machine can see it meanwhile")
	return c
}

func openInBrowser(address string) error {
	if err := exec.Command("xdg-open", address).Run(); err != nil {
		return &kit.Failure{Code: errcode.Usage, Message: "no browser was opened: " + err.Error(),
			Next: "leave --open out, and paste the address into a browser"}
	}
	return nil
}

func userPasswordCommand(a *kit.App) *cobra.Command {
	var file string
	var remove bool
	c := a.WithOutput(&cobra.Command{
		Use: "password USER", Short: "Set a user's password for the web console", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Set a user's password for the web console: 12 to 256 characters. The command asks for it.
The user's sessions end.`,
		Example: "  holdfast user password alice\n  holdfast user password alice --remove",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
			q, message := &v1.SetPasswordRequest{Name: args[0]}, " has no password"
			if !remove {
				if q.Password, err = newPassword(a, file); err != nil {
					return err
				}
				if message = " has a new password"; q.Password == "" {
					return kit.Usage("the password is empty; --remove removes a password")
				}
			}
			if _, err := kit.Call(ctx, c, c.SignIn.SetPassword, q); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+message)
		}),
	})
	c.Flags().StringVar(&file, "password-file", "", "take the first line of this file (- for standard input)")
	c.Flags().BoolVar(&remove, "remove", false, "remove the password")
	c.MarkFlagsMutuallyExclusive("password-file", "remove")
	return c
}

// newPassword is read from a file, or typed twice.
func newPassword(a *kit.App, file string) (string, error) {
	if file != "" {
		line, err := passphrase(a, file)
		return strings.TrimPrefix(line, "\ufeff"), err
	}
	in, ok := a.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", kit.Usage("there is no terminal to ask; name a file with --password-file")
	}
	var typed [2]string
	for i, prompt := range []string{"New password: ", "Once more: "} {
		fmt.Fprint(a.Err, prompt)
		line, err := term.ReadPassword(int(in.Fd()))
		if fmt.Fprintln(a.Err); err != nil {
			return "", err
		}
		typed[i] = string(line)
	}
	if typed[0] != typed[1] {
		return "", kit.Usage("the two passwords differ; nothing was changed")
	}
	return typed[0], nil
}
