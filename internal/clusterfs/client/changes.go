package client

import (
	"cmp"
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

const (
	// flushAfter bounds what a new server has to be told again.
	flushAfter = 500 * time.Millisecond
	// changeSize is what a change counts beside its data.
	changeSize = 1024
	// manyFiles are flushed faster with their whole file system.
	manyFiles = 16
)

// change is one that is stored, or whose request is not finished.
type change struct {
	Stored
	request uint64
	files   []*file
	// sent: some connection has carried it.
	sent bool
	// owed is its cost while its program has the answer, and the client has no reply.
	owed    int64
	outcome *fspb.Outcome
	// outcomeRecord is the number of the stored outcome; 0: there is none.
	outcomeRecord uint64
}

func (ch *change) change() *fspb.Change { return ch.Record.GetChange().GetChange() }

// change stores and sends a change, and waits for its outcome. The caller has pinned the write tokens. request is the
// kernel's; 0 for a step that may be taken twice.
func (c *Client) change(request uint64, what *fspb.Change, data []byte) *fspb.Outcome {
	if fs.ChangesNames(what) {
		c.flushChosenTimes(what)
	}
	c.Until(func() bool { return c.ready() && c.unflushed < c.Limits.Unflushed })
	if c.abandoned[request] {
		return &fspb.Outcome{Errno: fs.EINTR}
	}
	what.Flush = what.Flush || c.undoesMuch(what)
	what.Behind = c.mayWriteBehind(what, data)
	record := &fspb.Record{Kind: &fspb.Record_Change{Change: &fspb.Pending{Request: request, Change: what}}}
	ch := c.keep(c.Store.Put(record, data), request)
	if what.Behind {
		c.answerEarly(ch)
		return ch.outcome
	}
	c.start(c.callOf(ch))
	c.Until(func() bool { return ch.outcome != nil })
	return ch.outcome
}

func (c *Client) keep(s Stored, request uint64) *change {
	ch := &change{Stored: s, request: request}
	for _, h := range fs.FilesOf(ch.change()) {
		f := c.use(h)
		f.kept, f.early = append(f.kept, ch), nil
		c.forgetListing(f)
		ch.files = append(ch.files, f)
	}
	if fs.ChangesNames(ch.change()) {
		c.changedDirs[ch.files[0]]++
	}
	c.kept[s.Number] = ch
	c.unflushed += len(s.Data) + changeSize
	if request != 0 {
		c.unfinished[request] = ch
	}
	return ch
}

func (c *Client) callOf(ch *change) *call {
	what := ch.change()
	what.Repeated, ch.sent = ch.sent, true
	return &call{
		request: &fspb.Request{Data: ch.Data, Op: &fspb.Request_Change{Change: what}},
		file:    ch.files[0],
		once:    true, // the recovery repeats it, in its order
		then:    func(r *fspb.Reply) { c.changed(ch, r) },
	}
}

// changed takes in the reply to a change or to its repetition.
func (c *Client) changed(ch *change, r *fspb.Reply) {
	failed := r.GetErrno() != fs.OK
	short := r.GetCount() < uint64(len(ch.Data)) && ch.change().GetSetXattr() == nil
	if ch.outcome == nil {
		c.setOutcome(ch, &fspb.Outcome{Errno: r.GetErrno(), File: r.GetFile(), Count: r.GetCount()})
	} else if (failed || short) && r.GetErrno() != fs.ESTALE { // the client itself has deleted a stale file
		c.breakFiles(ch, r.GetErrno())
	}
	for _, f := range ch.files {
		// In the middle of a repetition the server's file is older than what programs have seen.
		if f.attr != nil && len(f.kept) > 0 && f.kept[len(f.kept)-1] == ch {
			f.setAttr(fs.AttrOf(r, f.handle))
		}
		if failed {
			c.forgetNames(f)
		}
	}
	c.repay(ch)
	if r.GetFlushed() {
		c.forgetAll(changesOf(ch.files, func(earlier *change) bool { return earlier.Number <= ch.Number }))
	} else if failed {
		c.forget(ch)
	}
}

// setOutcome decides what a change's program is told.
func (c *Client) setOutcome(ch *change, o *fspb.Outcome) {
	o.Request, ch.outcome = ch.request, o
	what := ch.change()
	if what.GetSetAttr() != nil || what.GetLink() != nil || what.GetCreate().GetSpare() != 0 {
		described := ch.files[len(ch.files)-1] // the answer has its attributes, so it must not go before that
		o.File, described.lingerUntil = described.handle, c.Now()+linger
	}
}

// changesOf returns some of the kept changes of files.
func changesOf(files []*file, wanted func(*change) bool) (changes []*change) {
	for _, f := range files {
		for _, ch := range f.kept {
			if wanted(ch) {
				changes = append(changes, ch)
			}
		}
	}
	return changes
}

// forgetAll goes from the oldest on. A successor must never repeat a change without those after it.
func (c *Client) forgetAll(changes []*change) {
	slices.SortFunc(changes, func(a, b *change) int { return cmp.Compare(a.Number, b.Number) })
	for _, ch := range changes {
		c.forget(ch)
	}
}

func (c *Client) forget(ch *change) {
	if c.kept[ch.Number] == nil {
		return
	}
	if c.unfinished[ch.request] == ch {
		ch.outcomeRecord = c.Store.Put(&fspb.Record{Kind: &fspb.Record_Outcome{Outcome: ch.outcome}}, nil).Number
	}
	c.Store.Delete(ch.Number)
	delete(c.kept, ch.Number)
	if dir := ch.files[0]; fs.ChangesNames(ch.change()) {
		if c.changedDirs[dir]--; c.changedDirs[dir] == 0 {
			delete(c.changedDirs, dir)
		}
	}
	c.unflushed -= len(ch.Data) + changeSize
	for _, f := range ch.files {
		if f.kept[0] == ch {
			f.kept[0], f.kept = nil, f.kept[1:]
		} else {
			f.kept = slices.DeleteFunc(f.kept, func(other *change) bool { return other == ch })
		}
		c.done(f)
	}
}

// breakFiles makes the descriptors of a lost change's files fail.
func (c *Client) breakFiles(ch *change, errno fs.Errno) {
	c.noteLoss(fs.EIO)
	for _, f := range ch.files {
		if f.broken == 0 {
			f.broken = c.Store.Put(&fspb.Record{Kind: &fspb.Record_Broken{Broken: f.handle}}, nil).Number
			c.Broken(f.handle, errno)
		}
	}
}

// Finish tells that the kernel has the answer to a request.
func (c *Client) Finish(request uint64) {
	if ch := c.unfinished[request]; ch != nil && ch.outcomeRecord != 0 {
		c.Store.Delete(ch.outcomeRecord)
	}
	delete(c.unfinished, request)
	delete(c.abandoned, request)
}

// Abandon tells that the kernel gets an error for a request that still runs, because its program was killed. If its
// change has not begun, it never will: it could overwrite a later one.
func (c *Client) Abandon(request uint64) {
	c.abandoned[request] = true
	if ch := c.unfinished[request]; ch != nil {
		for _, f := range ch.files {
			c.distrustKernel(f)
		}
	}
}

// repeated returns the outcome of a request that a predecessor has begun; nil if none has.
func (c *Client) repeated(request uint64) *fspb.Outcome {
	ch := c.unfinished[request]
	if ch == nil {
		return nil
	}
	c.Until(func() bool { return ch.outcome != nil })
	return ch.outcome
}

func (c *Client) resumeChange(s Stored, awaited bool) {
	request := s.Record.GetChange().GetRequest()
	if !awaited {
		request = 0
	}
	ch := c.keep(s, request)
	ch.sent = true
	if !awaited {
		ch.outcome = &fspb.Outcome{}
	}
	for _, f := range ch.files {
		f.token, f.appending = fs.Write, true
	}
}

func (c *Client) resumeOutcome(s Stored, awaited bool) {
	o := s.Record.GetOutcome()
	if !awaited {
		c.Store.Delete(s.Number)
		return
	}
	c.unfinished[o.GetRequest()] = &change{request: o.GetRequest(), outcome: o, outcomeRecord: s.Number}
	if o.GetFile() != 0 {
		f := c.file(o.GetFile())
		f.token = max(f.token, fs.Open)
	}
}

func (c *Client) dirtyFiles() []*file {
	dirty := map[fs.Handle]*file{}
	for _, ch := range c.kept {
		dirty[ch.files[0].handle] = ch.files[0]
	}
	var files []*file
	for _, h := range slices.Sorted(maps.Keys(dirty)) {
		files = append(files, dirty[h])
	}
	return files
}

// flushOld flushes changes after a while, and sooner when they fill half of their room.
func (c *Client) flushOld() {
	for {
		c.Until(func() bool { return len(c.kept) > 0 })
		due := false
		c.After(flushAfter, func() { due = true })
		c.Until(func() bool { return c.ready() && (due || c.unflushed >= c.Limits.Unflushed/2) })
		c.Until(func() bool { return len(c.kept) == 0 || c.hasAnswered() })
		c.flushFiles(c.dirtyFiles())
		if len(c.kept) == 0 {
			c.returnCredit() // so nobody waits for it, should this node die
		}
	}
}

func (c *Client) flushFiles(files []*file) {
	flush := &fspb.Flush{}
	if len(files) <= manyFiles {
		for _, f := range files {
			flush.Files = append(flush.Files, f.handle)
		}
	}
	if len(files) > 0 {
		c.flush(files, flush)
	}
}

// flushNames makes this node's creates and unlinks durable.
func (c *Client) flushNames() {
	byHandle := func(a, b *file) int { return cmp.Compare(a.handle, b.handle) }
	c.flushFiles(slices.SortedFunc(maps.Keys(c.changedDirs), byHandle))
}

// hasAnswered says whether a flush would let the client forget anything.
func (c *Client) hasAnswered() bool {
	for _, ch := range c.kept {
		if ch.outcome != nil {
			return true
		}
	}
	return false
}

func (c *Client) flushFile(f *file, dataOnly bool) fs.Errno {
	return c.flush([]*file{f}, &fspb.Flush{Files: []fs.Handle{f.handle}, DataOnly: dataOnly && f.keepsOnlyWrites()})
}

func (c *Client) flushIfKept(f *file) fs.Errno {
	if len(f.kept) == 0 {
		return fs.OK
	}
	return c.flushFile(f, false)
}

// keepsOnlyWrites says whether a flush of a file's data covers all its kept changes.
func (f *file) keepsOnlyWrites() bool {
	for _, ch := range f.kept {
		if _, writes := ch.change().GetKind().(*fspb.Change_Write); !writes {
			return false
		}
	}
	return true
}

// flush has the server make files durable, and forgets the changes that it had answered before.
func (c *Client) flush(files []*file, flush *fspb.Flush) fs.Errno {
	k := c.beginFlush(files, flush)
	c.Until(func() bool { return k.reply != nil })
	return k.reply.GetErrno()
}

func (c *Client) beginFlush(files []*file, flush *fspb.Flush) *call {
	covered := changesOf(files, func(ch *change) bool { return ch.outcome != nil })
	k := &call{request: &fspb.Request{Op: &fspb.Request_Flush{Flush: flush}}}
	k.then = func(r *fspb.Reply) {
		for _, ch := range covered {
			if r.GetErrno() != fs.OK && c.kept[ch.Number] != nil {
				c.breakFiles(ch, r.GetErrno())
			}
		}
		c.forgetAll(covered)
	}
	c.start(k)
	return k
}
