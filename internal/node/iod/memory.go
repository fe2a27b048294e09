//go:build linux

package iod

import (
	"os"
	"runtime"
)

// budget of the memory of each of iod's loops, bytes.
type budget struct {
	// heap is what Go may use: the tables, this program, and the checksums that are in memory.
	heap, sums int
	// requests have so much locked memory from the start, and more when it is needed.
	requests int
	// clients by NBD can have so much data on its way together.
	clients int
}

// budgetOf a machine, or a control group, with so much memory.
func budgetOf(available int) budget {
	some := min(max(available/8, 4<<20), 64<<20)
	data := min(some, 32<<20)
	return budget{heap: max(some, 16<<20), sums: some / 3, requests: data, clients: data}
}

// memoryPerLoop is what the machine must have for each loop. A loop locks at most an eighth of it.
const memoryPerLoop = 1 << 30

// mostLoops on a machine, or in a control group, with so many processors and so much memory.
func mostLoops(processors, available int) int {
	return max(min(processors, available/memoryPerLoop), 1)
}

// touchHeap gets the pages through which garbage passes between two collections, and starts the collector's threads.
// Later, an answer to vold could need a fresh page just when the kernel waits for this process to free some.
func touchHeap() {
	spare := make([]byte, 6<<20)
	for i := 0; i < len(spare); i += os.Getpagesize() {
		spare[i] = 1
	}
	runtime.KeepAlive(spare)
	runtime.GC()
}
