// Package thread runs functions that change their OS thread for good: its namespaces, its root or its identity.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Run calls f on a thread that ends afterwards.
func Run(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // not unlocked, so the thread ends with the goroutine
		if unix.Gettid() != unix.Getpid() {
			done <- f()
			return
		}
		// The first thread never ends, and /proc/self shows its namespaces. While it is held here, f gets another one.
		defer runtime.UnlockOSThread()
		done <- Run(f)
	}()
	return <-done
}
