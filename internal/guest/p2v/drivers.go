package p2v

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// generators of an initramfs. Neither may look at the hardware, which is the node's.
var generators = []struct{ program, arguments, file, settings string }{
	{"/usr/bin/dracut", "--force --regenerate-all", "etc/dracut.conf.d/zz-holdfast.conf",
		"hostonly=no\nadd_drivers+=\" virtio_pci virtio_blk \"\n"},
	{"/usr/sbin/update-initramfs", "-u -k all", "etc/initramfs-tools/conf.d/zz-holdfast", "MODULES=most\n"},
}

// addDrivers makes sure that each kernel finds its disk.
func (s *system) addDrivers(ctx context.Context) error {
	hasVirtio := func(list string) bool {
		return strings.Contains(list, "/virtio_pci.ko") && strings.Contains(list, "/virtio_blk.ko")
	}
	lists, rebuild := s.glob("lib/modules/*/modules.dep"), false
	if len(lists) == 0 {
		s.warn("/lib/modules has no kernel, so its virtio drivers were not checked")
	}
	for _, list := range lists {
		switch builtIn := s.read(filepath.Dir(list) + "/modules.builtin"); {
		case hasVirtio(builtIn):
		case hasVirtio(builtIn + s.read(list)):
			rebuild = true
		default:
			s.warn("kernel %q has no virtio drivers, and will not find its disk", filepath.Base(filepath.Dir(list)))
		}
	}
	if rebuild {
		if err := s.rebuildInitramfs(ctx); err != nil {
			return err
		}
	}
	if len(s.Changes) > 0 && slices.Contains(strings.Split(s.read("etc/selinux/config"), "\n"), "SELINUX=enforcing") {
		s.changed("/.autorelabel has SELinux label the new files at the first boot")
		return s.write(".autorelabel", "")
	}
	return nil
}

func (s *system) rebuildInitramfs(ctx context.Context) error {
	for _, g := range generators {
		if _, err := oci.Stat(s.dir, g.program); err != nil {
			continue
		}
		if err := s.write(g.file, g.settings); err != nil {
			return err
		}
		if err := s.runInside(ctx, append([]string{g.program}, strings.Fields(g.arguments)...)); err != nil {
			return fmt.Errorf("%s of the copy: %w", g.program, err)
		}
		s.changed("%s has added the virtio drivers to the initramfs, by /%s", filepath.Base(g.program), g.file)
		return nil
	}
	s.warn("the system has neither dracut nor update-initramfs: its initramfs must have virtio_pci and virtio_blk")
	return nil
}

// runInside is I5.
func (s *system) runInside(ctx context.Context, argv []string) error {
	runtime, err := oci.FindRuntime()
	if err != nil {
		return err
	}
	bundle, err := os.MkdirTemp("", "holdfast-initramfs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bundle)
	name := filepath.Base(bundle)
	capabilities, err1 := oci.ParseCapabilities(oci.DefaultCapabilities + " MKNOD SETFCAP")
	spec, err2 := json.Marshal(oci.Config{
		Root: s.dir, Args: argv, Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, Isolated: true,
		Capabilities: capabilities, Cgroup: "/" + name,
	}.Spec())
	if err := errors.Join(err1, err2, os.WriteFile(bundle+"/config.json", spec, 0o600)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, runtime, "--root", bundle, "run", "--bundle", bundle, name)
	cmd.Cancel = exec.Command(runtime, "--root", bundle, "delete", "--force", name).Run
	_, err = output(cmd)
	return err
}
