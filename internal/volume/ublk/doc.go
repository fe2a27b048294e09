// Package ublk makes block devices by the kernel's ublk driver, and serves them in a [ring.Loop].
//
// A device outlives its server. The kernel holds its requests meanwhile, and gives the next server those that had no
// answer. [Start], [Device.Resize] and [Device.Remove] wait for the server, so the serving process leaves them to
// another one.
//
// The structures are those of linux/ublk_cmd.h.
package ublk
