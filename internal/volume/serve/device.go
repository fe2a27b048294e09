package serve

import (
	"log/slog"

	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// File serves a session with the kernel's FUSE until it ends. Conn is the session's descriptor. It is called within
// the loop. A new device is used only after [ring.Loop.AwaitReserved].
func File(loop *ring.Loop, conn fuse.Descriptor, session *fuse.Session) {
	loop.Reserve(fuse.Memory)
	session.Has = loop.Has
	loop.Watch(int(conn), func() bool {
		err := session.Serve()
		if err != nil {
			loop.Reserve(-fuse.Memory)
		}
		return err == nil
	})
}

// kernelMemory is what requests of the nbd driver have at a time.
const kernelMemory = 6 << 20

// Kernel serves the nbd driver of this machine on a socket, which it takes over. It is called as File is.
func Kernel(loop *ring.Loop, socket int, export *nbd.Export, log *slog.Logger) {
	loop.Reserve(kernelMemory) // the kernel may need this very device to free memory
	ended := export.Ended
	export.Ended = func() {
		loop.Reserve(-kernelMemory)
		if ended != nil {
			ended()
		}
	}
	s := &Server{
		Config: Config{Loop: loop, Log: log}, port: &port{address: export.Name},
		clients: map[*client]struct{}{}, most: kernelMemory - 2*fuse.MaxWrite, kernel: true,
	}
	s.attach(socket, nil, func(c nbd.Config) *nbd.Session { return nbd.Kernel(c, export) })
}
