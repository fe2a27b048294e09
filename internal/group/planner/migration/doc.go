// Package migration moves an instance while it runs, and follows one that others have moved.
package migration
