// Package agenttest runs agents on a real host in tests: a [Rig] makes calls, and the other helpers make networks,
// disks and processes for them.
package agenttest
