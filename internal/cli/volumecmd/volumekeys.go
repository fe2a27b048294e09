package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func volumeKeyCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "key", Short: "Manage the keys of encrypted volumes"},
		keyList(a), keyRotate(a), keyRecovery(a), keyUnlock(a))
}

func keyList(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list [GROUP]", Short: "List encrypted volumes, and the nodes that can unlock them", Args: kit.Args(0, 1),
		Long: `List the encrypted volumes of this machine and of its cluster. Each node tries to
unlock them now, as it would after a boot.`,
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q := &v1.ListVolumeKeysRequest{Group: kit.ArgAt(args, 0)}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Keys.List, q)
			if err != nil {
				return err
			}
			return a.Show("volume-keys/1", m, func(w io.Writer) { writeKeys(w, m.GetVolumes()) })
		}),
	})
}

func writeKeys(w io.Writer, all []*v1.VolumeKeyInfo) {
	rows := [][]string{{"VOLUME", "UNLOCK", "RECOVERY KEY", "NODES THAT CAN", "NOTE"}}
	for _, v := range all {
		var able, notes []string
		for _, n := range v.GetNodes() {
			if n.GetObstacle() == "" {
				able = append(able, n.GetNode())
			} else {
				notes = append(notes, n.GetNode()+": "+n.GetObstacle())
			}
		}
		e := v.GetEncryption()
		rows = append(rows, []string{v.GetVolume(), strings.Join(e.GetUnlock(), ","),
			kit.Either(e.GetHasRecovery(), "yes", "no"), kit.Either(len(able) > 0, strings.Join(able, ","), "none"),
			strings.Join(notes, "; ")})
	}
	kit.Table(w, rows...)
}

func keyRotate(a *kit.App) *cobra.Command {
	q := &v1.RotateVolumeKeyRequest{}
	var file string
	c := a.WithOutput(&cobra.Command{
		Use: "rotate VOLUME", Short: "Change what unlocks a volume", Args: kit.Args(1, 1),
		Long: `Wrap a volume's key anew, for a new key of the cluster or for other key commands. The
old ways end when the nodes have tried the new ones. The volume stays in use.

The data keep their key. Whoever has an old secret and an old disk can still read them.`,
		Example: `  holdfast volume key rotate data/db
  holdfast volume key rotate data/db --unlock tang
  holdfast volume key rotate data/db --unlock cluster --recovery-key-file db.key`,
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) (err error) {
			q.Volume = args[0]
			if file != "" {
				if q.RecoveryKey, err = a.ReadRecoveryKey(file); err != nil {
					return err
				}
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Keys.Rotate, q)
			if err != nil {
				return err
			}
			return a.Show("volume-key-rotation/1", m, func(w io.Writer) {
				info := m.GetVolume()
				fmt.Fprintf(w, "volume %s: %s\n", info.GetVolume(), kit.EncryptionText(info.GetEncryption()))
				writeKeyNotes(a, w, m.GetNotes())
			})
		}),
	})
	f := c.Flags()
	f.StringSliceVar(&q.Unlock, "unlock", nil, kit.UnlockHelp+" (default: the same ways)")
	f.StringVar(&file, "recovery-key-file", "",
		"file with the recovery key, if no other way works; - reads standard input")
	f.BoolVar(&q.Force, "force", false, "although another node would lose its way to unlock it, or is away")
	return c
}

func writeKeyNotes(a *kit.App, w io.Writer, notes []string) {
	for _, note := range notes {
		a.WriteNotes(w, "note: "+note)
	}
}

func keyRecovery(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "recovery VOLUME", Short: "Print a new recovery key, which replaces the former one", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q := &v1.RenewRecoveryKeyRequest{Volume: args[0]}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Keys.RenewRecovery, q)
			if err != nil {
				return err
			}
			err = a.Show("volume-recovery-key/1", m, func(w io.Writer) {
				fmt.Fprint(w, kit.RecoveryKeyText(args[0], m.GetRecoveryKey()))
				writeKeyNotes(a, a.Err, m.GetNotes())
			})
			return kit.KeyNotShown(args[0], err)
		}),
	})
}

func keyUnlock(a *kit.App) *cobra.Command {
	var file string
	c := a.WithOutput(&cobra.Command{
		Use: "unlock VOLUME --recovery-key-file FILE", Short: "Unlock a volume on this node with its recovery key",
		Long: `Unlock a volume on this node with its recovery key. The node keeps the key while it uses
the volume, and at least for ten minutes. After a boot it needs another way again.`,
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if file == "" {
				return kit.Usage("--recovery-key-file is missing: name a file, or - for standard input")
			}
			key, err := a.ReadRecoveryKey(file)
			if err != nil {
				return err
			}
			q := &v1.UnlockVolumeRequest{Volume: args[0], RecoveryKey: key}
			if _, err := kit.Call(ctx, v.Client, v.Keys.Unlock, q); err != nil {
				return err
			}
			return a.Did(args[0], "volume "+args[0]+" is unlocked on this node")
		}),
	})
	c.Flags().StringVar(&file, "recovery-key-file", "", "file with the recovery key; - reads standard input")
	return c
}

// checkEncrypts makes sure by a dry run that the volume manager does not ignore the wish.
func checkEncrypts(ctx context.Context, v *kit.VolumeClient, q *v1.CreateVolumeRequest) error {
	dry := q.DryRun
	defer func() { q.DryRun = dry }()
	q.DryRun = true
	m, err := kit.CallUnlimited(ctx, v.Client, v.Volumes.Create, q)
	if err == nil && m.GetVolume().GetEncryption() == nil {
		return &kit.Failure{Code: errcode.Conflict, Message: "an older release serves " + q.Group +
			", and can't encrypt", Next: "run holdfast upgrade on all nodes first"}
	}
	return err
}

// showEncrypted shows a new volume with its recovery key.
func showEncrypted(a *kit.App, m *v1.CreateVolumeResponse) error {
	v := m.GetVolume()
	name := v.GetGroup() + "/" + v.GetName()
	err := a.Show("encrypted-volume/1", m, func(w io.Writer) {
		writeVolume(w, v)
		writeKeyNotes(a, w, m.GetNotes())
		if m.GetRecoveryKey() != "" {
			fmt.Fprint(w, "\n", kit.RecoveryKeyText(name, m.GetRecoveryKey()))
		}
	})
	if m.GetRecoveryKey() == "" {
		return err
	}
	return kit.KeyNotShown(name, err)
}
