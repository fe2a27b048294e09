// Package guestcmd has the commands that create, import and reach guests.
package guestcmd
