// Package sitelink carries the frames of replicas between sites: it is the driver of [replica.Conn]. Goroutines dial,
// listen and greet. After that the loop itself encrypts, sends and receives, so that a synchronous write wakes no other
// thread. Only compression runs beside the loop. The bytes are in docs/formats/replica-link.md.
//
//	K1  A link joins two members of one replica that have proved the keys which its configuration names.
//	K2  Two members have one link at a time. Both dial, and the one whose name sorts first chooses.
//	K3  Frames arrive in their order, over any number of connections, or the link ends.
//	K4  The other side can't make a link hold more than a piece for each connection, and one frame.
//	K5  A bandwidth limit holds back a Primary's batches and patches, and what is behind them. Heartbeats pass them.
//	K6  Automatic compression works only on what waits for the link, and the link never waits for it.
//
// The caller gives the [Driver] each replica's table whenever that changes, and takes it back when this machine may no
// longer speak for the member.
package sitelink
