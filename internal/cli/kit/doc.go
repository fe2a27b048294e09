// Package kit is what all commands share: the connection to a daemon, tables and JSON, errors, completion and waiting.
// It knows no command.
package kit
