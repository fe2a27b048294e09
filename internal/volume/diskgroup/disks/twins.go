package disks

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// probeAddress is a page of the private region that nothing else reads or writes.
const probeAddress = 128 << 10

// proveCopy returns nil if the disk on d is also on another medium, which one of the candidates leads to. Fingerprints
// can't prove that: one medium may have several, or none. So it writes to d, and looks whether the others change.
func proveCopy(d *device, disk ondisk.ID, candidates []string) (err error) {
	twins := twinsOf(d.path, disk, candidates)
	if len(twins) == 0 {
		return fmt.Errorf("%s: %w", d.path, session.ErrNoCopy)
	}
	before, probe := ondisk.Aligned(ondisk.PageSize), ondisk.Aligned(ondisk.PageSize)
	random := NewID()
	copy(probe, random[:])
	if _, err := d.ReadAt(before, probeAddress); err != nil {
		return err
	}
	if _, err := d.WriteAt(probe, probeAddress); err != nil {
		return err
	}
	defer func() {
		_, undone := d.WriteAt(before, probeAddress)
		err = errors.Join(err, undone)
	}()
	for _, twin := range twins {
		seen, err := readProbe(twin)
		if err != nil {
			return fmt.Errorf("%s may be the same device as %s: %w", twin, d.path, err)
		}
		if bytes.Equal(seen, probe) {
			return fmt.Errorf("%s: %w: %s is another way to the same device; take one of the two ways away",
				d.path, session.ErrNoCopy, twin)
		}
	}
	return nil
}

// twinsOf a device show the same disk, and are not known to be the same device.
func twinsOf(path string, disk ondisk.ID, candidates []string) (twins []string) {
	own := fingerprint(path)
	for _, s := range newRoutes().look(candidates) {
		isSame := s.device == path || own != "" && fingerprintAs(s.device, own) == own
		if s.shows(disk) && !isSame {
			twins = append(twins, s.device)
		}
	}
	return twins
}

func readProbe(path string) ([]byte, error) {
	d, err := open(path, forReading)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	page := ondisk.Aligned(ondisk.PageSize)
	_, err = d.ReadAt(page, probeAddress)
	return page, err
}
