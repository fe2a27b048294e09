// Package vcs has the commands of Veritas Cluster Server.
package vcs
