// Package health turns facts into conditions and promises, and words them last. Status, doctor, events, metrics and
// the console all read its result. See docs/design/health.md.
//
// It reads no clock and asks nobody. Nothing that decides safety or placement waits for it.
package health
