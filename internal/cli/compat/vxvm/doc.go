// Package vxvm has the commands of Veritas Volume Manager and Volume Replicator.
package vxvm
