// Package nbd speaks the server's side of the NBD protocol: bytes of a client in,
// requests to a [block.Device] and bytes for the client out. It holds no socket.
//
// A [Session] is one connection. Its caller moves bytes: it receives into
// [Session.Space] and says so with [Session.Received], sends [Session.Output] and
// says so with [Session.Sent], and closes the connection when [Session.Done].
// Everything is spoken: fixed newstyle with all its options, simple, structured
// and extended replies, the context base:allocation.
//
// Invariants, which the tests and fuzzers name:
//
//	N1  Each request gets one reply, after the device has completed it. A read is known to have succeeded
//	    before the first byte of its reply is built.
//	N2  What a client may make the server keep is bounded: requests by number and bytes, options by bytes. A client
//	    that takes no replies is read no further.
//	N3  A request that the device would refuse never reaches it, and its payload is passed over: the stream stays in step.
//	N4  What breaks the protocol ends the session. Requests on their way are completed all the same, whole.
//	N5  Flushes cover the completed writes of all connections of an export, since all share its device.
//	N6  A session goes on in another process without a byte lost or done twice: a request is begun and answered by one of them.
//	N7  A request waits for the budget only until earlier requests of its own export have ended.
//
// The protocol: https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md.
package nbd
