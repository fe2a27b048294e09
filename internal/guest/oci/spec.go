// Package oci describes containers to an OCI runtime such as runc or crun, and starts further programs in them. Its
// caller runs the runtime and supervises the processes.
//
//	O1  a path that a container's files supply never leads out of its root
//	O2  a program that joins a container has no capability that the container lacks
package oci

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"
)

// Config of a container.
type Config struct {
	Root     string
	ReadOnly bool
	Args     []string
	Env      []string
	Dir      string
	User     User
	Hostname string
	// Isolated: it has a network of its own, with only a loopback device.
	Isolated     bool
	Mounts       []specs.Mount
	Capabilities []string
	Limits       Limits
	// Cgroup is its control group, from the root of the hierarchy.
	Cgroup string
}

// Spec is the content of config.json.
func (c Config) Spec() *specs.Spec {
	capabilities := &specs.LinuxCapabilities{Bounding: c.Capabilities}
	if c.User.UID == 0 {
		capabilities.Effective, capabilities.Permitted = c.Capabilities, c.Capabilities
	}
	namespaces := []specs.LinuxNamespace{
		{Type: specs.PIDNamespace}, {Type: specs.MountNamespace}, {Type: specs.IPCNamespace},
		{Type: specs.UTSNamespace}, {Type: specs.CgroupNamespace},
	}
	if c.Isolated {
		namespaces = append(namespaces, specs.LinuxNamespace{Type: specs.NetworkNamespace})
	}
	return &specs.Spec{
		Version: "1.0.2", Hostname: c.Hostname, Root: &specs.Root{Path: c.Root, Readonly: c.ReadOnly},
		Process: &specs.Process{
			Args: c.Args, Env: c.Env, Cwd: cmp.Or(c.Dir, "/"), Capabilities: capabilities, NoNewPrivileges: true,
			User: specs.User{UID: c.User.UID, GID: c.User.GID, AdditionalGids: c.User.Groups},
		},
		Mounts: c.mounts(),
		Linux: &specs.Linux{
			Namespaces: namespaces, CgroupsPath: c.Cgroup, Resources: c.Limits.resources(),
			MaskedPaths: []string{
				"/proc/acpi", "/proc/kcore", "/proc/keys", "/proc/scsi", "/proc/timer_list", "/sys/firmware",
			},
			ReadonlyPaths: []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
		},
	}
}

func (c Config) mounts() (all []specs.Mount) {
	add := func(kind, at, options string) {
		all = append(all, specs.Mount{Type: kind, Source: kind, Destination: at, Options: strings.Fields(options)})
	}
	add("proc", "/proc", "nosuid noexec nodev")
	add("tmpfs", "/dev", "nosuid mode=755 size=64m")
	add("devpts", "/dev/pts", "nosuid noexec newinstance ptmxmode=0666 mode=0620")
	add("tmpfs", "/dev/shm", "nosuid noexec nodev mode=1777")
	add("sysfs", "/sys", "nosuid noexec nodev ro")
	add("cgroup", "/sys/fs/cgroup", "nosuid noexec nodev ro") // programs size their heaps and pools by it
	// Process numbers repeat in a container, so a pid file must not survive it.
	add("tmpfs", "/run", "nosuid nodev mode=755 tmpcopyup")
	if c.ReadOnly {
		add("tmpfs", "/tmp", "nosuid nodev mode=1777")
	}
	for _, name := range []string{"/etc/resolv.conf", "/etc/hosts"} {
		if _, err := os.Stat(name); err == nil && !c.Isolated {
			all = append(all, bind(name, name, "ro"))
		}
	}
	// A directory comes before those below it, which it would hide.
	return append(all, slices.SortedStableFunc(slices.Values(c.Mounts), func(a, b specs.Mount) int {
		return strings.Compare(a.Destination, b.Destination)
	})...)
}

// bind leaves out what is mounted below the source: the container would keep other groups' file systems busy.
func bind(source, target, mode string) specs.Mount {
	return specs.Mount{Type: "bind", Source: source, Destination: target, Options: []string{"bind", "private", mode}}
}

// ParseMount reads SOURCE:TARGET, with :ro or :rw behind it or not.
func ParseMount(text string) (specs.Mount, error) {
	f := strings.Split(text, ":")
	if len(f) == 2 {
		f = append(f, "rw")
	}
	if len(f) != 3 || !filepath.IsAbs(f[0]) || !filepath.IsAbs(f[1]) || f[2] != "ro" && f[2] != "rw" {
		return specs.Mount{}, fmt.Errorf("%q is not a mount; write /ON/NODE:/IN/CONTAINER, and :ro to only read", text)
	}
	if filepath.Clean(f[1]) == "/" {
		return specs.Mount{}, fmt.Errorf("%q would hide the root of the container; name a directory in it", text)
	}
	return bind(filepath.Clean(f[0]), filepath.Clean(f[1]), f[2]), nil
}
