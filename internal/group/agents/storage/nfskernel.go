package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// What the kernel's NFS server needs beyond its start when other nodes use its files too.

// leasesSwitch is the only way to keep it from giving delegations, which no other node could recall.
const leasesSwitch = "/proc/sys/fs/leases-enable"

func leasesAreOff() bool { return kernelValue(leasesSwitch) == "0" }

// leasesMark exists while a resource has turned the leases off.
func leasesMark(r host.Subject) string { return filepath.Join(r.Host.RunDir, "leases-off."+r.Resource) }

func turnLeasesOff(r host.Subject) error {
	if leasesAreOff() {
		return nil
	}
	if err := atomicfile.Write(leasesMark(r), nil, 0o600); err != nil {
		return err
	}
	if err := os.WriteFile(leasesSwitch, []byte("0"), 0); err != nil {
		return errors.Join(fmt.Errorf("turn delegations off: %w", err), os.Remove(leasesMark(r)))
	}
	return nil
}

func restoreLeases(r host.Subject) error {
	if host.Missing(leasesMark(r)) {
		return nil
	}
	if err := os.WriteFile(leasesSwitch, []byte("1"), 0); err != nil {
		return err
	}
	return os.Remove(leasesMark(r))
}

// reclaimsAreOver asks for the threads first: that waits for a stop or start, and a stopped server has no grace period.
func reclaimsAreOver() bool {
	return nfsThreads() > 0 && kernelValue(nfsdControl+"/v4_end_grace") == "Y"
}

// silentNFSClients returns the directories of those whose lease is over. The kernel lets them keep their locks until it
// sees a conflict, and it sees none on FUSE.
func silentNFSClients() (silent []string) {
	clients, _ := filepath.Glob(nfsdControl + "/clients/*") // the pattern is valid
	for _, client := range clients {
		if strings.Contains(kernelValue(client+"/info"), "\nstatus: courtesy\n") {
			silent = append(silent, client)
		}
	}
	return silent
}

func expireNFSClient(client string) {
	_ = host.WriteCgroup(client, "ctl", "expire\n") // it may have gone
}
