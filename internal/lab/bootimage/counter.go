package bootimage

import (
	"context"
	_ "embed"
	"fmt"
	"path/filepath"
)

//go:embed counter.sh
var counterInit []byte

// CounterArguments are those of the counting guest's kernel. Add address=IP/BITS for its network card.
const CounterArguments = "console=ttyS0 rdinit=/init quiet no_timer_check cryptomgr.notests mitigations=off"

// Counter writes the initramfs of a guest that counts on its first disk, serves the count by HTTP, and runs QEMU's
// guest agent. It returns the kernel's path.
func Counter(ctx context.Context, initrd string) (kernel string, err error) {
	cache, err := Cache()
	if err != nil {
		return "", err
	}
	k, err := Fetch(ctx, cache, CloudKernel)
	if err != nil {
		return "", err
	}
	modules, err := k.Order([]string{
		"virtio_pci", "virtio_net", "virtio_blk", "virtio_console", "pvpanic_mmio", "button", "evdev",
	})
	if err != nil {
		return "", err
	}
	root, err := unpack(ctx, cache, "qemu-guest-agent")
	if err != nil {
		return "", err
	}
	a, err := NewArchive(initrd)
	if err != nil {
		return "", err
	}
	a.Bytes("init", counterInit, 0o755)
	a.File("bin/busybox", k.Busybox, 0o755)
	// QEMU needs the same libraries, so this machine has them.
	a.Program(ctx, "bin/qemu-ga", filepath.Join(root, "usr/sbin/qemu-ga"))
	for i, path := range modules {
		content, err := ReadModule(ctx, path)
		if a.err == nil {
			a.err = err
		}
		a.Bytes(fmt.Sprintf("modules/%02d.ko", i), content, 0o644)
	}
	return k.Image, a.Close()
}
