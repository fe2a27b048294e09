package kit

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

// UnlockHelp describes the flag --unlock.
const UnlockHelp = "what unlocks it: cluster, for a key that the nodes hold, or a program in /etc/holdfast/keys.d; " +
	"repeat it for more ways"

// maxRecoveryFile is its most bytes.
const maxRecoveryFile = 32 << 10

// Encrypting has the flags of a command that makes a volume.
type Encrypting struct {
	encrypt bool
	unlock  []string
}

// Flags adds --encrypt and --unlock.
func (e *Encrypting) Flags(c *cobra.Command) {
	c.Flags().BoolVar(&e.encrypt, "encrypt", false, "encrypt the data, and print a recovery key")
	c.Flags().StringSliceVar(&e.unlock, "unlock", nil, "with --encrypt, "+UnlockHelp+" (default cluster)")
}

// Ways to unlock the volume. There are none if it is not to be encrypted.
func (e *Encrypting) Ways() ([]string, error) {
	switch {
	case !e.encrypt && e.unlock != nil:
		return nil, Usage("--unlock needs --encrypt")
	case e.encrypt && e.unlock == nil:
		return []string{terms.WayCluster}, nil
	case e.encrypt && len(e.unlock) == 0:
		return nil, Usage("--unlock is empty: name cluster or a key command")
	}
	return e.unlock, nil
}

// EncryptionText says how a volume is encrypted, or is empty.
func EncryptionText(e *v1.VolumeEncryption) string {
	if e == nil {
		return ""
	}
	ways := e.GetUnlock()
	if e.GetHasRecovery() {
		ways = append(ways[:len(ways):len(ways)], "recovery key")
	}
	if len(ways) == 0 {
		return e.GetCipher() + "; this site has no key"
	}
	return e.GetCipher() + "; unlocked by " + strings.Join(ways, ", ")
}

// RecoveryKeyText shows a new recovery key.
func RecoveryKeyText(volume, key string) string {
	return fmt.Sprintf("The recovery key of %s is shown only now. Store it outside the cluster:\n%s\n", volume, key)
}

// KeyNotShown explains the error of printing a recovery key. The volume has that key already, and no former one.
func KeyNotShown(volume string, err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("nobody has the recovery key of %s now, because the new one can't be printed: %w", volume, err)
	return failure.WithNext(err, "run holdfast volume key recovery "+volume)
}

// GiveRecoveryKey makes and shows one for a volume that an operation has made, unless that has one. An operation can't:
// the cluster keeps its result. The key goes to standard error if standard output is for a program.
func (a *App) GiveRecoveryKey(ctx context.Context, volume string) error {
	next := "run holdfast volume key recovery " + volume
	v, err := a.DialVolumes()
	if err != nil {
		return failure.WithNext(err, next)
	}
	shown, err := Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: volume})
	switch e := shown.GetVolume().GetEncryption(); {
	case err != nil:
		return failure.WithNext(err, next)
	case e == nil:
		return failure.Conflict("volume %s is NOT encrypted, since an older release has made it", volume).
			Then("delete it, upgrade all nodes, and repeat this")
	case e.GetHasRecovery():
		return nil
	}
	m, err := CallUnlimited(ctx, v.Client, v.Keys.RenewRecovery, &v1.RenewRecoveryKeyRequest{Volume: volume})
	if err != nil {
		return failure.WithNext(err, next)
	}
	w := a.Out
	if a.Output == "json" || a.Output == "yaml" {
		w = a.Err
	}
	_, err = io.WriteString(w, RecoveryKeyText(volume, m.GetRecoveryKey()))
	return KeyNotShown(volume, err)
}

// ReadRecoveryKey from a file, or from standard input for "-". The volume manager finds the key in the text.
func (a *App) ReadRecoveryKey(file string) (string, error) {
	text, err := a.ReadToken(file)
	switch {
	case err != nil:
		return "", Usage("%v", err)
	case len(text) == 0:
		return "", Usage("%s is empty, and should have a recovery key", file)
	case len(text) > maxRecoveryFile:
		return "", Usage("%s is too large to be the file of a recovery key", file)
	}
	return strings.ToValidUTF8(string(text), "?"), nil
}
