// Package store keeps the objects of a backup repository. It says what a repository needs of any store, and has the
// one that is a directory.
//
//	O1  an object is whole or absent, and durable when Put has returned nil
//	O2  each call sees the effect of all calls that have returned before it began
//	O3  a list has each object that exists from its start to its end, or it fails
//	O4  Put sends its object once. After an error, the object may still appear at any later time
package store

import (
	"context"
	"errors"
	"time"
)

// The classes of errors that a repository tells apart.
var (
	ErrNotFound = errors.New("it does not exist")
	// ErrTemporary marks a Put that may succeed next time. The other calls try again by themselves.
	ErrTemporary = errors.New("the store is busy or away")
	ErrLocked    = errors.New("it is locked")
	// ErrUnreadable marks an object that its medium has lost.
	ErrUnreadable = errors.New("the medium can't read it")
)

// An Object is an entry of a list.
type Object struct {
	Name string
	Size int64
	// Stored is by the store's clock.
	Stored time.Time
}

// A Store may be used by several goroutines. Names have slashes, as paths do.
type Store interface {
	// Put makes an object. Unless lockUntil is zero, nobody can delete it before then.
	Put(ctx context.Context, name string, data []byte, lockUntil time.Time) error
	// Read fills into from an offset on. It returns fewer bytes only at the object's end.
	Read(ctx context.Context, name string, offset int64, into []byte) (int, error)
	// List calls each for the objects below a folder, in any order.
	List(ctx context.Context, folder string, each func(Object)) error
	// Delete succeeds if the object is gone already.
	Delete(ctx context.Context, name string) error
	// Lock keeps an object at least until then.
	Lock(ctx context.Context, name string, until time.Time) error
	// Now is the store's time.
	Now(ctx context.Context) (time.Time, error)
	// String is its address, without credentials.
	String() string
}
