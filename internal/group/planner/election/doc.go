// Package election holds the ballots of leader groups, and records who leads.
package election
