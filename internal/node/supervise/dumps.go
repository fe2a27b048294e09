package supervise

import "os"

// DumpNoMemory leaves all memory out of core dumps, of this process and of those that it starts.
func DumpNoMemory() error { return os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0) }
