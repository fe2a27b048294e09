// Package cfs has the commands of Veritas Cluster File System.
package cfs
