package ring

import (
	"runtime"
	"sync"
)

// Processors that this process may use, by its affinity, its control group and GOMAXPROCS.
var Processors = runtime.GOMAXPROCS(0)

// spareProcessors are kept for other goroutines. Go takes the processor from a thread that waits in the kernel as soon
// as nobody else has a spare one, every 20 µs. A loop would then wait for two more threads at each event.
const spareProcessors = 3

// threads counts those of this package that keep one of Go's processors.
var threads struct {
	sync.Mutex
	count int
}

// takeProcessor makes sure that Go has one for a further thread.
func takeProcessor() (release func()) {
	threads.Lock()
	defer threads.Unlock()
	threads.count++
	if needed := threads.count + spareProcessors; runtime.GOMAXPROCS(0) < needed {
		runtime.GOMAXPROCS(needed)
	}
	return func() {
		threads.Lock()
		defer threads.Unlock()
		threads.count--
	}
}
