// Package placement says which nodes may take an instance, and which of them is best. It orders nothing.
package placement
