package fscompare

import (
	"slices"
	"strings"
)

// operation is a system call, or a few that programs make together.
type operation struct {
	name string
	// weight says how often it is drawn, beside the others of its topic.
	weight int
	// takes has the kind of each argument; see generator.argument.
	takes string
	// run returns what must be equal on both sides.
	run func(*program, args) (any, error)
}

func (o operation) kinds() []string { return strings.Fields(o.takes) }

// topics are what a sequence chooses a few of. Calls then meet each other more often than in an even mixture.
var topics = [][]operation{onData, onTransfers, onMappings, onLocks, onNames, onAttributes, onXattrs}

var operationsByName = func() map[string]operation {
	byName := map[string]operation{}
	for _, op := range slices.Concat(slices.Concat(topics...), onDescriptors, races, onFullDisks, chores) {
		byName[op.name] = op
	}
	return byName
}()
