package snapshot

import (
	"bytes"
	"encoding/binary"
	"maps"
	"sort"
)

// The index of a cache is a B+ tree whose nodes are never changed in place. A node is sorted entries, each a key and a
// ref: in a leaf that of a block, above that of the child whose last key it is.
const (
	keySize   = 20
	entrySize = keySize + 8
	nodeHead  = 8
	fanout    = (page - nodeHead) / entrySize
)

// key is (family, block, number of a moment), or (moment, block, 0) for what was written to a view. It is big-endian,
// so it sorts as bytes.
type key [keySize]byte

func keyOf(owner uint64, block int64, number uint32) (k key) {
	binary.BigEndian.PutUint64(k[:], owner)
	binary.BigEndian.PutUint64(k[8:], uint64(block))
	binary.BigEndian.PutUint32(k[16:], number)
	return k
}

func (k key) owner() uint64        { return binary.BigEndian.Uint64(k[:]) }
func (k key) block() int64         { return int64(binary.BigEndian.Uint64(k[8:])) }
func (k key) number() uint32       { return binary.BigEndian.Uint32(k[16:]) }
func (k key) sameBlock(o key) bool { return [16]byte(k[:]) == [16]byte(o[:]) }
func (k key) next() key            { return keyOf(k.owner(), k.block(), k.number()+1) }

type entry struct {
	key
	ref
	// present is set by a lookup that finds the entry. A change puts an entry that has it, and deletes one that does
	// not.
	present bool
}

// node is entries as they stand on disk. Nobody changes one.
type node []byte

func (n node) len() int      { return len(n) / entrySize }
func (n node) key(i int) key { return key(n[i*entrySize:]) }

func (n node) ref(i int) ref {
	return ref{order.Uint32(n[i*entrySize+keySize:]), order.Uint32(n[i*entrySize+keySize+4:])}
}

func (n node) slice(from, to int) node { return n[from*entrySize : to*entrySize] }

func (n node) with(k key, r ref) node {
	return order.AppendUint32(order.AppendUint32(append(n, k[:]...), r.Slot), r.Sum)
}

// seek the first entry that is not before k.
func (n node) seek(k key) int {
	return sort.Search(n.len(), func(i int) bool { return bytes.Compare(n[i*entrySize:][:keySize], k[:]) >= 0 })
}

func (n node) encode(p []byte) {
	order.PutUint64(p, uint64(n.len()))
	clear(p[nodeHead+copy(p[nodeHead:], n):])
}

// nodeCache keeps the nodes that were used last, of all caches.
type nodeCache struct {
	young, old map[nodeName]node
	most       int // of each
}

type nodeName struct {
	cache *cache
	ref
}

func (c *nodeCache) get(name nodeName) node {
	n := c.young[name]
	if n == nil {
		n = c.old[name]
		if n != nil {
			c.put(name, n)
		}
	}
	return n
}

func (c *nodeCache) put(name nodeName, n node) {
	if c.young == nil || len(c.young) >= c.most {
		c.young, c.old = map[nodeName]node{}, c.young
	}
	c.young[name] = n
}

func (c *nodeCache) drop(name nodeName) {
	delete(c.young, name)
	delete(c.old, name)
}

// dropAll nodes of a closed cache. Their names would keep its volume and all its disks in memory.
func (c *nodeCache) dropAll(closed *cache) {
	its := func(name nodeName, _ node) bool { return name.cache == closed }
	maps.DeleteFunc(c.young, its)
	maps.DeleteFunc(c.old, its)
}

// fetch nodes, all at once.
func (c *cache) fetch(refs ...ref) ([]node, error) {
	nodes := make([]node, len(refs))
	var missing []int
	for i, r := range refs {
		nodes[i] = c.nodes.get(nodeName{c, r})
		if nodes[i] == nil {
			missing = append(missing, i)
		}
	}
	if missing == nil {
		return nodes, nil
	}
	b := c.Loop.Alloc(len(missing) * page)
	defer c.Loop.Free(b)
	t := checkedTransfer()
	for j, i := range missing {
		t.read(pageOf(b, j), int64(refs[i].Slot)*page)
	}
	if err := c.run(c.volume.home, &t); err != nil {
		return nil, err
	}
	for j, i := range missing {
		p := pageOf(b, j)
		if err := c.verify(p, refs[i]); err != nil {
			return nil, err
		}
		n := order.Uint64(p)
		if n == 0 || n > fanout {
			return nil, errDamaged
		}
		nodes[i] = bytes.Clone(p[nodeHead:][:n*entrySize])
		c.nodes.put(nodeName{c, refs[i]}, nodes[i])
	}
	return nodes, nil
}

// top is a node above the root, so that the root is a child like any other. Leaves are at level 0, and it is at the
// level of the index's height.
func (h *cacheHeader) top() node {
	if h.Height == 0 {
		return nil
	}
	return node(nil).with(keyOf(1<<64-1, -1, 0), h.Root)
}

// descend deals sorted entries to the children of n, and calls f with each child that gets some.
func (c *cache) descend(n node, entries []entry, f func(i int, child node, its []entry) error) error {
	var places, ends []int
	var refs []ref
	for at := 0; at < len(entries); {
		i := min(n.seek(entries[at].key), n.len()-1)
		last := n.key(i)
		for at < len(entries) && (i == n.len()-1 || bytes.Compare(entries[at].key[:], last[:]) <= 0) {
			at++
		}
		places = append(places, i)
		ends = append(ends, at)
		refs = append(refs, n.ref(i))
	}
	children, err := c.fetch(refs...)
	for j, at := 0, 0; err == nil && j < len(children); j, at = j+1, ends[j] {
		err = f(places[j], children[j], entries[at:ends[j]])
	}
	return err
}

// lookup sorted keys. A saved block is found by the lowest number from the key's on, a written one by its very key.
func (c *cache) lookup(entries []entry) error {
	var below func(n node, level uint8, entries []entry) error
	below = func(n node, level uint8, entries []entry) error {
		if level > 0 {
			return c.descend(n, entries, func(_ int, child node, its []entry) error {
				return below(child, level-1, its)
			})
		}
		for j := range entries {
			e := &entries[j]
			if i := n.seek(e.key); i < n.len() && e.sameBlock(n.key(i)) && (e.number() > 0 || n.key(i) == e.key) {
				e.ref, e.present = n.ref(i), true
			}
		}
		return nil
	}
	return below(c.header.top(), c.header.Height, entries)
}

// scanLeaves is how many leaves one scan reads.
const scanLeaves = 32

// scan returns the entries from a key on, of some leaves with one parent; none: there are no more.
func (c *cache) scan(from key) (node, error) { return c.scanVisiting(from, func(ref) {}) }

// scanVisiting is scan, and calls visit with each node before it reads that.
func (c *cache) scanVisiting(from key, visit func(ref)) (node, error) {
	n := c.header.top()
	for level := c.header.Height; level > 0; level-- {
		var refs []ref
		for i := n.seek(from); i < n.len() && (refs == nil || level == 1 && len(refs) < scanLeaves); i++ {
			refs = append(refs, n.ref(i))
			visit(n.ref(i))
		}
		children, err := c.fetch(refs...)
		if err != nil {
			return nil, err
		}
		n = nil
		for _, child := range children {
			n = append(n, child...)
		}
	}
	return n.slice(n.seek(from), n.len()), nil
}

// walk calls f with every page that is used below n.
func (c *cache) walk(n node, level uint8, f func(ref)) error {
	var refs []ref
	for i := range n.len() {
		if r := n.ref(i); r.hasData() {
			f(r)
			refs = append(refs, r)
		}
	}
	if level == 0 {
		return nil
	}
	children, err := c.fetch(refs...)
	for i := 0; err == nil && i < len(children); i++ {
		err = c.walk(children[i], level-1, f)
	}
	return err
}

// change the index by sorted entries.
func (t *commit) change(entries []entry) error {
	h := &t.header
	top, err := t.merge(nil, h.top(), h.Height, entries)
	for err == nil && (top.len() > 1 || top.len() == 1 && h.Height == 0) {
		top, err = t.split(nil, top)
		h.Height++
	}
	if top.len() == 0 {
		h.Root, h.Height = ref{}, 0
	} else {
		h.Root = top.ref(0)
	}
	return err
}

// merge appends to out the entries that n has after the changes, however many they are.
func (t *commit) merge(out, n node, level uint8, entries []entry) (node, error) {
	done := 0 // entries of n
	if level == 0 {
		for _, e := range entries {
			i := n.seek(e.key)
			out, done = append(out, n.slice(done, i)...), i
			if i < n.len() && n.key(i) == e.key {
				t.account(e.key, n.ref(i), -1)
				if !e.present || e.ref != n.ref(i) {
					t.free(n.ref(i))
				}
				done++
			}
			if e.present {
				t.account(e.key, e.ref, 1)
				out = out.with(e.key, e.ref)
			}
		}
		return append(out, n.slice(done, n.len())...), nil
	}
	// Neighbours that change are packed together, so nodes are joined as they are split.
	run := t.scratch[level][:0]
	err := t.cache.descend(n, entries, func(i int, child node, its []entry) (err error) {
		if i > done || run.len() > 8*fanout {
			if out, err = t.split(out, run); err != nil {
				return err
			}
			out = append(out, n.slice(done, i)...)
			run = run[:0]
		}
		done = i + 1
		t.free(n.ref(i))
		t.cache.nodes.drop(nodeName{t.cache, n.ref(i)})
		run, err = t.merge(run, child, level-1, its)
		return err
	})
	t.scratch[level] = run
	if err == nil {
		out, err = t.split(out, run)
	}
	return append(out, n.slice(done, n.len())...), err
}

// split entries evenly into new nodes, and append those to their parent.
func (t *commit) split(parent, all node) (node, error) {
	count := (all.len() + fanout - 1) / fanout
	for i := range count {
		n := all.slice(i*all.len()/count, (i+1)*all.len()/count)
		p, err := t.page()
		if err != nil {
			return nil, err
		}
		n.check()
		n.encode(p)
		r, err := t.place(p)
		if err != nil {
			return nil, err
		}
		t.cache.nodes.put(nodeName{t.cache, r}, bytes.Clone(n))
		parent = parent.with(n.key(n.len()-1), r)
	}
	return parent, nil
}
