package thread

import (
	"os"
	"strconv"
	"time"
)

// SlowMonitor lets the Go runtime's monitor oversleep. While a process makes system calls, that thread wakes every
// 20 µs, which adds a fifth to a request between two daemons. The price: when all processors are in blocking calls,
// other goroutines wait that much longer. It needs CAP_SYS_NICE, and does nothing without.
func SlowMonitor(by time.Duration) {
	tasks, err := os.Open("/proc/self/task")
	if err != nil {
		return
	}
	defer tasks.Close()
	// Linux lists threads by age, and the monitor is the first that the runtime starts.
	if oldest, _ := tasks.Readdirnames(2); len(oldest) == 2 {
		_ = os.WriteFile("/proc/"+oldest[1]+"/timerslack_ns", strconv.AppendInt(nil, by.Nanoseconds(), 10), 0)
	}
}
