package pool

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
)

const (
	// markType is that of the partition with the node's name, and sliceType that of one with a service's.
	markType  = "7D1C0B5E-48F6-4A3B-9C52-686F6C640001"
	sliceType = "7D1C0B5E-48F6-4A3B-9C52-686F6C640002"
	// tableLength stays below the 256 partitions that Linux allows.
	tableLength = 224
	// longestName of a partition.
	longestName = 36
)

// A disk is a GUID partition table, as sfdisk prints it.
type disk struct {
	ID, Device          string
	LastLBA, SectorSize int64
	Partitions          []partition
}

type partition struct {
	Node, Type, Name string
	// Start and Size are in sectors.
	Start, Size int64
}

func (p partition) number() int {
	n, _ := strconv.Atoi(p.Node[len(strings.TrimRight(p.Node, digits)):]) // sfdisk has put it there
	return n
}

func (d *disk) spanOf(p partition) span { return span{p.Start * d.SectorSize, p.Size * d.SectorSize} }

var errNoSfdisk = errors.New("the program sfdisk is missing: install the package fdisk or util-linux")

// dump returns when ctx ends, even if the disk hangs and sfdisk can't be killed.
func dump(ctx context.Context, device string) ([]byte, error) {
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, "sfdisk", "--json", device)
	cmd.Stdout = &out
	ended := make(chan error, 1)
	go func() { ended <- cmd.Run() }()
	select {
	case err := <-ended:
		return out.Bytes(), err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func readDisk(ctx context.Context, device string) (*disk, error) {
	out, err := dump(ctx, device)
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errNoSfdisk
	}
	if err != nil {
		return nil, fmt.Errorf("%s shows no partition table: %w", device, err)
	}
	d := &disk{SectorSize: sysNumber(device, "queue/logical_block_size")} // older releases do not print it
	err = json.Unmarshal(out, &struct{ PartitionTable *disk }{d})
	slices.SortFunc(d.Partitions, func(a, b partition) int { return cmp.Compare(a.Start, b.Start) })
	return d, err
}

// findDisk by its identity, since a boot may have renamed it.
func findDisk(ctx context.Context, m member) (store, error) {
	for _, device := range append([]string{m.Path}, candidates()...) {
		switch d, err := readDisk(ctx, device); {
		case errors.Is(err, errNoSfdisk):
			return nil, err
		case err == nil && d.ID == m.ID:
			return d, nil
		}
	}
	return nil, fmt.Errorf("the disk that was %s is missing", m.Path)
}

// markName fits a node's name into that of a partition.
func markName(node string) string {
	if len(node) <= longestName {
		return node
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(node)))[:longestName]
}

func (p Pool) markDisk(ctx context.Context, device string, dryRun bool, mayErase func() error) (id string, _ error) {
	if !takesPartitions(device) {
		return "", fmt.Errorf("%s is no whole disk that takes partitions: name one, or a directory", device)
	}
	d, err := readDisk(ctx, device)
	switch {
	case errors.Is(err, errNoSfdisk):
		return "", err
	case err == nil && len(d.Partitions) > 0 && d.Partitions[0].Type == markType:
		if err := checkOwner(device, d.Partitions[0].Name, markName(p.Node)); err != nil || dryRun {
			return "", err
		}
		return d.ID, d.tidy(ctx)
	}
	if err := mayErase(); err != nil || dryRun {
		return "", err
	}
	d = &disk{Device: device}
	if err := d.unmark(); err != nil {
		return "", err
	}
	script := fmt.Sprintf("label: gpt\ntable-length: %d\n", tableLength)
	err = d.edit(ctx, script+entry(markType, markName(p.Node), span{mib, mib}), device)
	return d.ID, err
}

func entry(kind, name string, at span) string {
	return fmt.Sprintf("start=%dMiB, size=%dMiB, type=%s, name=%q\n", at.start/mib, at.length/mib, kind, name)
}

// edit the table, read it again, and tell the kernel. That can't read it by itself while slices are in use.
func (d *disk) edit(ctx context.Context, script string, args ...string) error {
	f, err := lock(ctx, d.Device, os.O_RDONLY) // it keeps udev away
	if err != nil {
		return err
	}
	defer settle(ctx)
	defer f.Close()
	ctx = context.WithoutCancel(ctx)
	args = append([]string{"--quiet", "--no-reread", "--no-tell-kernel"}, args...)
	cmd := exec.CommandContext(ctx, "sfdisk", args...)
	cmd.Stdin = strings.NewReader(script)
	cmd.ExtraFiles = []*os.File{f} // so the lock outlasts a daemon that dies
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("sfdisk can't change %s: %w: %s", d.Device, err, out)
	}
	if err := f.Sync(); err != nil {
		return err
	}
	now, err := readDisk(ctx, d.Device)
	if err != nil {
		return err
	}
	*d = *now
	return d.tidy(ctx)
}

func (d *disk) path() string { return d.Device }

func (d *disk) slices() (all []*v1.PoolSlice) {
	for _, p := range d.Partitions {
		if p.Type == sliceType {
			all = append(all, &v1.PoolSlice{Service: p.Name, Path: p.Node, Size: usable(d.spanOf(p).length)})
		}
	}
	return all
}

func (d *disk) gaps() (all []span) {
	from := int64(mib)
	for _, p := range append(slices.Clone(d.Partitions), partition{Start: d.LastLBA + 1}) {
		at := d.spanOf(p)
		if length := at.start/mib*mib - from; usable(length) > 0 && len(d.Partitions)+len(all) < tableLength {
			all = append(all, span{from, length})
		}
		from = (at.start + at.length + mib - 1) / mib * mib
	}
	return all
}

func (d *disk) cut(ctx context.Context, service string, at span) error {
	if err := d.zeroEnds(at); err != nil { // before any scan can see the slice (P3)
		return err
	}
	number := 1
	for slices.ContainsFunc(d.Partitions, func(p partition) bool { return p.number() == number }) {
		number++
	}
	return d.edit(ctx, partitionPath(d.Device, number)+" : "+entry(sliceType, service, at), "--append", d.Device)
}

func (d *disk) drop(ctx context.Context, slice string) error {
	number := partition{Node: slice}.number()
	if err := d.hide(ctx, number); err != nil { // first: the kernel refuses while somebody has it open
		return err
	}
	return d.edit(ctx, "", "--delete", d.Device, strconv.Itoa(number))
}

func (d *disk) unmark() error {
	d.Partitions = nil
	if err := d.tidy(context.Background()); err != nil {
		return err
	}
	return d.zeroEnds(span{0, sysNumber(d.Device, "size") * sysSector})
}

// zeroEnds overwrites the places of headers and signatures.
func (d *disk) zeroEnds(at span) error {
	f, err := os.OpenFile(d.Device, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	zeros := make([]byte, max(disksig.HeadBytes, disksig.TailBytes))
	_, headErr := f.WriteAt(zeros, at.start)
	_, tailErr := f.WriteAt(zeros, at.start+at.length-int64(len(zeros)))
	return errors.Join(headErr, tailErr, f.Sync(), f.Close())
}
