//go:build linux

package sitedrill

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// The sandbox keeps an ordinary service from doing harm by mistake (D1, D2). It is no prison for a hostile program.

const (
	// scratch takes what the copy writes outside of its volumes. It is in memory.
	scratch     = "/run"
	scratchSize = "size=1g"
	newRoot     = scratch + "/root"
)

var (
	// systemMounts are where programs and their settings lie, parents first. Other file systems stay outside: an
	// overlay would keep them busy.
	systemMounts = []string{
		"/", "/etc", "/home", "/opt", "/tmp", "/usr", "/usr/local", "/var", "/var/lib", "/var/log", "/var/tmp",
	}
	plainDevices = []string{"full", "null", "random", "tty", "urandom", "zero"}
	// harmful capabilities act beyond the namespaces.
	harmful = map[string]uintptr{
		"MKNOD": unix.CAP_MKNOD, "SYS_BOOT": unix.CAP_SYS_BOOT, "SYS_MODULE": unix.CAP_SYS_MODULE,
		"SYS_RAWIO": unix.CAP_SYS_RAWIO, "SYS_TIME": unix.CAP_SYS_TIME,
	}
)

// buildSandbox runs in the new namespaces. It ends by executing the next stage, so that no thread keeps a capability.
func buildSandbox(p *Plan) error {
	runtime.LockOSThread()
	if os.Getpid() != 1 {
		return errors.New("only clusterd starts a drill: run holdfast site drill")
	}
	runDirs := directoriesIn("/run")
	for _, build := range []func() error{
		p.Cgroups.join,
		func() error { return mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") },
		func() error { return mount("tmpfs", scratch, "tmpfs", 0, scratchSize) },
		func() error { return overlaySystem(p.Foreign) },
		func() error { return makeRun(runDirs) },
		func() error { return makeDevices(p) },
		func() error { return mountImages(p.ImageStore) },
		mountKernel,
		changeRoot,
		func() error { return mountCgroups(p) },
		func() error { return configurePodman(p.ImageStore) },
		func() error { return restrictOverlays(p) },
		func() error { return makeNetwork(p) },
		func() error { return makeLinks(p.Links) },
		giveWay, // only now: until the root has changed, this process keeps all file systems of the node busy
		dropCapabilities,
	} {
		if err := build(); err != nil {
			return err
		}
	}
	return unix.Exec("/proc/self/exe", []string{os.Args[0], Command, stageStart}, os.Environ())
}

func mount(source, point, kind string, flags uintptr, options string) error {
	err := os.MkdirAll(point, 0o755)
	if err == nil {
		err = unix.Mount(source, point, kind, flags, options)
	}
	if err != nil {
		return fmt.Errorf("%s can't be mounted at %s: %w", source, point, err)
	}
	return nil
}

// overlaid are the node's file systems that the copy sees.
func overlaid(foreign []string) (points []string, _ error) {
	mounted, err := mounts.Read("/proc/self/mountinfo")
	for _, point := range systemMounts {
		isMounted := slices.ContainsFunc(mounted, func(m mounts.Mount) bool { return m.Point == point })
		if point == "/" || isMounted && !slices.Contains(foreign, point) {
			points = append(points, point)
		}
	}
	return points, err
}

// overlaySystem shows the node's files, and keeps all changes in the scratch space. No socket works through it.
func overlaySystem(foreign []string) error {
	points, err := overlaid(foreign)
	if err != nil {
		return err
	}
	for i, point := range points {
		info, err := os.Stat(point)
		upper, work := fmt.Sprint(scratch, "/upper", i), fmt.Sprint(scratch, "/work", i)
		if err == nil {
			err = errors.Join(makeLike(upper, info), os.Mkdir(work, 0o700))
		}
		if err == nil {
			options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", point, upper, work)
			err = mount("overlay", filepath.Join(newRoot, point), "overlay", unix.MS_NODEV, options)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func directoriesIn(dir string) (all []fs.FileInfo) {
	entries, _ := os.ReadDir(dir) // a server that needs one then fails, and says so
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.IsDir() {
			all = append(all, info)
		}
	}
	return all
}

// makeLike makes an empty directory with the owner and mode of another.
func makeLike(dir string, model fs.FileInfo) error {
	owner := model.Sys().(*syscall.Stat_t)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(os.Chown(dir, int(owner.Uid), int(owner.Gid)), os.Chmod(dir, model.Mode()))
}

// makeRun has the node's directories, such as /run/postgresql, without their sockets.
func makeRun(dirs []fs.FileInfo) error {
	err := mount("tmpfs", newRoot+"/run", "tmpfs", unix.MS_NODEV, "mode=755,size=128m")
	for i := 0; err == nil && i < len(dirs); i++ {
		err = makeLike(filepath.Join(newRoot, "run", dirs[i].Name()), dirs[i])
	}
	return err
}

// makeDevices gives each snapshot the name of its volume. So the copy needs no other configuration.
func makeDevices(p *Plan) error {
	const dev = newRoot + "/dev"
	if err := mount("tmpfs", dev, "tmpfs", 0, "mode=755,size=1m"); err != nil {
		return err
	}
	errs := []error{
		mount("tmpfs", dev+"/shm", "tmpfs", unix.MS_NODEV, "mode=1777"),
		os.Symlink("/proc/self/fd", dev+"/fd"),
	}
	for i, name := range []string{"stdin", "stdout", "stderr"} {
		errs = append(errs, os.Symlink(fmt.Sprint("fd/", i), filepath.Join(dev, name)))
	}
	devices := plainDevices
	if p.HasGuests {
		devices, errs = slices.Concat(devices, guestDevices), append(errs, os.Mkdir(dev+"/net", 0o755))
	}
	for _, name := range devices {
		var device unix.Stat_t
		if path := filepath.Join(dev, name); unix.Stat("/dev/"+name, &device) == nil {
			errs = append(errs, unix.Mknod(path, unix.S_IFCHR, int(device.Rdev)), os.Chmod(path, 0o666))
		}
	}
	for volume, number := range p.Devices {
		if slices.Contains(p.Unattached, strings.TrimPrefix(volume, volumeDir)) {
			continue
		}
		path := filepath.Join(newRoot, volume)
		errs = append(errs, os.MkdirAll(filepath.Dir(path), 0o755), unix.Mknod(path, unix.S_IFBLK|0o600, int(number)))
	}
	return errors.Join(errs...)
}

// mountKernel lets the copy read the kernel's settings, and change none.
func mountKernel() error {
	return errors.Join(mountProc(newRoot+"/proc"), mount("sysfs", newRoot+"/sys", "sysfs", unix.MS_RDONLY, ""))
}

func mountProc(point string) error {
	settings, reset := point+"/sys", point+"/sysrq-trigger"
	err := errors.Join(mount("proc", point, "proc", 0, ""), bindReadOnly(settings, settings))
	if _, missing := os.Stat(reset); missing == nil { // some OCF agents reset their node when they fail
		err = errors.Join(err, bindReadOnly(reset, reset))
	}
	return err
}

func bindReadOnly(source, point string) error {
	err := unix.Mount(source, point, "", unix.MS_BIND, "")
	if err == nil {
		err = unix.Mount("", point, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NODEV, "")
	}
	if err != nil {
		return fmt.Errorf("%s can't be mounted read-only: %w", source, err)
	}
	return nil
}

// changeRoot also drops this namespace's copies of the node's mounts.
func changeRoot() error {
	err := os.Chdir(newRoot)
	if err == nil {
		err = unix.PivotRoot(".", ".")
	}
	if err == nil {
		err = unix.Unmount(".", unix.MNT_DETACH)
	}
	if err != nil {
		return fmt.Errorf("the root can't be changed: %w", err)
	}
	return os.Chdir("/")
}

// makeNetwork has only the loopback device, with the addresses of the group and the node.
func makeNetwork(p *Plan) error {
	loopback, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(loopback)
	}
	for i := 0; err == nil && i < len(p.Addresses); i++ {
		a := p.Addresses[i]
		host := &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
		err = netlink.AddrReplace(loopback, &netlink.Addr{IPNet: host, Flags: unix.IFA_F_NODAD})
	}
	if err != nil {
		return fmt.Errorf("the loopback device can't be set up: %w", err)
	}
	return nil
}

func dropCapabilities() error {
	for name, capability := range harmful {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil {
			return fmt.Errorf("capability %s can't be dropped: %w", name, err)
		}
	}
	return nil
}
