package files

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// A scene is one program in a world without random faults. It makes calls that the random programs lack.

// play runs a scene with several seeds. Its program has the shared files open.
func play(t *testing.T, scene func(*program)) {
	t.Helper()
	for seed := range uint64(10) {
		w := newWorld(seed)
		t.Cleanup(w.fibers.Kill)
		w.start(w.nodes[0].boot, func(p *program) {
			p.openFiles()
			scene(p)
		})
		w.awaitPrograms("the scenes")
		if len(w.findings) > 0 {
			t.Fatalf("seed %d: %s", seed, strings.Join(w.findings, "\n"))
		}
	}
}

// elsewhere waits for a program on another node.
func (p *program) elsewhere(run func(*program)) {
	ended := false
	p.w.start(p.w.nodes[1].boot, func(other *program) {
		run(other)
		ended = true
	})
	p.Until(func() bool { return ended })
}

func (p *program) writeTo(h fs.Handle) {
	p.must("write", p.write(client.Write{File: h, Data: encode(1)}))
}

func (p *program) setAttr(h fs.Handle, set *fspb.SetAttr) {
	p.must("setattr", p.do(func(c *client.Client, id uint64) fs.Errno {
		_, errno := c.SetAttr(client.SetAttr{Request: id, File: h, Set: set, Caller: caller{}})
		return errno
	}))
}

func (p *program) allocate(h fs.Handle, length uint64) {
	p.must("fallocate", p.do(func(c *client.Client, id uint64) fs.Errno {
		return c.Allocate(id, h, &fspb.Allocate{Length: length}, caller{})
	}))
}

func (p *program) syncfs() fs.Errno {
	return p.do(func(c *client.Client, _ uint64) fs.Errno { return c.Syncfs() })
}

// mustNotRepeat follows a call after which no change of a file may come again.
func (p *program) mustNotRepeat(call string, h fs.Handle) {
	ofFile := func(c *fspb.Change) bool { return c.GetFile() == h && !fs.ChangesNames(c) }
	p.boot.store.mustBeDurable(call, p.boot.store.returned(ofFile))
}

// fillForGood takes all credits back.
func (p *program) fillForGood() {
	p.allocate(p.files[lockedFile], diskSize)
	p.w.disk.fullUntil = forEver
	p.must("syncfs", p.syncfs())
}

func TestSourceOfCloneIsDurable(t *testing.T) {
	play(t, func(p *program) {
		source := p.files[cellFile]
		p.writeTo(source)
		p.must("copy", p.do(func(c *client.Client, id uint64) fs.Errno {
			_, errno := c.Copy(id, p.files[logFile], &fspb.Copy{Source: source, Length: 1 << 20}, caller{})
			return errno
		}))
		p.mustNotRepeat("a clone", source)
	})
}

func TestRepetitionNeedsNoFreedSpace(t *testing.T) {
	empty := func(p *program) { p.setAttr(p.files[cellFile], &fspb.SetAttr{Size: new(uint64)}) }
	for name, scene := range map[string]func(*program){
		"a large truncation": func(p *program) {
			p.allocate(p.files[cellFile], diskSize/4)
			p.w.disk.fullUntil = 0
			empty(p)
		},
		"a truncation on a full disk": func(p *program) {
			p.fillForGood()
			p.writeTo(p.files[cellFile])
			empty(p)
		},
		"a change that fills the disk": func(p *program) {
			p.writeTo(p.files[cellFile])
			empty(p)
			p.elsewhere(func(other *program) { other.allocate(p.files[lockedFile], diskSize) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(p *program) {
				scene(p)
				p.mustNotRepeat(name, p.files[cellFile])
			})
		})
	}
}

func TestDeletionIsDurableBeforeItsSpaceIsUsed(t *testing.T) {
	play(t, func(p *program) {
		old := p.files[logFile]
		p.close(old, p.descriptors[logFile])
		p.fillForGood()
		p.must("unlink", p.remove(fs.Root, logFile))
		p.evict(old)
		p.writeTo(p.files[cellFile])
		if !p.w.disk.exists(old) && slices.Contains(slices.Collect(maps.Values(p.w.disk.journal[0])), old) {
			p.w.found("a power cut would bring back a file whose space a write has taken")
		}
	})
}

func TestRepeatedUnlinkLeavesOtherName(t *testing.T) {
	play(t, func(p *program) {
		h := p.files[cellFile]
		p.must("link", p.do(func(c *client.Client, id uint64) fs.Errno {
			_, errno := c.Link(id, fs.Root, "second", h)
			return errno
		}))
		p.must("unlink", p.remove(fs.Root, "second"))
		p.timeOf(h) // now the server has the unlink
		p.boot.killClient()
		p.timeOf(h)
		if _, hidden := p.w.disk.links(h); hidden > 0 {
			p.w.found("a file with a name counts as deleted")
		}
	})
}

func TestFailedRenameLeavesItsVictim(t *testing.T) {
	play(t, func(p *program) {
		p.w.disk.refuses = true
		rename := client.Rename{Dir: fs.Root, Name: logFile, NewDir: fs.Root, NewName: cellFile}
		p.must("rename", p.rename(rename), fs.ENOSPC)
		if _, hidden := p.w.disk.links(p.files[cellFile]); hidden > 0 {
			p.w.found("a file with a name counts as deleted")
		}
	})
}

func TestTimeOfDirectoryDoesNotGoBack(t *testing.T) {
	play(t, func(p *program) {
		p.setAttr(fs.Root, &fspb.SetAttr{Mtime: &fspb.Time{Seconds: 1}})
		p.must("unlink", p.remove(fs.Root, logFile))
		p.mustNotRepeat("an unlink after utimes", fs.Root)
	})
}

func TestKilledProcessLosesLocksAfterClientsDeath(t *testing.T) {
	play(t, func(p *program) {
		h := p.files[lockedFile]
		lock := func(by *program) {
			request := client.Lock{
				File: h, Descriptor: by.descriptors[lockedFile], Interrupted: func() bool { return false },
				Lock: &fspb.Lock{Owner: by.id, Kind: locks.Exclusive, Last: locks.End},
			}
			by.must("lock", by.do(func(c *client.Client, _ uint64) fs.Errno { return c.SetLock(request) }))
		}
		lock(p)
		p.writeTo(h)
		// Its close waits for a flush, and the kernel will not repeat it. A child keeps the descriptor open.
		c := p.boot.client
		c.wire.down.stalledUntil = p.w.now + time.Second
		c.Go(func() { c.core.Flush(h, p.descriptors[lockedFile], p.id) })
		p.sleep(time.Millisecond)
		p.boot.killClient()
		p.elsewhere(func(other *program) {
			other.openFiles()
			lock(other)
		})
	})
}

func TestSyncfsReportsLossOnce(t *testing.T) {
	loseWrite := func(p *program) {
		p.w.disk.refuses = true
		p.writeTo(p.files[cellFile])
		p.timeOf(p.files[cellFile]) // now the client has the refusal
	}
	for name, lose := range map[string]func(*program){
		"a write": loseWrite,
		"a write before the client's death": func(p *program) {
			loseWrite(p)
			p.boot.killClient()
		},
		"a page of a mapping": func(p *program) {
			p.fillForGood()
			p.w.disk.refuses = true
			page := client.Write{File: p.files[cellFile], Data: encode(2), Mapped: true}
			p.must("write back", p.sendWrite(page), fs.ENOSPC)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(p *program) {
				p.writeTo(p.files[cellFile]) // its reply brings a credit
				lose(p)
				if first, second := p.syncfs(), p.syncfs(); first == fs.OK || second != fs.OK {
					p.w.found("syncfs gives error %d, and then %d", first, second)
				}
			})
		})
	}
}
