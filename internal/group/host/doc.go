// Package host carries out the calls of package agent on a machine. It runs programs in control groups, watches
// processes, and gives agents what they share. It knows no agent: [Options] name them, each a [Kind] in a [Family].
//
// An agent gets the [Place] of its resource from the [Host], and keeps what outlives a call in a [Record] or a
// [State]. A [Setting] describes an agent without a process, and a [Daemon] runs one program.
//
// What the host keeps:
//
//	H1  services begin to run in <root>/holdfast-<node>/<group>/<resource> of control group v2, each in a session of
//	    its own; they survive this process. Without a writable control group v2 they are found by session and
//	    environment
//	H2  other programs (monitor, stop, clean …) run in <group>/<resource>.call beside it; whatever they leave is killed
//	    when they end, and their whole tree when their time is over
//	H3  an online that this process did not finish, because it died, is undone by the next one before anything is probed
//	H4  the death of a watched process, the loss of a watched address or link becomes a notice without polling, also for
//	    processes that are not children of this process
//	H5  every call is answered, even one whose system call never returns
//	H7  a container, and every service inside of it, runs below /holdfast-containers in a control group that
//	    [Host.Protect] names
//
// The caller tells guard what [Host.Protect] returns before a group's first
// call with Starts is run, and calls [Host.Release] when nothing of it runs.
package host
