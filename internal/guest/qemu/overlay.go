package qemu

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// A drive is one in the answer to query-block.
type drive struct {
	Device   string `json:"device"`
	Path     string `json:"qdev"`
	Inserted *struct {
		Node         string `json:"node-name"`
		File         string `json:"file"`
		ReadOnly     bool   `json:"ro"`
		BackingFiles int    `json:"backing_file_depth"`
	} `json:"inserted"`
}

func (d drive) isWritable() bool { return d.Inserted != nil && !d.Inserted.ReadOnly }

func queryDrives(ctx context.Context, c *qmp.Client) (drives []drive, err error) {
	err = c.Execute(ctx, "query-block", nil, &drives)
	return drives, err
}

// CheckDisks fails if somebody has given a running guest a disk through its monitor, as an external snapshot does. No
// other node would find what the guest writes there. A monitor that does not answer is no such failure.
func CheckDisks(ctx context.Context, c *qmp.Client) error {
	drives, _ := queryDrives(ctx, c)
	for _, d := range drives {
		isDisk := d.isWritable() && strings.HasPrefix(d.Path, "/machine/peripheral")
		if isDisk && !strings.HasPrefix(d.Inserted.Node, "disk") {
			return fmt.Errorf("the guest writes to %s, which is none of its configured disks, and a new start loses "+
				"that: commit the snapshot", d.Inserted.File)
		}
	}
	return nil
}
