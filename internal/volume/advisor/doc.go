// Package advisor says how large a replica's log must be, and how fast its links, for a write load that was measured.
// It reads no clock and opens nothing: the caller measures, and stores the record.
//
//	D1  A record is bounded. It loses detail where the load is even, so bursts outlive quiet hours.
//	D2  Time that nobody has measured is left out. It neither fills nor drains the log.
//	D3  A load repeats: an outage may begin anywhere in it, and may be longer than it.
//	D4  A file that can be read in two ways is refused, with the line and the remedy.
package advisor
