package target

// postponed has checksums that their pages on the disks lack, without these pages.
//
// Random writes over a large mirror change one checksum in each of very many pages. Reading and writing a page for
// each would triple the work of the disks. But a write of whole blocks needs no old checksum. So it leaves a note of 12
// bytes, and the journal later brings all notes to their pages in one ordered pass.
//
// A page in memory shows its notes, and may still leave the cache. A page that becomes stale takes its notes over.
type postponed struct {
	store *noteStore
	// pages has a bit for each page of checksums that has notes.
	pages bitmap
	// chains has the notes of each group of pages, newest first.
	chains []noteChain
	// shift is the binary logarithm of the number of pages in a group.
	shift int
	count int
}

type noteChain struct{ first, length uint32 }

// A sumNote is the checksum of one block.
type sumNote struct {
	// next is the number of the next note in the chain, or 0.
	next uint32
	// block counts from the beginning of the chain's group.
	block uint32
	sum   uint32
}

const (
	sumNoteSize = 12
	// mostChains bounds the table of one mirror at 1 MiB.
	mostChains = 1 << 17
	// longestChain bounds the time to read a page. Pages with so many notes are worth their place in the cache.
	longestChain = 1024
	// longestPostponed is the longest write that leaves notes. A longer one is worth reading its page.
	longestPostponed = 32 * page
	notesPerChunk    = 4096
)

// A noteStore has the notes of all mirrors of a loop. It grows to its limit as they are needed.
type noteStore struct {
	limit, used int
	chunks      []*[notesPerChunk]sumNote
	// free is the first of the chain of unused notes, or 0.
	free uint32
}

// at returns a note by its number, which counts from 1.
func (s *noteStore) at(number uint32) *sumNote {
	return &s.chunks[(number-1)/notesPerChunk][(number-1)%notesPerChunk]
}

func (s *noteStore) add(note sumNote) (number uint32) {
	s.used++
	number = s.free
	if number != 0 {
		s.free = s.at(number).next
	} else {
		number = uint32(s.used)
		if s.used > len(s.chunks)*notesPerChunk {
			s.chunks = append(s.chunks, new([notesPerChunk]sumNote))
		}
	}
	*s.at(number) = note
	return number
}

func (s *noteStore) remove(number uint32) {
	s.at(number).next = s.free
	s.free = number
	s.used--
}

// nearlyFull reports whether the notes should go to the disks. The rest is for the writes meanwhile.
func (s *noteStore) nearlyFull() bool { return s.used >= s.limit/4*3 }

// fit the tables to a mirror of so many pages.
func (o *postponed) fit(pages int64) {
	if pages <= int64(len(o.chains))<<o.shift {
		return
	}
	if o.count == 0 {
		for (pages-1)>>o.shift >= mostChains {
			o.shift++
		}
		o.chains = nil
	}
	groups := (pages-1)>>o.shift + 1
	o.chains = append(o.chains, make([]noteChain, int(groups)-len(o.chains))...)
	o.pages = o.pages.resized(groups << o.shift)
}

// hasRoom reports whether a page may get more notes.
func (o *postponed) hasRoom(page int64) bool {
	return o.store.used < o.store.limit && o.chains[page>>o.shift].length < longestChain
}

func (o *postponed) has(page int64) bool {
	return o.count > 0 && page>>6 < int64(len(o.pages)) && o.pages.has(page)
}

// firstBlock is the first block of a page, counted from the beginning of its group.
func (o *postponed) firstBlock(page int64) uint32 { return uint32(page%(1<<o.shift)) * sumsPerPage }

func (o *postponed) add(block int64, sum uint32) {
	page := block / sumsPerPage
	chain := &o.chains[page>>o.shift]
	note := sumNote{next: chain.first, block: o.firstBlock(page) + uint32(block%sumsPerPage), sum: sum}
	chain.first = o.store.add(note)
	chain.length++
	o.pages.set(page)
	o.count++
}

// show the notes of a page in it.
func (o *postponed) show(p *sumPage) {
	if !o.has(p.number) {
		return
	}
	var newer [(sumsPerPage + 63) / 64]uint64
	first := o.firstBlock(p.number)
	for number := o.chains[p.number>>o.shift].first; number != 0; {
		note := o.store.at(number)
		if i := int64(note.block - first); i < sumsPerPage && !bitmap(newer[:]).has(i) {
			bitmap(newer[:]).set(i)
			p.sums[i] = note.sum
		}
		number = note.next
	}
}

// forget the notes of a page.
func (o *postponed) forget(page int64) {
	if !o.has(page) {
		return
	}
	chain := &o.chains[page>>o.shift]
	first := o.firstBlock(page)
	for link := &chain.first; *link != 0; {
		number := *link
		note := o.store.at(number)
		if note.block-first >= sumsPerPage {
			link = &note.next
			continue
		}
		*link = note.next
		o.store.remove(number)
		chain.length--
		o.count--
	}
	o.pages.clear(page)
}

func (o *postponed) forgetAll() {
	for page := o.pages.next(0); page >= 0; page = o.pages.next(page + 1) {
		o.forget(page)
	}
}

// mayPostpone reports whether a write may leave notes, and so needs no page in memory.
func (s *sums) mayPostpone(from, to int64) bool {
	if s.unsure || (from|to)%page != 0 || to-from > longestPostponed {
		return false
	}
	s.postponed.fit(s.pageCount())
	return s.postponed.hasRoom(from/page/sumsPerPage) && s.postponed.hasRoom((to-1)/page/sumsPerPage)
}

// postpone is write for those that mayPostpone has allowed.
func (s *sums) postpone(from, to int64, data []byte) {
	for at := from; at < to; at += page {
		b, sum := at/page, s.zero
		if data != nil {
			sum = sumOf(data[at-from : at-from+page])
		}
		p := s.pages[b/sumsPerPage]
		if p != nil && p.stale {
			s.set(b, sum)
			continue
		}
		if p != nil && p.load == nil {
			p.sums[b%sumsPerPage] = sum
		}
		s.m.clearDamage(at, at+1)
		s.postponed.add(b, sum)
		s.journalLater(b, sum)
	}
	if s.cache.notes.nearlyFull() {
		s.relieve()
	}
}
