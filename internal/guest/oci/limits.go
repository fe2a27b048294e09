package oci

import (
	"fmt"
	"slices"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"
)

// Limits of all processes of a container together; 0: none.
type Limits struct {
	Memory int64 // bytes
	CPUs   float64
	Tasks  int64
}

func (l Limits) resources() *specs.LinuxResources {
	// Runtimes add the harmless devices, such as /dev/null.
	r := &specs.LinuxResources{Devices: []specs.LinuxDeviceCgroup{{Allow: false, Access: "rwm"}}}
	if l.Memory > 0 {
		r.Memory = &specs.LinuxMemory{Limit: &l.Memory}
	}
	if l.CPUs > 0 {
		const period = 100_000 // microseconds
		r.CPU = &specs.LinuxCPU{Period: new(uint64(period)), Quota: new(int64(l.CPUs * period))}
	}
	if l.Tasks > 0 {
		r.Pids = &specs.LinuxPids{Limit: l.Tasks}
	}
	return r
}

// DefaultCapabilities let a server own its files, change its user and listen on a low port.
const DefaultCapabilities = "CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETGID SETUID SYS_CHROOT"

// capabilityNames in the order of the kernel's numbers.
var capabilityNames = strings.Fields(`CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP
	LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
	SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE
	AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
	CHECKPOINT_RESTORE`)

// ParseCapabilities reads names, with CAP_ before them or not, or the word none.
func ParseCapabilities(text string) (all []string, err error) {
	if text == "none" {
		return nil, nil
	}
	for name := range strings.FieldsSeq(text) {
		if name = strings.TrimPrefix(name, "CAP_"); !slices.Contains(capabilityNames, name) {
			return nil, fmt.Errorf("%q is not a capability; write names such as NET_RAW and SYS_NICE, or none", name)
		}
		all = append(all, "CAP_"+name)
	}
	return all, nil
}
