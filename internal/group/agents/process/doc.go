// Package process has the agents for programs and files: Process, Application, Phantom, and FileOnOff with its kin.
package process
