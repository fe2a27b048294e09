// Package catalog lists all bundled agents, checks resources against their types, and makes the host that has them.
package catalog
