// Package errtag gives errors tags that programs may act on, so that no code reads an error's text.
//
// Within a process a sentinel or a type does that. Tags are for errors that cross processes, nodes or sites: the sender
// puts [Set.Wire] beside the text, and the receiver calls [FromWire]. docs/formats/error-tags.md has the numbers.
package errtag

import (
	"fmt"
	"syscall"
)

// A Set has any number of tags.
type Set uint32

// The tags. Their numbers are sent, so new ones go at the end.
const (
	// sent is in every set on a wire. It tells an error without tags from a sender that knows none.
	sent Set = 1 << iota
	// IO means that a medium has failed for a range.
	IO
	// Gone means that a device can't be reached.
	Gone
	// ReadOnly means that a device takes no writes.
	ReadOnly
	// NoSpace means that a device is full.
	NoSpace
	// Fenced means that the node may no longer write.
	Fenced
	// OlderCopy means that a path leads to an older copy of its disk.
	OlderCopy
	// Unpaired means that a site does not know its caller.
	Unpaired
	// NoMessage means that no message waits for an application.
	NoMessage
	// SlowLink refuses a migration for a cause that passes. It comes only after a wait, so a caller may repeat at once.
	SlowLink
	// Forcible refuses a takeover that force would permit.
	Forcible
	// ReplicaDown means that the log of a replica has failed at this site, or is not served.
	ReplicaDown
	// SiteAway means that the volume manager of another site was not reached.
	SiteAway
)

// ofKernel has EPERM because Linux answers so when a block device was set read-only.
var ofKernel = map[syscall.Errno]Set{
	syscall.EIO: IO, syscall.EROFS: ReadOnly, syscall.EPERM: ReadOnly, syscall.ENOSPC: NoSpace,
}

// Has reports whether the set has any of these tags.
func (s Set) Has(tags Set) bool { return s&tags != 0 }

// Errorf is [fmt.Errorf] for an error with these tags.
func (s Set) Errorf(format string, args ...any) error {
	return &tagged{fmt.Errorf(format, args...), s}
}

type tagged struct {
	error
	tags Set
}

func (t *tagged) Unwrap() error  { return t.error }
func (t *tagged) ErrorTags() Set { return t.tags }

// Of returns the tags of an error and of all that it wraps. An error type shows its own by a method ErrorTags.
func Of(err error) (tags Set) {
	switch e := err.(type) {
	case interface{ ErrorTags() Set }:
		tags = e.ErrorTags()
	case syscall.Errno:
		tags = ofKernel[e]
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		tags |= Of(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			tags |= Of(inner)
		}
	}
	return tags
}

// Wire returns the number to send. It is never 0.
func (s Set) Wire() uint32 { return uint32(s | sent) }

// FromWire returns the tags of an error that has arrived. Its text counts only if the sender has sent no number.
func FromWire(number uint32, text string) Set {
	if number == 0 {
		return OfOldText(text)
	}
	return Set(number) &^ sent
}

// A Report is a message with the fields error and error_tags.
type Report interface {
	GetError() string
	GetErrorTags() uint32
}

// In returns the error in a report, or nil.
func In(r Report) error {
	if r.GetError() == "" {
		return nil
	}
	return FromWire(r.GetErrorTags(), r.GetError()).Errorf("%s", r.GetError())
}
