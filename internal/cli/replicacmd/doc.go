// Package replicacmd has the commands for replicas and sites.
package replicacmd
