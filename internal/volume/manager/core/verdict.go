package core

import "fmt"

// A Verdict collects what is wrong with a volume.
type Verdict struct {
	Syncing, Degraded bool
	Conditions        []string
}

// Say one more sentence to people.
func (j *Verdict) Say(format string, args ...any) {
	j.Conditions = append(j.Conditions, fmt.Sprintf(format, args...))
}
