package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// DiskOptions say where a disk is.
type DiskOptions struct {
	// Addresses of its node, host:port; the first that answers is used, until its link falls silent.
	Addresses []string
	// Locate, if set, returns the addresses that the node has now; none: Addresses still hold. Any goroutine calls it.
	Locate func() []string
	// Name as [Name] or [Look] makes it.
	Name string
	// TLS proves this node to the other, and the other to this one. It is asked for at each connection.
	TLS func() *tls.Config
	// Patience with a node that does not answer: then all requests fail with [block.ErrGone]. 0: 5 s.
	Patience time.Duration
	Log      *slog.Logger
	// MayGrow: the server may come back with a larger disk. Its name must prove that it is the same.
	MayGrow bool
	// Notes of the connections to a server that is no node: F10.
	Notes *Notes
	// network and uri of a server that is no node of the cluster: it has no TLS.
	network, uri string
}

// lookEvery is how often requests are looked for whose time has come, at most.
const lookEvery = time.Second

// A Disk is one of another node. It connects again by itself; only what lasts longer than its patience is an error.
type Disk struct {
	client nbd.Client
	loop   *ring.Loop
	o      DiskOptions
	ctx    context.Context
	cancel context.CancelFunc
	// link is the address that has answered last.
	link atomic.Pointer[string]
	// outwaiting: a server that is no node is there, and can't be used yet. obstacle is why the last try has failed.
	outwaiting atomic.Bool
	obstacle   atomic.Pointer[error]

	// Of the loop.
	stream             serve.Stream
	receiving, sending bool
	ending             bool   // the stream: what is on its way is still answered, and nothing else begins
	noted              *noted // the stream's connection, if its server is no node
	flush, patience    block.Timer
	silence            block.Timer   // fires testLink
	testing            bool          // the link
	heard              time.Duration // when the server was last known to do something
	begun, pause       time.Duration // of the connection; before the next one
	over               error         // the server will never answer again
	opened             func(error)
	closed             func()
	measured           []func(error) // wait for the next connection
}

// Open a disk, and wait until its server has let us in or ctx ends. It is called by any goroutine, not within the loop.
func Open(ctx context.Context, loop *ring.Loop, o DiskOptions) (*Disk, error) {
	if o.Patience == 0 {
		o.Patience = 5 * time.Second
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	d := &Disk{loop: loop, o: o}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.client = nbd.Client{Loop: loop, Name: o.Name, Ready: d.soon, Opened: d.negotiated, MayGrow: o.MayGrow}
	d.flush.Fire, d.patience.Fire = d.move, d.look
	d.silence.Fire = d.testLink
	opened := make(chan error, 1)
	if err := loop.Call(func() { d.heard, d.opened = loop.Now(), func(err error) { opened <- err } }); err != nil {
		return nil, err
	}
	go d.connect(0)
	var err error
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = fmt.Errorf("%v: %w", o.Addresses, context.Cause(ctx))
		if obstacle := d.obstacle.Load(); obstacle != nil && *obstacle != nil {
			err = *obstacle
		}
	}
	if err != nil {
		d.Shut()
		return nil, err
	}
	return d, nil
}

// Gone: the server will never answer again, as it is another one or lets another host use the disk. It can be opened anew.
func (d *Disk) Gone() bool { return d.ctx.Err() != nil }

// Submit implements [block.Device].
func (d *Disk) Submit(r *block.Request) {
	if !d.awaited() {
		d.heard = d.loop.Now()
	}
	d.watch()
	d.client.Submit(r)
}

// awaited: requests wait for the server, or it has left with writes in its cache. A node says whether it was restarted
// meanwhile (F4); of another server only the length of its absence tells.
func (d *Disk) awaited() bool {
	return d.client.Busy() || d.o.network != "" && d.stream == nil && d.client.Unflushed()
}

func (d *Disk) watch() {
	if d.patience.Index == 0 {
		d.loop.Set(&d.patience, min(d.heard+d.o.Patience, d.loop.Now()+lookEvery))
	}
	d.watchLink()
}

// Info implements [block.Device].
func (d *Disk) Info() block.Info {
	info := d.client.Info()
	info.Remote = d.o.network == ""
	return info
}

// look whether the server still does something.
func (d *Disk) look() {
	if !d.awaited() {
		return
	}
	if d.o.network != "" && (d.stream != nil || d.outwaiting.Load()) {
		d.heard = d.loop.Now() // it is slow, as disks may be: of a dead one the socket tells
	}
	if d.client.Overdue() {
		d.giveBack()
	}
	if end := d.heard + d.o.Patience; end > d.loop.Now() {
		d.loop.Set(&d.patience, min(end, d.loop.Now()+lookEvery))
		return
	}
	if d.o.network != "" {
		d.cancel()
	}
	why := fmt.Sprintf("no answer from %v for %v", d.addresses(), d.o.Patience)
	if obstacle := d.obstacle.Load(); obstacle != nil && errors.As(*obstacle, new(*NoteError)) {
		why = (*obstacle).Error() // the server is not to blame
	}
	d.fail(fmt.Errorf("%w: %s", block.ErrGone, why))
}

// giveBack what somebody has waited for long enough: its memory is free when the connection has ended. What has no
// other copy is asked again on the next one.
func (d *Disk) giveBack() {
	if d.stream == nil {
		d.client.GiveBack(fmt.Errorf("%w: %v does not answer", block.ErrGone, d.addresses()))
		return
	}
	d.hangUp()
}

// AskSize of the server again, and call done when Info has it. NBD states a size only when a connection begins, so
// requests wait for the next one.
func (d *Disk) AskSize(done func(error)) {
	if d.Gone() {
		done(block.ErrGone)
		return
	}
	d.measured = append(d.measured, done)
	d.client.MayGrow = true
	switch {
	case d.stream == nil || d.ending:
	case d.noted != nil && d.client.Writing(): // they would become strays: Received hangs up after their answers
		d.client.Paused = true
	default:
		d.hangUp()
	}
}

// answerMeasured tells those who wait for the size.
func (d *Disk) answerMeasured(err error) {
	waiting := d.measured
	d.measured, d.client.MayGrow = nil, d.o.MayGrow
	for _, done := range waiting {
		done(err)
	}
}

// fail what is asked, until the server is there again.
func (d *Disk) fail(err error) {
	if d.stream != nil {
		d.over = err
		d.hangUp()
		return
	}
	d.over = nil
	d.client.Fail(err)
}

// Abandon the server: its node is known to be gone, or another host has the disk.
func (d *Disk) Abandon(why error) {
	if d.o.network != "" {
		d.cancel() // nobody there would refuse us later
	}
	d.fail(fmt.Errorf("%w: %w", block.ErrGone, why))
}

// Revoke the disk: another host has it, and nothing more reaches it from here, also when its server would let us in
// again.
func (d *Disk) Revoke() {
	d.cancel()
	d.Abandon(block.ErrFenced)
}

// Close the disk once nothing is on its way any more, and then call done.
func (d *Disk) Close(done func()) {
	d.closed = done
	d.cancel()
	d.loop.Stop(&d.patience)
	d.loop.Stop(&d.silence)
	if d.stream != nil {
		d.hangUp()
		return
	}
	d.end()
}

func (d *Disk) end() {
	d.loop.Stop(&d.flush)
	d.client.Fail(block.ErrGone)
	d.answerMeasured(block.ErrGone)
	if done := d.closed; done != nil {
		d.closed = nil
		done()
	}
}

const (
	pauseFirst = 5 * time.Millisecond
	pauseMost  = 500 * time.Millisecond
)

// connect after a pause, until a server answers.
func (d *Disk) connect(pause time.Duration) {
	for ; ; pause = backoff.Longer(pause, pauseFirst, pauseMost) {
		select {
		case <-d.ctx.Done():
			return
		case <-time.After(pause):
		}
		err := d.dial()
		if err == nil || d.ctx.Err() != nil {
			return
		}
		d.o.Log.Debug("a disk's node can't be reached", "disk", d.o.Name, "addresses", d.addresses(), "error", err)
	}
}

func (d *Disk) dial() error {
	ctx, cancel := context.WithTimeout(d.ctx, d.o.Patience)
	defer cancel()
	if d.o.network != "" {
		return d.dialNoted(ctx)
	}
	addresses := d.addresses()
	t, link, err := dialNode(ctx, addresses, d.linkIn(addresses), d.o.TLS())
	if err != nil {
		return err
	}
	d.link.Store(&addresses[link])
	socket, err := serve.Detach(t)
	if err == nil && d.loop.Do(func() { d.attach(serve.Secure(d.loop, socket, t, d)) }) != nil {
		_ = unix.Close(socket) // everything has ended
	}
	return err
}

func (d *Disk) attach(stream serve.Stream) {
	d.stream, d.begun = stream, d.loop.Now()
	d.client.Begin(d.o.network == "")
	if d.closed != nil || d.o.network != "" && d.Gone() {
		d.hangUp()
		return
	}
	d.move()
}

// negotiated implements Opened of [nbd.Client].
func (d *Disk) negotiated(err error) {
	switch {
	case errors.Is(err, nbd.ErrUnknown) && d.opened == nil:
		return // it has just started, and has the disk soon
	case errors.Is(err, nbd.ErrRefused) && d.o.network != "": // only nodes fence: a mirror goes on without this disk
		err = fmt.Errorf("%w: %w", block.ErrGone, err)
	case errors.Is(err, nbd.ErrRefused):
		err = fmt.Errorf("%w: %w", block.ErrFenced, err)
	}
	if err != nil {
		d.over = err
		d.cancel() // asking again can't help
	}
	if d.opened != nil {
		d.opened(err)
		d.opened = nil
	}
	if !d.ending { // else it may have begun before they asked
		d.answerMeasured(err)
	}
}

// hangUp the connection; Closed goes on.
func (d *Disk) hangUp() {
	d.ending = true
	if d.o.network == "" {
		d.stream.Close()
		return
	}
	d.hangUpNoted()
}

func (d *Disk) soon() { d.loop.Set(&d.flush, d.loop.Now()) }

// move what can be moved now.
func (d *Disk) move() {
	if d.stream == nil || d.ending {
		return
	}
	for !d.sending {
		out := d.client.Output()
		if len(out) == 0 {
			break
		}
		if d.sending = !d.stream.Send(out); !d.sending {
			d.client.Sent()
		}
	}
	if !d.receiving {
		if space := d.client.Space(); len(space) > 0 {
			d.receiving = true
			d.stream.Receive(space)
		}
	}
}

// Received implements [ring.StreamOwner].
func (d *Disk) Received(n int, err error) {
	d.receiving = false
	d.heard = d.loop.Now()
	d.broke(err)
	if broken := d.client.Received(n); broken != nil {
		err = broken
	}
	if d.client.Fenced() && d.ctx.Err() == nil { // the next import opens the disk anew
		d.over, err = block.ErrFenced, block.ErrFenced
		d.cancel()
	}
	if err != nil || len(d.measured) > 0 && d.client.Paused && !d.client.Writing() {
		d.hangUp()
		return
	}
	d.move()
}

// Sent implements [ring.StreamOwner].
func (d *Disk) Sent(err error) {
	d.sending = false
	d.client.Sent()
	if err != nil {
		d.broke(err)
		d.hangUp()
		return
	}
	d.move()
}

// Closed implements [ring.StreamOwner].
func (d *Disk) Closed() {
	if d.noted != nil {
		d.endNoted()
	}
	d.stream, d.receiving, d.sending, d.ending = nil, false, false, false
	d.client.Lost()
	d.giveBack()
	if d.o.network != "" {
		d.heard = d.loop.Now()
	}
	switch {
	case d.closed != nil:
		d.end()
		return
	case d.over != nil:
		d.fail(d.over)
	}
	d.watch()
	if d.pause = min(max(2*d.pause, pauseFirst), pauseMost); d.loop.Now()-d.begun > pauseMost {
		d.pause = 0 // it was of use
	}
	if d.ctx.Err() == nil {
		go d.connect(d.pause)
	}
}

// ReadAt implements [io.ReaderAt] for whoever is not in the loop.
func (d *Disk) ReadAt(b []byte, offset int64) (int, error) { return d.wait(block.Read, b, offset) }

// WriteAt returns when b is durable. It is called by any goroutine, not within the loop.
func (d *Disk) WriteAt(b []byte, offset int64) (int, error) { return d.wait(block.Write, b, offset) }

// Shut closes the disk and waits for that. It is called by any goroutine, not within the loop.
func (d *Disk) Shut() {
	closed := make(chan struct{})
	if d.loop.Do(func() { d.Close(func() { close(closed) }) }) == nil {
		<-closed
	}
}

// whole request of somebody who waits for it.
type whole struct {
	block.Request
	done chan struct{}
}

// Completed implements [block.Owner].
func (w *whole) Completed(*block.Request) { close(w.done) }

// largest request of those who wait: the loop's memory is small.
const largest = 1 << 20

func (d *Disk) wait(op block.Op, b []byte, offset int64) (done int, err error) {
	for done < len(b) {
		part := b[done:min(len(b), done+largest)]
		w := &whole{Request: block.Request{Op: op, Flags: block.FUA, Offset: offset + int64(done), Length: int64(len(part))}, done: make(chan struct{})}
		w.Owner = w
		err := d.loop.Do(func() {
			w.Data = d.loop.Alloc(len(part))
			if op == block.Write {
				copy(w.Data, part)
			}
			d.Submit(&w.Request)
		})
		if err != nil {
			return done, err
		}
		<-w.done
		if op == block.Read && w.Err == nil {
			copy(part, w.Data)
		}
		if err := d.loop.Do(func() { d.loop.Free(w.Data) }); err != nil || w.Err != nil {
			return done, errors.Join(w.Err, err)
		}
		done += len(part)
	}
	return done, nil
}
