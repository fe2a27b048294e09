// Package multipath makes one [block.Device] of the devices through which a machine reaches a disk. It decides which
// path gets a request, when a path has failed, and when it may return. Its caller finds and opens the devices.
//
// A path is failed (closed, or being closed), checking (open, without requests) or up.
//
//	W1  An error reaches the user only if it is the disk's, or if no path has worked for [NoPathPatience].
//	W2  A path comes up only with the disk's header and its newest stamp. While another path is up, that stamp is
//	    written there first: a copy of the disk can't have it.
//	W3  A write that a path has not answered may still reach the disk. Until that path is closed, nothing else is
//	    written to its range.
//	W4  No flush succeeds after the disk may have lost its cache. A flush that the disk has failed is not repeated,
//	    and a disk that loses all paths with unflushed writes in a volatile cache is gone.
//	W5  A path hangs only by comparison: it is silent while another one answers. A slow disk loses no path.
//	W6  A path that fails again within [HealthTime] is a last resort until it has worked for [PathAge].
//	W7  A disk with only one path behaves as that device does, and gets no requests of this package.
package multipath
