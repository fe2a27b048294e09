package block

// A Job is bulk work on memory, such as checksums or a cipher. Another thread may do it, so that one busy volume can
// use several processors. It is worth that from [Bulk] bytes on.
//
// Its submitter embeds it, and reuses it, as with a [Request]. Only Owner of that request counts.
type Job struct {
	Request
	// Work may run on any thread. It touches only memory that nobody changes meanwhile, and calls no method of a loop.
	Work func()
}

// Bulk is the number of bytes from which a cipher takes several times as long as waking a thread.
const Bulk = 128 << 10

// An Offloader is a [Loop] that can have others work for it.
type Offloader interface {
	// Offload has the job's Work done once, and then completes its request.
	Offload(j *Job)
}

// Offload a job. A loop that can't does it at once. Its owner is told later in any case: B1.
func Offload(loop Loop, j *Job) {
	if o, ok := loop.(Offloader); ok {
		o.Offload(j)
		return
	}
	j.Work()
	loop.Complete(&j.Request, nil)
}
