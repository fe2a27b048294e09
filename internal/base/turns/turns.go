// Package turns says when a schedule of snapshots is due.
package turns

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a node may lack the package
)

// Day is the unit of a schedule with a time of day, although a day may have 23 or 25 hours.
const Day = 24 * time.Hour

const (
	// Shortest is the least interval.
	Shortest = time.Second

	longest     = 366 * Day
	mostKept    = 100
	longestName = 20 // it is a part of its snapshots' names
	clockLayout = "15:04"
)

// A Schedule has a turn after each interval.
type Schedule struct {
	Name  string
	Every time.Duration
	Keep  uint32
	// At is the time of day as HH:MM, or empty. An empty TimeZone is UTC.
	At, TimeZone string
}

// Check says what is wrong with it.
func (s Schedule) Check() error {
	switch {
	case s.Every < Shortest || s.Every > longest || s.Every%time.Second != 0:
		return errors.New("a schedule's interval must be whole seconds, from one second to a year")
	case s.Keep < 1 || s.Keep > mostKept:
		return fmt.Errorf("a schedule must keep 1 to %d snapshots of each volume", mostKept)
	case len(s.Name) > longestName:
		return fmt.Errorf("the name of a schedule may have at most %d characters", longestName)
	case s.At == "" && s.TimeZone != "":
		return errors.New("a time zone needs a time of day")
	case s.At == "":
		return nil
	case s.Every%Day != 0:
		return errors.New("a time of day needs an interval of whole days, such as 24h")
	}
	_, _, err := s.clock()
	return err
}

func (s Schedule) clock() (time.Time, *time.Location, error) {
	at, err := time.Parse(clockLayout, s.At)
	if err != nil {
		return at, nil, fmt.Errorf("%q is not a time of day: write HH:MM", s.At)
	}
	zone, err := loadZone(s.TimeZone)
	if err != nil || zone == time.Local { // the nodes' own zones may differ
		return at, nil, fmt.Errorf("%q is not a time zone: write one such as Europe/Berlin", s.TimeZone)
	}
	return at, zone, nil
}

// zones keeps the volume manager, which asks often and must not wait, from reading a file each time.
var zones sync.Map

func loadZone(name string) (*time.Location, error) {
	if zone, known := zones.Load(name); known {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err == nil {
		zones.Store(name, zone)
	}
	return zone, err
}

// When words its turns: "every 1h", "every 24h at 02:30 UTC".
func (s Schedule) When() string {
	text := "every " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(s.Every.String())
	if s.At != "" {
		text += " at " + s.At + " " + cmp.Or(s.TimeZone, "UTC")
	}
	return text
}

// Due returns the turn that is due after the last one. Turns that were missed count as one, and a clock that was set
// back stops nothing.
func (s Schedule) Due(last, now time.Time) (turn time.Time, due bool) {
	passed := now.Sub(last)
	if passed < 0 {
		return now, passed < -s.Every
	}
	at, zone, err := s.clock()
	if err != nil {
		return last.Add(passed.Truncate(s.Every)), passed >= s.Every
	}
	turn = latest(at, now.In(zone))
	return turn, turn.Sub(latest(at, last.In(zone))).Round(Day) >= s.Every
}

// latest returns the last time of day up to a moment. Each date has one, also where the clocks skip or repeat it.
func latest(at, until time.Time) time.Time {
	year, month, day := until.Date()
	for ; ; day-- {
		if t := time.Date(year, month, day, at.Hour(), at.Minute(), 0, 0, until.Location()); !t.After(until) {
			return t
		}
	}
}
