package offline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

// A Rescue has the arguments of holdfast inspect key.
type Rescue struct {
	Disk, Volume, RecoveryKey, Out string
}

// InspectKey writes the key of a volume's data to a new file, and says how dm-crypt reads the volume.
func InspectKey(ctx context.Context, w io.Writer, r Rescue) error {
	secret, err := keywrap.ParseRecovery(r.RecoveryKey)
	if err != nil {
		return err
	}
	found, _, err := disks.Inspect(ctx, r.Disk)
	if err != nil {
		return err
	}
	if found.View == nil || found.View.Slot() < 0 {
		return fmt.Errorf("%s has no records of a disk group: see holdfast inspect disk %[1]s", r.Disk)
	}
	g := found.View.Configs[found.View.Slot()].Group
	v := layout.Find(g, r.Volume)
	if v.GetEncryption() == nil {
		return fmt.Errorf("disk group %s has no encrypted volume %q: name it without its group", g.Name, r.Volume)
	}
	key, err := keywrap.Unwrap(keywrap.Find(v.Encryption, terms.WayRecovery), v.Encryption.KeyCheck, secret)
	if err != nil {
		return fmt.Errorf("the recovery key is not that of volume %s, or was replaced", v.Name)
	}
	f, err := os.OpenFile(r.Out, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(key[:])
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	_, err = io.WriteString(w, rescueCommand(r, v, found.View.Disk[:]))
	return err
}

// rescueCommand opens the volume, if this disk has all of it in one piece.
func rescueCommand(r Rescue, v *recordpb.Volume, disk []byte) string {
	open := fmt.Sprintf("cryptsetup open --readonly --type plain --cipher %s --key-size %d --sector-size %d "+
		"--key-file %s", xts.Name, 8*xts.KeySize, v.Encryption.SectorSize, shellwords.Join(r.Out))
	remark := ""
	if v.Tracking != nil || v.Binding != nil {
		remark = "# The logs of its snapshots or of its replica may have newer writes than this copy.\n"
	}
	for _, p := range v.Plexes {
		if p.State != recordpb.PlexState_PLEX_STATE_ACTIVE || len(p.Columns) != 1 || len(p.Columns[0].Pieces) != 1 {
			continue
		}
		if s := p.Columns[0].Pieces[0].GetSubdisk(); bytes.Equal(s.GetDisk(), disk) && v.Relayout == nil {
			return fmt.Sprintf("%s%s --offset %d --size %d %s rescued\n", remark, open, s.Offset/512, v.Length/512,
				shellwords.Join(r.Disk))
		}
	}
	return fmt.Sprintf("%s# This disk has no complete copy in one piece. Join the pieces first: holdfast inspect disk "+
		"-o json lists them.\n%s JOINED rescued\n", remark, open)
}
