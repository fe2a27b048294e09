package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Host carries out calls on this machine. It is safe for concurrent use.
type Host struct {
	// Options have their defaults filled in. Agents only read them.
	Options
	// Cgroup is the directory below which the groups run; empty: this machine has no control groups.
	Cgroup string
	// CgroupTop is the root of the hierarchy in which that lies.
	CgroupTop string
	// Direct: programs can be born in their control group; fresh are those in which they can.
	Direct bool
	fresh  freshDirs
	// ordinary: this process has the scheduling and the protection from the out-of-memory killer that programs shall
	// have.
	ordinary bool
	Watcher  *watcher
	records  records
	named    named
	states   states
	notices  *mailbox
	ctx      context.Context
	stop     context.CancelFunc
	running  sync.WaitGroup
	ownCalls atomic.Uint64
	// giveUpAfter is stuckTime, except in tests.
	giveUpAfter time.Duration

	logsBounded sync.Once
	// trimming keeps readers from a log that is half cut.
	trimming sync.RWMutex

	// dirs keeps Release from removing a control group that something is about to enter.
	dirs sync.RWMutex

	mu     sync.Mutex
	pool   *pool
	calls  map[uint64]context.CancelFunc
	stuck  map[Key]bool
	closed bool
}

// New returns a host that has undone what an earlier one on this node left unfinished. Services that run are left
// alone: monitors find them.
func New(o Options) (*Host, error) {
	if o.Node == "" || !filepath.IsAbs(o.RunDir) {
		return nil, fmt.Errorf("agents: a host needs the node's name (%q) and an absolute run directory (%q)", o.Node,
			o.RunDir)
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	own, _ := os.Executable() // without it, agents report that they find no tools
	o.Program = cmp.Or(o.Program, own)
	o.RunDir = filepath.Clean(o.RunDir)
	o.ToolDir = cmp.Or(o.ToolDir, filepath.Join(o.RunDir, "tools"))
	o.OCFRoot = cmp.Or(o.OCFRoot, DefaultOCFRoot)
	h := &Host{
		Options:     o,
		notices:     newMailbox(),
		records:     records{all: map[Key]Record{}},
		pool:        newPool(cpus()),
		calls:       map[uint64]context.CancelFunc{},
		stuck:       map[Key]bool{},
		giveUpAfter: stuckTime,
	}
	err := os.MkdirAll(h.RecordsDir(), 0o700)
	if err == nil {
		h.LogDir, err = makeLogDir(h.RunDir, o.LogDir)
	}
	if err != nil {
		return nil, fmt.Errorf("agents: %w", err)
	}
	var why string
	if h.Cgroup, why = findCgroup(o.Node, o.CgroupRoot); h.Cgroup == "" {
		h.Log.Warn("services run without control groups: a process that leaves its session and clears its "+
			"environment can't be found", "reason", why)
	}
	h.CgroupTop = findCgroupTop()
	h.fresh.dirs = map[string]bool{}
	h.Direct = h.Cgroup != "" && bornInside(h.Cgroup)
	h.ordinary = o.KeepPriority || isOrdinary()
	if h.Watcher, err = newWatcher(h.Notice); err != nil {
		return nil, fmt.Errorf("agents: %w", err)
	}
	h.ctx, h.stop = context.WithCancel(context.Background())
	h.undo()
	if len(h.allLogs()) > 0 {
		h.boundLogs()
	}
	return h, nil
}

// undo is H3.
func (h *Host) undo() {
	ctx, cancel := context.WithTimeout(h.ctx, 2*KillTime)
	defer cancel()
	if h.Cgroup != "" {
		calls, err := filepath.Glob(filepath.Join(h.Cgroup, "*", "*.call"))
		if err != nil {
			h.Log.Error("calls of an earlier engine can't be listed", "error", err)
		}
		for _, dir := range calls {
			if err := KillCgroup(ctx, dir); err != nil {
				h.Log.Error("a call of an earlier engine can't be ended", "cgroup", dir, "error", err)
			}
		}
	} else {
		own := h.RunDir + "//"
		if err := EachProcess(func(st ProcStat) {
			if strings.HasPrefix(environ(st.Pid, callVariable), own) {
				if err := errors.Join(st.Signal(9), st.WaitGone(ctx)); err != nil {
					h.Log.Error("a call of an earlier engine can't be ended", "pid", st.Pid, "error", err)
				}
			}
		}); err != nil {
			h.Log.Error("calls of an earlier engine can't be listed", "error", err)
		}
	}
	files, err := filepath.Glob(filepath.Join(h.RecordsDir(), "*.json"))
	if err != nil {
		h.Log.Error("records of services can't be listed", "error", err)
	}
	for _, f := range files {
		group, resource, ok := strings.Cut(strings.TrimSuffix(filepath.Base(f), ".json"), ".")
		p := Place{Host: h, Group: PlainName(group), Resource: PlainName(resource)}
		if !ok || !p.Record().Starting {
			continue
		}
		h.Log.Info("an unfinished online of an earlier engine is undone", "group", p.Group, "resource", p.Resource)
		p.Inside = p.Record().Inside
		if err := errors.Join(p.Kill(ctx), p.KillContainer(ctx), p.ForgetRecord()); err != nil {
			h.Log.Error("an unfinished online can't be undone", "group", p.Group, "resource", p.Resource, "error", err)
		}
	}
}

// Notices tells what process notification sees. It is closed by Close.
func (h *Host) Notices() <-chan agent.Notice { return h.notices.out }

// Context ends when the host is closed.
func (h *Host) Context() context.Context { return h.ctx }

// Go runs work that outlives a call, and makes Close wait for it. It reports false, and runs nothing, after Close.
func (h *Host) Go(work func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.running.Go(work)
	}
	return !h.closed
}

// Notice asks for a monitor of a resource at once, and says why.
func (h *Host) Notice(k Key, what string) {
	h.notices.put(agent.Notice{Group: k.Group, Resource: k.Resource, What: what})
}

// Progress tells how far a long call has come.
func (p Place) Progress(text string) {
	p.Host.notices.put(agent.Notice{Group: p.Group, Resource: p.Resource, Progress: text})
}

// ProtectionChanged reports that the answer of Protect for a group has changed.
func (h *Host) ProtectionChanged(group string) {
	if h.Changed != nil {
		h.Changed(group)
	}
}

// Release removes the control groups of a group of which nothing runs any more. What still runs keeps its own.
func (h *Host) Release(group string) {
	dir := h.GroupDir(group)
	if dir == "" {
		return
	}
	h.dirs.Lock()
	defer h.dirs.Unlock()
	below, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, d := range below {
		if d.IsDir() {
			_ = unix.Rmdir(filepath.Join(dir, d.Name())) // refused while something runs there, which is right
			h.fresh.forget(filepath.Join(dir, d.Name()))
		}
	}
	_ = unix.Rmdir(dir)
}

// Close ends calls under way and process notification. Services go on.
func (h *Host) Close() {
	h.mu.Lock()
	if h.closed {
		h.mu.Unlock()
		return
	}
	h.closed = true
	waiting := h.pool.withdrawAll()
	h.mu.Unlock()
	h.stop()
	h.refuse(waiting, "the engine is stopping")
	h.running.Wait()
	h.states.close()
	h.Watcher.close()
	h.notices.close()
}

// PlainName undoes fileName.
func PlainName(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		var c byte
		if s[i] == '%' && i+2 < len(s) {
			if _, err := fmt.Sscanf(s[i+1:i+3], "%02X", &c); err == nil {
				b.WriteByte(c)
				i += 2
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
