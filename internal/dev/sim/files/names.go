package files

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// slots is the number of names that the programs fight over.
const slots = 4

type verb int

// Programs choose freely among the verbs before find.
const (
	create verb = iota
	createToo
	remove
	removeToo
	rename
	exchange
	syncDirectory
	find
	syncFile
	unlock
	// lose is the end of a session, which may take its last creates and unlinks with it.
	lose
)

// A file is known by a tag, which lies above the bits of its mode.
const tagShift = 16

func tagOf(a *fspb.Attr) uint32 { return a.GetMode() >> tagShift }

// nameOp is an operation on names.
type nameOp struct {
	verb         verb
	session      uint64
	from, to     int
	tag, result  uint32
	errno        fs.Errno
	began, ended int64
}

func (op *nameOp) String() string {
	verbs := []string{
		"create", "create", "remove", "remove", "rename", "exchange", "sync directory", "find", "sync file", "unlock",
		"lose",
	}
	return fmt.Sprintf("session %d: %s %d %d tag %d (%d..%d): error %d, tag %d",
		op.session, verbs[op.verb], op.from, op.to, op.tag, op.began, op.ended, op.errno, op.result)
}

func (p *program) beginNames(op nameOp) *nameOp {
	op.session, op.began, op.ended = p.boot.session, p.w.step(), Unended
	op.tag = uint32(1 + len(p.w.nameOps))
	p.w.nameOps = append(p.w.nameOps, &op)
	return &op
}

func (p *program) endNames(op *nameOp, errno fs.Errno, result uint32) {
	op.errno, op.result, op.ended = errno, result, p.w.step()
}

// nameModel is what the names point to, and which of their changes have no promise yet.
type nameModel struct {
	tags [slots]uint32
	// unsynced are in their order. Only those of sessions that end are noted.
	unsynced []nameChange
}

type nameChange struct {
	session       uint64
	slot          int
	before, after uint32
}

func sameDirectory(a, b int) bool { return a%len(directories) == b%len(directories) }

// promise that a change stays, with all before it in its directory.
func (m *nameModel) promise(is func(nameChange) bool) {
	var rest []nameChange
	for i, c := range m.unsynced {
		covers := func(later nameChange) bool { return is(later) && sameDirectory(later.slot, c.slot) }
		if !slices.ContainsFunc(m.unsynced[i:], covers) {
			rest = append(rest, c)
		}
	}
	m.unsynced = rest
}

// apply an operation. mortal says whether its session ever ends.
func (m *nameModel) apply(op *nameOp, mortal bool) (_ fs.Errno, result uint32) {
	own := func(c nameChange) bool { return c.session == op.session }
	moves := op.verb == rename || op.verb == exchange
	touched := func(c nameChange) bool {
		return sameDirectory(c.slot, op.from) || moves && sameDirectory(c.slot, op.to)
	}
	switch op.verb {
	case unlock:
		m.promise(own)
		return fs.OK, 0
	case syncFile:
		m.promise(func(c nameChange) bool { return own(c) && c.after == op.tag })
		return fs.OK, 0
	case syncDirectory:
		m.promise(func(c nameChange) bool { return own(c) && touched(c) })
		return fs.OK, 0
	}
	m.promise(func(c nameChange) bool { return !own(c) && touched(c) }) // what another node has seen stays
	creates, before := op.verb == create || op.verb == createToo, m.tags[op.from]
	switch {
	case creates && before != 0:
		return fs.EEXIST, 0
	case creates:
		m.tags[op.from] = op.tag
	case before == 0, op.verb == exchange && m.tags[op.to] == 0:
		return fs.ENOENT, 0
	case op.verb == find:
		return fs.OK, before
	case !moves:
		m.tags[op.from] = 0
	case op.from == op.to:
		return fs.OK, 0
	case op.verb == exchange:
		m.tags[op.from], m.tags[op.to] = m.tags[op.to], before
	default:
		m.tags[op.from], m.tags[op.to] = 0, before
	}
	if moves {
		m.promise(touched)
	} else if mortal {
		m.unsynced = append(slices.Clone(m.unsynced), nameChange{op.session, op.from, before, m.tags[op.from]})
	}
	return fs.OK, 0
}

// afterLoss returns the models in which each directory has lost some of a session's last changes.
func (m nameModel) afterLoss(session uint64) []any {
	models := []nameModel{m}
	for dir := range directories {
		for _, next := range slices.Clone(models) {
			for _, c := range slices.Backward(m.unsynced) {
				if c.session == session && sameDirectory(c.slot, dir) {
					next.tags[c.slot] = c.before
					models = append(models, next)
				}
			}
		}
	}
	var states []any
	for _, next := range models {
		next.promise(func(c nameChange) bool { return c.session == session })
		states = append(states, next)
	}
	return states
}

// judgeNames checks that all changes of names and lookups fit one order (FS-A to FS-C).
func (w *world) judgeNames() {
	mortal := map[uint64]bool{}
	var ops []porcupine.Operation
	for _, op := range w.nameOps {
		mortal[op.session] = mortal[op.session] || op.verb == lose
		if op.ended != Unended || op.verb != find {
			ops = append(ops, porcupine.Operation{Input: op, Call: op.began, Return: op.ended})
		}
	}
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{nameModel{}} },
		Step: func(state, input, _ any) []any {
			m, op := state.(nameModel), input.(*nameOp)
			if op.verb == lose {
				return m.afterLoss(op.session)
			}
			errno, result := m.apply(op, mortal[op.session])
			if op.ended != Unended && (errno != op.errno || result != op.result) {
				return nil
			}
			return []any{m}
		},
		Equal: func(a, b any) bool {
			x, y := a.(nameModel), b.(nameModel)
			return x.tags == y.tags && slices.Equal(x.unsynced, y.unsynced)
		},
	}
	if !porcupine.CheckOperations(model.ToModel(), ops) {
		w.found("the names are not linearizable")
		for _, op := range w.nameOps {
			w.note("names", "%v", op)
		}
	}
}
