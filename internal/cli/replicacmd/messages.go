package replicacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/api/inband"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// maxBody is more than any message may have: the volume manager says what is too long.
const maxBody = 2 << 20

func messageCommand(a *kit.App) *cobra.Command {
	simple := func(verb, short, done string, do func(*inband.Application, context.Context) error) *cobra.Command {
		return onApplication(a, verb, "", short, 0, 0,
			func(ctx context.Context, r *inband.Replica, args []string) error {
				if err := do(r.Application(args[0]), ctx); err != nil {
					return err
				}
				return a.Did(args[0], "application "+args[0]+" "+done)
			})
	}
	var deliver time.Duration
	register := onApplication(a, "register", "", "Register an application at this site", 0, 0,
		func(ctx context.Context, r *inband.Replica, args []string) error {
			if _, err := r.Register(ctx, args[0], deliver); err != nil {
				return err
			}
			return a.Did(args[0], "application "+args[0]+" is registered")
		})
	deliverFlag(register, &deliver)
	return kit.Grouped(&cobra.Command{Use: "message",
		Short: "Send messages among the writes, and act on them at a Secondary",
		Long: `Send messages among the writes. Each reaches a Secondary after all earlier writes, and before
all later ones. The Secondary takes snapshots there, or freezes its volumes if the sender asks.
Both sites register the same APPLICATION, a name of up to 32 bytes.`,
		Example: `  holdfast replica message regrecv data/db backup -- /usr/local/bin/back-up
  holdfast replica message regsend data/db backup "end of day" --name monday`},
		register, messageSend(a, false), messageSend(a, true), messageReceive(a), messageRegrecv(a), messageStatus(a),
		simple("unfreeze", "Let a frozen Secondary go on", "freezes nothing now", (*inband.Application).Unfreeze),
		simple("unregister", "End a registration", "is unregistered", (*inband.Application).Unregister))
}

// onApplication makes a command whose arguments begin with a replica and an application. do gets those from the second.
func onApplication(
	a *kit.App, verb, more, short string, least, most int, do func(context.Context, *inband.Replica, []string) error,
) *cobra.Command {
	return onReplica(a, verb+" REPLICA APPLICATION"+more, short, 1+least, 1+most,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error {
			err := do(ctx, inband.OpenURL(v.HTTP, v.URL, r.Group, r.Name), args)
			if err == nil || errors.As(err, new(*kit.Failure)) {
				return err
			}
			return v.Failed(err)
		})
}

// limitFlag is a time-out of which 0 means none.
func limitFlag(c *cobra.Command, to *time.Duration, name, help string) {
	c.Flags().Var(parsed("duration", parseSpan, func(d time.Duration) {
		if *to = d; d == 0 {
			*to = inband.Forever
		}
	}), name, help)
}

func deliverFlag(c *cobra.Command, to *time.Duration) {
	limitFlag(c, to, "deliver-timeout", "drop messages that are not received in this time; 0: never (default 10m)")
}

func messageSend(a *kit.App, register bool) *cobra.Command {
	verb, short := "send", "Send a message on the Primary"
	if register {
		verb, short = "regsend", "Register, send a message, and unregister"
	}
	var o inband.SendOptions
	var file string
	c := onApplication(a, verb, " [TEXT]", short, 0, 1,
		func(ctx context.Context, r *inband.Replica, args []string) error {
			switch {
			case o.Label != "" && (o.Freeze || o.NoSnapshot):
				return kit.Usage("--name is for the snapshots, and with --freeze or --no-snapshot there are none")
			case o.FreezeTimeout != 0 && !o.Freeze:
				return kit.Usage("--freeze-timeout needs --freeze")
			}
			body, err := messageBody(a, file, args[1:])
			if err != nil {
				return err
			}
			var m *inband.Message
			send := func(app *inband.Application) (err error) {
				m, err = app.Send(ctx, body, o)
				return err
			}
			if register {
				err = r.With(ctx, args[0], 0, send)
			} else {
				err = send(r.Application(args[0]))
			}
			if err != nil {
				return err
			}
			return a.Show("sent-message/1", &v1.SendMessageResponse{Position: m.Position, Label: m.Label},
				func(w io.Writer) {
					fmt.Fprintf(w, "sent at position %d%s\n", m.Position,
						OnlyIf(m.Label != "", "; Secondaries take the snapshots VOLUME."+m.Label+
							", with a number if that is in use"))
				})
		})
	f := c.Flags()
	f.StringVar(&file, "file", "", "send this file, - for standard input")
	siteFlag(a, c, &o.Site, "site", "only to this Secondary (default: all)")
	f.StringVar(&o.Label, "name", "", "call the snapshots VOLUME.NAME (default: the application and the time)")
	f.BoolVar(&o.NoSnapshot, "no-snapshot", false, "take no snapshots")
	f.BoolVar(&o.Freeze, "freeze", false, "instead of snapshots, hold the Secondary's volumes until it is unfrozen")
	limitFlag(c, &o.FreezeTimeout, "freeze-timeout",
		"end the freeze this long after the delivery; 0: never (default 10m)")
	return c
}

func messageBody(a *kit.App, file string, text []string) ([]byte, error) {
	in := a.In
	switch {
	case file == "":
		return []byte(strings.Join(text, "")), nil
	case len(text) > 0:
		return nil, kit.Usage("give either a text or --file")
	case file != "-":
		f, err := os.Open(file)
		if err != nil {
			return nil, kit.Usage("--file: %v", err)
		}
		defer f.Close()
		in = f
	}
	body, err := io.ReadAll(io.LimitReader(in, maxBody))
	if err != nil {
		return nil, kit.Usage("--file: %v", err)
	} else if len(body) == maxBody {
		return nil, kit.Usage("%v: the message has %s or more; put the data on a volume, and send its name",
			inband.ErrLength, kit.Size(maxBody))
	}
	return body, nil
}

const timeoutHelp = "give up if no message comes in this time (default: never)"

func messageReceive(a *kit.App) *cobra.Command {
	wait, poll := inband.Forever, false
	c := onApplication(a, "receive", "", "Print the next message on a Secondary", 0, 0,
		func(ctx context.Context, r *inband.Replica, args []string) error {
			if poll {
				wait = 0
			}
			m, err := r.Application(args[0]).Receive(ctx, wait)
			if err != nil {
				return err
			}
			return a.Show("message/1", &v1.ReceiveMessageResponse{
				Body: m.Body, Site: m.Site, Position: m.Position, Frozen: m.Frozen, Label: m.Label,
				Snapshots: m.Snapshots,
			}, func(w io.Writer) {
				_, _ = w.Write(m.Body)
				fmt.Fprint(w, OnlyIf(a.Width > 0 && !bytes.HasSuffix(m.Body, []byte("\n")), "\n"))
				fmt.Fprintln(a.Err, listed(fmt.Sprintf("from %s at position %d", m.Site, m.Position),
					OnlyIf(len(m.Snapshots) > 0, "snapshots "+strings.Join(m.Snapshots, " ")),
					OnlyIf(m.Frozen, "frozen until holdfast replica message unfreeze")))
			})
		})
	limitFlag(c, &wait, "timeout", timeoutHelp)
	c.Flags().BoolVar(&poll, "no-wait", false, "fail if no message is there")
	return c
}

func messageRegrecv(a *kit.App) *cobra.Command {
	var deliver time.Duration
	wait, follow := inband.Forever, false
	c := onApplication(a, "regrecv", " -- COMMAND...", "Register, run a command at a message, unfreeze, and unregister",
		1, volumecmd.MaxNamed, func(ctx context.Context, r *inband.Replica, args []string) error {
			if _, err := exec.LookPath(args[1]); err != nil {
				return kit.Usage("%v; nothing was registered", err)
			}
			return r.With(ctx, args[0], deliver, func(app *inband.Application) error {
				for {
					err := app.Handle(ctx, wait, func(m *inband.Message) error { return runAt(ctx, a, m, args[1:]) })
					switch {
					case !follow:
						return err
					case ctx.Err() != nil:
						return nil
					case errors.Is(err, inband.ErrDropped) || errors.As(err, new(*kit.Failure)):
						fmt.Fprintln(a.Err, err)
					case err != nil:
						return err
					}
				}
			})
		})
	c.Long = `Register, wait for a message, and run a command with the message as its standard input.
Then unfreeze and unregister, even if the command has failed. Its environment has
HOLDFAST_MESSAGE_SNAPSHOTS, HOLDFAST_MESSAGE_LABEL, HOLDFAST_MESSAGE_SITE and HOLDFAST_MESSAGE_POSITION.`
	deliverFlag(c, &deliver)
	limitFlag(c, &wait, "timeout", timeoutHelp)
	c.Flags().BoolVar(&follow, "follow", false, "do so for each message, until interrupted")
	return c
}

func runAt(ctx context.Context, a *kit.App, m *inband.Message, command []string) error {
	c := exec.CommandContext(ctx, command[0], command[1:]...)
	c.Stdin, c.Stdout, c.Stderr, c.WaitDelay = bytes.NewReader(m.Body), a.Out, a.Err, time.Second
	c.Env = append(os.Environ(), "HOLDFAST_MESSAGE_SNAPSHOTS="+strings.Join(m.Snapshots, " "),
		"HOLDFAST_MESSAGE_LABEL="+m.Label, "HOLDFAST_MESSAGE_SITE="+m.Site,
		"HOLDFAST_MESSAGE_POSITION="+strconv.FormatInt(m.Position, 10))
	if err := c.Run(); err != nil {
		return &kit.Failure{Code: errcode.Failed,
			Message: fmt.Sprintf("%s has failed at the message of position %d: %v", command[0], m.Position, err)}
	}
	return nil
}

func messageStatus(a *kit.App) *cobra.Command {
	return onReplica(a, "status REPLICA", "List the applications and their messages", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			m, err := kit.Call(ctx, v.Client, v.Messages.Status,
				&v1.MessageStatusRequest{Group: r.Group, Replica: r.Name})
			if err != nil {
				return err
			}
			return a.Show("message-status/1", m, func(w io.Writer) {
				rows := [][]string{{"APPLICATION", "REGISTERED", "WAITING", "DROPPED", "FROZEN"}}
				for _, x := range m.GetApplications() {
					rows = append(rows, []string{x.GetName(), yesNo(x.GetRegistered()), fmt.Sprint(x.GetPending()),
						fmt.Sprint(x.GetDropped()), yesNo(x.GetName() == m.GetFrozen())})
				}
				kit.Table(w, rows...)
			})
		})
}
