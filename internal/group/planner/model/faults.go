package model

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Fault is what is broken of a group on one node, and what that takes down.
type Fault struct {
	// The whole group is faulted there.
	Group bool
	// It is so because of persistent resources only: it ends by itself when they are back.
	Persistent bool
	// Position of the resource that faults the group, and a sentence about it.
	Root int
	Why  string
	// Positions of faulted resources that do not fault the group.
	Tolerated []int
	// Positions of persistent resources that are down and do not fault the group.
	Tolerable []int
}

// Faults judges what the agents report: a resource that faults takes down all
// that requires it; if one of these is critical, the group.
func (w *Instance) Faults(sp *Spot) Fault {
	f := Fault{Root: -1}
	for _, i := range sp.Faulted {
		if c := w.CriticalAbove(sp, i); c >= 0 {
			if f.Root < 0 {
				f.Group, f.Root, f.Why = true, i, w.FaultSentence(sp, i, c)
			}
			continue
		}
		f.Tolerated = append(f.Tolerated, i)
	}
	for _, i := range sp.Down {
		if c := w.CriticalAbove(sp, i); c >= 0 {
			if f.Root < 0 {
				f.Group, f.Persistent, f.Root, f.Why = true, true, i, w.FaultSentence(sp, i, c)
			}
			continue
		}
		f.Tolerable = append(f.Tolerable, i)
	}
	return f
}

// CriticalAbove returns i if it is critical, else a critical resource that
// requires it and was not taken offline by itself; -1: none, or the fault goes no further.
func (w *Instance) CriticalAbove(sp *Spot, i int) int {
	switch r := &w.Resources[i]; {
	case !r.propagates, !r.critical && !r.required:
		return -1
	case !r.required:
		return i
	}
	down := w.Dependants([]int{i}, w.Broken(sp))
	if w.Resources[i].critical && !w.spared(i, down) {
		return i
	}
	for j := range w.Resources {
		if j != i && down[j] && w.Resources[j].critical && !slices.Contains(sp.Held(), w.Resources[j].Name) {
			return j
		}
	}
	return -1
}

// Broken are resources that do not serve there: faulted, down, or held offline.
func (w *Instance) Broken(sp *Spot) []bool {
	no := make([]bool, len(w.Resources))
	for _, i := range sp.Faulted {
		no[i] = true
	}
	for _, i := range sp.Down {
		no[i] = true
	}
	for i := range w.Resources {
		no[i] = no[i] || slices.Contains(sp.Held(), w.Resources[i].Name)
	}
	return no
}

// spared: the resource is one of several of which enough are left for all that
// require some of them, and nothing requires it itself.
func (w *Instance) spared(i int, down []bool) bool {
	one := false
	for j := range w.Resources {
		if slices.Contains(w.Resources[j].Requires, i) {
			return false
		}
		for _, set := range w.Resources[j].AtLeast {
			if slices.Contains(set.Of, i) {
				if down[j] {
					return false
				}
				one = true
			}
		}
	}
	return one
}

// Dependants marks roots and all that can't do without one of them, directly or
// not. Of several of which some are required, those that are broken do not count.
func (w *Instance) Dependants(roots []int, broken []bool) []bool {
	marked := make([]bool, len(w.Resources))
	for _, i := range roots {
		marked[i] = true
	}
	for again := true; again; {
		again = false
		for i := range w.Resources {
			if !marked[i] && w.lacks(&w.Resources[i], marked, broken) {
				marked[i], again = true, true
			}
		}
	}
	return marked
}

// lacks: what the resource requires is marked, or so many of several that too few are left.
func (w *Instance) lacks(r *Resource, marked, broken []bool) bool {
	if slices.ContainsFunc(r.Requires, func(j int) bool { return marked[j] }) {
		return true
	}
	for _, set := range r.AtLeast {
		left, hit := 0, false
		for _, j := range set.Of {
			if hit = hit || marked[j]; !marked[j] && !broken[j] {
				left++
			}
		}
		if hit && left < set.Count {
			return true
		}
	}
	return false
}

func (w *Instance) FaultSentence(sp *Spot, i, critical int) string {
	verb := "faulted"
	if w.Resources[i].Persistent() {
		verb = "went down"
	}
	s := fmt.Sprintf("%s %s on %s", w.Resources[i].Name, verb, sp.Node)
	if m := w.Status(sp, i).GetMessage(); m != "" {
		s += " (" + m + ")"
	}
	if critical != i {
		s += fmt.Sprintf(", and %s, which requires it, is critical", w.Resources[critical].Name)
	}
	return s
}

func (w *Instance) DownSentence(sp *Spot, i int) string {
	s := fmt.Sprintf("%s is down on %s", w.Resources[i].Name, sp.Node)
	if m := w.Status(sp, i).GetMessage(); m != "" {
		s += " (" + m + ")"
	}
	return s
}

// Exceptions returns the wants of single resources, for a node on which the
// group is wanted online: what is held there, faulted or cut off stays offline.
// Faulted resources are held from then on. A resource without autoStart that shall run is named, or agents skip it.
func (w *Instance) Exceptions(sp *Spot, held []string) (map[string]v1.Want, []string) {
	wants, keep := w.keptOffline(sp, held)
	for i := range w.Resources {
		if w.Resources[i].Starts || w.isAsked(sp, i) {
			wants = w.WithNamed(wants, i)
		}
	}
	return wants, keep
}

// WithNamed adds a resource to the wants if it starts only by name, and is not kept offline.
func (w *Instance) WithNamed(wants map[string]v1.Want, i int) map[string]v1.Want {
	r := &w.Resources[i]
	if !r.startsByName || wants[r.Name] == WantOffline {
		return wants
	}
	if wants == nil {
		wants = map[string]v1.Want{}
	}
	wants[r.Name] = WantOnline
	return wants
}

// isAsked: the present order names the resource, or it runs there already.
func (w *Instance) isAsked(sp *Spot, i int) bool {
	_, named := sp.ResourceWants()[w.Resources[i].Name]
	return named || w.Status(sp, i).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// keptOffline returns the wants of what stays offline, and what is held from now on.
func (w *Instance) keptOffline(sp *Spot, held []string) (map[string]v1.Want, []string) {
	f := w.Faults(sp)
	var roots, alone []int
	var keep []string
	for i := range w.Resources {
		if slices.Contains(held, w.Resources[i].Name) || slices.Contains(f.Tolerated, i) {
			keep = append(keep, w.Resources[i].Name)
			roots, alone = w.reaches(i, roots, alone)
		}
	}
	for _, i := range f.Tolerable {
		roots, alone = w.reaches(i, roots, alone)
	}
	if len(roots)+len(alone) == 0 {
		return nil, nil
	}
	wants := map[string]v1.Want{}
	off := w.Dependants(roots, w.Broken(sp))
	for _, i := range alone {
		off[i] = true
	}
	for i := range w.Resources {
		if off[i] && !w.Resources[i].Persistent() {
			wants[w.Resources[i].Name] = WantOffline
		}
	}
	return wants, keep
}

// Missed are resources that somebody took offline there on purpose, and that were to be online.
func (w *Instance) Missed(sp *Spot) (at []int) {
	for _, i := range sp.absent {
		if sp.ResourceWants()[w.Resources[i].Name] != WantOffline {
			at = append(at, i)
		}
	}
	return at
}

// Lasting are the exceptions where the group is online already: what somebody
// took offline there on purpose is left as it is, too, until it is ordered online anew.
func (w *Instance) Lasting(sp *Spot, held []string) (map[string]v1.Want, []string) {
	wants, keep := w.Exceptions(sp, held)
	for _, i := range w.Missed(sp) {
		name := w.Resources[i].Name
		if !sp.Confirmed() && sp.ResourceWants()[name] != WantNothing || wants[name] == WantOffline {
			continue
		}
		if wants == nil {
			wants = map[string]v1.Want{}
		}
		wants[name] = WantNothing
	}
	return wants, keep
}

// reaches puts a resource that stays offline to those that take along what
// requires them, or to those that do not.
func (w *Instance) reaches(i int, roots, alone []int) ([]int, []int) {
	if w.Resources[i].propagates {
		return append(roots, i), alone
	}
	return roots, append(alone, i)
}

// NotStarted are the resources that do not come online with the group there:
// they wait for an administrator, or for somebody outside, and stay if they are online already.
func (w *Instance) NotStarted(sp *Spot) (held []string) {
	for i := range w.Resources {
		if r := &w.Resources[i]; !r.Starts && !r.Persistent() &&
			w.Status(sp, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
			held = append(held, r.Name)
		}
	}
	return held
}

// Unasked are the resources without autoStart that are offline there, and that the order does not name. They were
// added, or have lost their autoStart, since it was given.
func (w *Instance) Unasked(sp *Spot) (names []string) {
	for i := range w.Resources {
		r, st := &w.Resources[i], w.Status(sp, i)
		offline := st.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE && Idle(st)
		if !r.Starts && !r.Persistent() && !w.isAsked(sp, i) && offline {
			names = append(names, r.Name)
		}
	}
	return names
}

// Expected: the resource shall be online there when the group is.
func (w *Instance) Expected(sp *Spot, i int) bool {
	if w.Resources[i].Persistent() {
		return false
	}
	want, single := sp.ResourceWants()[w.Resources[i].Name]
	return !single || want == WantOnline
}

// Complete: all that shall be online of the group there is, by its newest order.
func (w *Instance) Complete(sp *Spot) bool {
	if !sp.Member || sp.On == nil || !sp.On.GetProbed() || !sp.Confirmed() {
		return false
	}
	for i := range w.Resources {
		if w.Expected(sp, i) && (w.Status(sp, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE ||
			!Idle(w.Status(sp, i))) {
			return false
		}
	}
	return true
}

// Stopped returns a resource that is wanted online but offline, and that
// nobody will start by the present order; -1: none.
func (w *Instance) Stopped(sp *Spot) int {
	if !sp.Confirmed() || !sp.On.GetProbed() || len(sp.Moving)+len(sp.Stuck) > 0 {
		return -1
	}
	at := -1
	for i := range w.Resources {
		if w.Resources[i].Persistent() {
			continue
		}
		if !Idle(w.Status(sp, i)) {
			return -1
		}
		if at < 0 && w.Expected(sp, i) && w.Status(sp, i).GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE {
			at = i
		}
	}
	return at
}
