package qemu

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// CheckDisks fails if somebody has given a running guest a disk through its monitor, as an external snapshot does. No
// other node would find what the guest writes there. A monitor that does not answer is no such failure.
func CheckDisks(ctx context.Context, c *qmp.Client) error {
	var drives []struct {
		Path     string `json:"qdev"`
		Inserted *struct {
			Node     string `json:"node-name"`
			File     string `json:"file"`
			ReadOnly bool   `json:"ro"`
		} `json:"inserted"`
	}
	_ = c.Execute(ctx, "query-block", nil, &drives)
	for _, d := range drives {
		isDisk := d.Inserted != nil && !d.Inserted.ReadOnly && strings.HasPrefix(d.Path, "/machine/peripheral")
		if isDisk && !strings.HasPrefix(d.Inserted.Node, "disk") {
			return fmt.Errorf("the guest writes to %s, which is none of its configured disks, and a new start loses "+
				"that: commit the snapshot", d.Inserted.File)
		}
	}
	return nil
}
