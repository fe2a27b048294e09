package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// split is a request cut into parts that run at the same time. It is reused with
// its memory.
type split struct {
	core  *core
	whole *block.Request
	left  int
	err   error // the first
	parts []block.Request
	next  *split
}

func (c *core) split(r *block.Request, n int) *split {
	s := c.splits
	if s == nil {
		s = &split{core: c}
	} else {
		c.splits = s.next
	}
	if cap(s.parts) < n {
		s.parts = make([]block.Request, n)
	}
	s.parts = s.parts[:n]
	for i := range s.parts {
		p := &s.parts[i]
		p.Op = r.Op
		p.Flags = r.Flags
		p.Until = r.Until
		p.Owner = s
		p.Choice = r.Choice
	}
	s.whole = r
	s.left = n
	s.err = nil
	s.next = nil
	c.busy += n - 1
	return s
}

// cut gives part i its share of the whole: length bytes from from on.
func (s *split) cut(i int, from, length int64) {
	p := &s.parts[i]
	p.Length = length
	if s.whole.Data != nil {
		p.Data = s.whole.Data[from : from+length : from+length]
	}
}

// Completed implements [block.Owner].
func (s *split) Completed(r *block.Request) {
	if r.Err != nil && s.err == nil {
		s.err, s.whole.Disk = r.Err, r.Disk
	}
	r.Data = nil
	r.Err = nil
	r.Disk = nil
	s.left--
	if s.left > 0 {
		s.core.release()
		return
	}
	whole, err := s.whole, s.err
	s.whole, s.err = nil, nil
	s.next = s.core.splits
	s.core.splits = s
	s.core.Loop.Complete(whole, err)
}

// flush all of several devices.
func (c *core) flush(r *block.Request, devices []block.Device) {
	if len(devices) == 1 {
		devices[0].Submit(r)
		return
	}
	s := c.split(r, len(devices))
	for i, d := range devices {
		d.Submit(&s.parts[i])
	}
}
