// Package systemd has the agent SystemdUnit, and orders units and mounts so that a shutdown leaves their stop to the
// cluster.
package systemd
