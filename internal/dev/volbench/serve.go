package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// serveUntil ctx ends: the loop, the sockets and the protocol of iod, with one device.
func serveUntil(ctx context.Context, kind, socket string, o options, profile string) error {
	if kind == "nbdfuse" {
		return nbdfuse(ctx, o.size, socket)
	}
	loop, err := ring.Start(ring.Options{Spin: o.spin})
	if err != nil {
		return err
	}
	var device block.Device
	switch kind {
	case "memory", "device":
		data, err := unix.Mmap(-1, 0, o.size<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
		if err != nil {
			return err
		}
		device = &block.Memory{Loop: loop, Data: data}
	case "file":
		device, err = loop.Open(ctx, filepath.Join(o.dir, "file-0.img"), ring.DiskOptions{})
	case "mirror":
		device, err = mirror(ctx, loop, o, mirrorOptions{first: 0, maps: true, sums: true, region: small})
	case "usual mirror":
		device, err = mirror(ctx, loop, o, mirrorOptions{first: 8, maps: true, sums: true, region: usual})
	case "mirror without sums":
		device, err = mirror(ctx, loop, o, mirrorOptions{first: 4, maps: true, region: small})
	case "mirror without maps":
		device, err = mirror(ctx, loop, o, mirrorOptions{first: 6, region: small})
	default:
		return fmt.Errorf("no server of kind %q", kind)
	}
	if err != nil {
		return err
	}
	if profile != "" {
		f, err := os.Create(profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if kind == "device" {
		return deviceUntil(ctx, loop, device, socket)
	}
	exports := []*nbd.Export{{Name: "volume", Device: device}}
	s, err := serve.Unix(socket, serve.Config{Loop: loop, Exports: func() []*nbd.Export { return exports }})
	if err != nil {
		return err
	}
	<-ctx.Done()
	s.Close(ctx)
	return nil
}
