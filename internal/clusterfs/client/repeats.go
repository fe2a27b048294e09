package client

import (
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Some sequences of changes must not be repeated. A flush lets the client forget them.

// undoesMuch says whether a change frees more of its file's new blocks than a repetition is sure to find again.
func (c *Client) undoesMuch(what *fspb.Change) bool {
	if !fs.FreesBlocks(what) {
		return false
	}
	var taken int64
	for _, ch := range c.files[what.GetFile()].kept {
		taken += fs.Cost(ch.change(), ch.Data)
	}
	return taken > fs.Credit
}

// flushTruncated comes before space gets short, or a quota gets a limit. A repetition would free blocks, and then
// need them again.
func (c *Client) flushTruncated() {
	frees := func(ch *change) bool { return fs.FreesBlocks(ch.change()) }
	c.flushFiles(slices.DeleteFunc(c.dirtyFiles(), func(f *file) bool { return !slices.ContainsFunc(f.kept, frees) }))
}

// flushChosenTimes comes before a change of names. That happens only once, so a repetition would leave its directory
// with the time that a program has set before.
func (c *Client) flushChosenTimes(what *fspb.Change) {
	for _, h := range [...]fs.Handle{what.GetFile(), what.GetRename().GetNewDirectory()} {
		if dir := c.files[h]; dir != nil && dir.keepsChosenTime() {
			c.flushFile(dir, false) // it reports a loss itself
		}
	}
}

func (f *file) keepsChosenTime() bool {
	for _, ch := range slices.Backward(f.kept) {
		if fs.ChangesNames(ch.change()) { // that has flushed any before it
			return false
		}
		if ch.change().GetSetAttr().GetMtime() != nil {
			return true
		}
	}
	return false
}
