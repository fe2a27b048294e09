package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

func (c *commandLine) demoDay2() *cobra.Command {
	return &cobra.Command{
		Use:   "demo-day2",
		Short: "Show snapshots, relayout, evacuation and growth under a working database",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return showDay2(cmd.Context(), cmd.OutOrStdout()) },
	}
}

// day2Demo changes a volume in every way while a database commits to it, and while daemons and a disk fail.
type day2Demo struct {
	*volumeDemo
	bank *bank
	// failing is the path of the disk that will fail.
	failing string
	// saved is how many transfers the snapshot has.
	saved int64
}

func showDay2(ctx context.Context, w io.Writer) (err error) {
	if os.Geteuid() != 0 {
		return errors.New("a block device is made: run it as root")
	}
	for _, program := range []string{"sqlite3", "mkfs.xfs"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is missing: install the packages sqlite3 and xfsprogs", program)
		}
	}
	d := &day2Demo{volumeDemo: &volumeDemo{ctx: ctx, w: w}}
	if d.self, err = os.Executable(); err != nil {
		return err
	}
	if d.dir, err = os.MkdirTemp("", "holdfast-day2-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	return inTurn(d.start, d.begin, d.snapshot, d.relayout, d.evacuate, d.loseDisk, d.restore)
}

// inTurn runs steps until one fails.
func inTurn(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// typed is the step of a holdfast command. Paths follow its words.
func (d *day2Demo) typed(words string, paths ...string) func() error {
	return func() error { return d.holdfast(append(strings.Fields(words), paths...)...) }
}

const day2Devices = "/dev/holdfast/day2/"

func (d *day2Demo) mounted(volume string) func() error {
	return func() error {
		d.atEnd(func() error {
			_ = unix.Unmount(d.path(volume), unix.MNT_DETACH) // still mounted only after a failure
			return nil
		})
		// A snapshot's file system has the identity of the original.
		return d.command("mount", "-o", "nouuid,X-mount.mkdir", day2Devices+volume, d.path(volume))
	}
}

func (d *day2Demo) unmounted(volume string) func() error {
	// Removing the directory also ends the mount in namespaces that have copied it meanwhile.
	return func() error { return errors.Join(d.command("umount", d.path(volume)), os.Remove(d.path(volume))) }
}

// survived is the step of a fault after which the database must go on.
func (d *day2Demo) survived(what string, fault func() error) func() error {
	return func() error {
		d.bank.slowest.Store(0)
		if err := inTurn(fault, d.bank.work); err != nil {
			return err
		}
		fmt.Fprintf(d.w, "%s: no error; %d commits so far, the slowest now took %v\n",
			what, d.bank.commits.Load(), time.Duration(d.bank.slowest.Load()).Round(time.Millisecond))
		return nil
	}
}

func (d *day2Demo) killed(daemon string) func() error {
	return d.survived(daemon+" killed", func() error { return d.kill(daemon) })
}

func (d *day2Demo) begin() (err error) {
	d.say("A volume on one disk, with XFS and an SQLite database that commits transfers between accounts")
	if d.failing, err = d.failingDisk(); err != nil {
		return err
	}
	disks := []string{d.path("a"), d.path("b"), d.path("c"), d.path("d"), d.path("e")}
	err = inTurn(
		d.typed("disk init --create 600M", disks...),
		d.typed("dg create day2", disks...),
		d.typed("volume create day2/db --size 300M --disk day201"),
		d.typed("snapshot cache create day2/cache --size 64M --limit 256M --mirrors 2"),
		d.typed("volume attach day2/db"),
		func() error { return d.command("mkfs.xfs", "-q", "-K", day2Devices+"db") },
		d.mounted("db"))
	if err != nil {
		return err
	}
	if d.bank, err = openBank(d.ctx, d.path("db")); err != nil {
		return err
	}
	d.atEnd(d.bank.close)
	return d.bank.work()
}

func (d *day2Demo) snapshot() error {
	d.say("A snapshot. A second database starts beside the first, on a writable snapshot of that snapshot")
	least := d.bank.commits.Load()
	if err := d.typed("volume snapshot day2/db --name morning --read-only")(); err != nil {
		return err
	}
	most := d.bank.commits.Load() + 1
	return inTurn(
		d.killed("iod"),
		d.typed("volume snapshot day2/db.morning=trial"),
		d.typed("volume attach day2/trial"),
		d.mounted("trial"),
		func() (err error) {
			d.saved, err = d.audit("the snapshot's database", "trial", least, most)
			return err
		},
		d.typed("snapshot list"),
		d.unmounted("trial"),
		d.typed("snapshot delete day2/trial"))
}

// audit the database on a volume, which must have so many transfers.
func (d *day2Demo) audit(what, volume string, least, most int64) (int64, error) {
	n, err := auditBank(d.ctx, d.path(volume))
	if err == nil && (n < least || n > most) {
		err = fmt.Errorf("it has %d transfers, and should have %d to %d", n, least, most)
	}
	if err != nil {
		return 0, fmt.Errorf("UNSAFE: %s: %w", what, err)
	}
	fmt.Fprintf(d.w, "%s is sound: transfers 1 to %d are there, and the accounts agree with them\n", what, n)
	return n, nil
}

func (d *day2Demo) relayout() error {
	d.say("From one disk to striped mirrors, while both daemons are killed with -9")
	return inTurn(
		d.typed("volume relayout day2/db --layout stripe-mirror --disk !day201 --rate 20M"),
		d.killed("vold"), d.killed("iod"),
		d.typed("task list"),
		d.typed("volume set day2/db --copy-rate 0"),
		d.typed("task watch"))
}

func (d *day2Demo) evacuate() error {
	d.say("A new disk takes over from an old one, and the volume grows with its file system")
	return inTurn(
		d.typed("disk init --create 560M", d.failing),
		d.typed("dg add-disk day2", "new="+d.failing),
		d.typed("disk evacuate day2/day202 --to new --wait"),
		d.typed("volume resize day2/db 400M --fs"),
		d.typed("task watch"),
		d.typed("dg draw day2"))
}

func (d *day2Demo) loseDisk() error {
	d.say("The new disk fails")
	return inTurn(
		d.survived("disk lost", func() error { return shutdownFileSystem(filepath.Dir(d.failing)) }),
		d.typed("volume show day2/db"))
}

func (d *day2Demo) restore() error {
	d.say("Back to the morning. That is refused while the volume is mounted")
	restore := d.typed("snapshot restore day2/db.morning")
	if restore() == nil {
		return errors.New("UNSAFE: a mounted volume was restored")
	}
	if err := d.bank.close(); err != nil {
		return err
	}
	has := func(what string, n int64) func() error {
		return func() error {
			_, err := d.audit(what, "db", n, n)
			return err
		}
	}
	return inTurn(
		has("the working database", d.bank.commits.Load()),
		d.unmounted("db"), restore, d.mounted("db"),
		func() error { return d.kill("iod") },
		has("the restored database", d.saved),
		d.typed("task watch"),
		d.typed("snapshot list"),
		d.unmounted("db"),
		d.typed("dg deport day2"))
}
