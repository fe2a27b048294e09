package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

// backupDemoPrologue lets the demo's commands be short. $1 is its directory, and $2 the program.
const backupDemoPrologue = `cd "$1"; binary=$2; holdfast() { "$binary" "$@"; }; sql() { $(cat login) -Atc "$1"; }; `

func (c *commandLine) demoBackup() *cobra.Command {
	return &cobra.Command{
		Use:   "demo-backup",
		Short: "Show a database that loses a table and its whole cluster, and comes back from a backup",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return refused("this demo mounts volumes: run it as root")
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			dir, err := os.MkdirTemp("", "holdfast-demo-backup-")
			if err != nil {
				return err
			}
			d := &backupDemo{stage: stage{w: cmd.OutOrStdout()}, options: c.options(cmd), dir: dir}
			d.options.Progress = indented(d.w)
			return errors.Join(d.show(ctx), d.destroy(ctx), os.RemoveAll(dir))
		},
	}
}

type backupDemo struct {
	stage
	options Options
	// dir has the disks, the repository and its key.
	dir string
}

func (d *backupDemo) show(ctx context.Context) error {
	const disks = "--disk n1:$PWD/d1 --disk n2:$PWD/d2 --yes"
	return steps(ctx,
		d.title("A cluster of three nodes runs PostgreSQL"), d.bring,
		d.typed("n1", "holdfast service create postgresql shop --size 256M --address 10.77.1.150/24 "+
			"--dir /run/shop "+disks),
		d.typed("n3", "holdfast service show shop --password | sed -n 's/^Login: *//p' >login"),
		d.typed("n3", "sql 'CREATE TABLE orders AS SELECT generate_series(1, 100000) AS n'"),
		d.title("One command gives it backups. The first is taken and drilled at once"),
		d.typed("n1", "holdfast service set shop --backup backups --at 02:00 --keep 7d,4w,12m --key-file key"),
		d.typed("n1", "until holdfast backup status | grep -q -e '^shop can be' -e Trouble; do sleep 1; done"),
		d.typed("n1", "holdfast backup status"),
		d.title("Somebody drops the table. Then all three machines and their disks are lost"),
		d.typed("n3", "sql 'DROP TABLE orders'"), d.destroy,
		d.title("Three new machines have only the repository and its key"), d.bring,
		d.typed("n1", "holdfast backup restore backups --key-file key --service "+disks),
		d.typed("n3", `test "$(sql 'SELECT count(*) FROM orders')" = 100000`),
		d.title("The table is back, with all 100,000 rows"),
	)
}

func (d *backupDemo) title(text string) func(context.Context) error {
	return func(context.Context) error {
		d.say("== %s", text)
		return nil
	}
}

// bring makes a cluster, and two empty disks.
func (d *backupDemo) bring(ctx context.Context) error {
	if old, err := Open(d.options.Name, d.options.Dir); err == nil {
		return refused("lab %s is up already: holdfast lab down --name %[1]s removes it", old.Name())
	}
	for _, name := range []string{"d1", "d2"} {
		disk := filepath.Join(d.dir, name)
		if err := errors.Join(os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 1<<30)); err != nil {
			return err
		}
	}
	l, err := Bring(ctx, d.options)
	if err == nil {
		d.lab = l
	}
	return err
}

func (d *backupDemo) destroy(context.Context) error {
	l := d.lab
	if d.lab = nil; l == nil {
		return nil
	}
	return l.Down()
}

func (d *backupDemo) typed(node, line string) func(context.Context) error {
	return func(ctx context.Context) error {
		d.say("%s# %s", node, line)
		out, err := d.lab.Output(ctx, node, "sh", "-ec", backupDemoPrologue+line, "sh", d.dir, d.lab.rec.Binary)
		if err == nil {
			fmt.Fprintf(d.w, "%s", out)
		}
		return err
	}
}
