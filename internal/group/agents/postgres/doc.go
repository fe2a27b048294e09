// Package postgres has the agent PostgreSQL, for one database or for copies that replicate. See docs/design/leaders.md.
package postgres
