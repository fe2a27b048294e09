package nbd

import "slices"

// share is the memory that a client can have whatever the others have.
const share = 1 << 20

// A Budget bounds the memory that the clients of one loop have for data beyond their shares. An export gets at most half
// of what the others leave. One request of any size is always allowed, so no export waits for another: N7.
// The zero value with a limit is ready.
type Budget struct {
	Limit int64
	used  int64
}

// An account has what the clients of one export have taken from the budget.
type account struct {
	used int64
	// waiting clients go on in this order, when requests of this export end.
	waiting []*Session
}

// beyondShare is the part of a client's bytes that comes from the budget.
func beyondShare(bytes int64) int64 { return max(bytes-share, 0) }

// allows says whether an export can have n more bytes.
func (b *Budget) allows(a *account, n int64) bool {
	leftByOthers := b.Limit - (b.used - a.used)
	return a.used == 0 || a.used+n <= leftByOthers/2
}

// affords says whether the client can have n more bytes now. If not, it waits for its turn.
func (s *Session) affords(n int64) bool {
	if s.Budget == nil || n == 0 {
		return true
	}
	a := &s.export.account
	more := beyondShare(s.bytes+n) - beyondShare(s.bytes)
	hasTurn := len(a.waiting) == 0 || s.isNext()
	if more == 0 || hasTurn && s.Budget.allows(a, more) {
		s.leave()
		return true
	}
	if !slices.Contains(a.waiting, s) {
		a.waiting = append(a.waiting, s)
	}
	return false
}

// isNext says whether the client is the first of those that wait.
func (s *Session) isNext() bool {
	return s.export != nil && len(s.export.account.waiting) > 0 && s.export.account.waiting[0] == s
}

// leave the queue of those that wait.
func (s *Session) leave() {
	if s.export == nil {
		return
	}
	a := &s.export.account
	if i := slices.Index(a.waiting, s); i >= 0 {
		a.waiting = slices.Delete(a.waiting, i, i+1)
		a.wakeNext()
	}
}

func (a *account) wakeNext() {
	if len(a.waiting) > 0 {
		a.waiting[0].ready()
	}
}

// charge a request for its data.
func (s *Session) charge(r *request, n int64) {
	r.charge = n
	s.book(n)
}

// refund what requests were charged.
func (s *Session) refund(n int64) {
	if n == 0 {
		return
	}
	s.book(-n)
	s.export.account.wakeNext()
}

// book a change of the bytes that the client has.
func (s *Session) book(change int64) {
	fromBudget := beyondShare(s.bytes+change) - beyondShare(s.bytes)
	s.bytes += change
	if s.Budget != nil {
		s.Budget.used += fromBudget
		s.export.account.used += fromBudget
	}
}

// Continue with what waited for memory. It is called after Ready.
func (s *Session) Continue() {
	if s.starved || s.isNext() {
		s.starved = false
		s.understand()
	}
}
