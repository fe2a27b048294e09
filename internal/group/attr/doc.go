// Package attr has what agents need for their attributes: short names for the kinds, checks of values, and readers of
// values that were checked.
package attr
