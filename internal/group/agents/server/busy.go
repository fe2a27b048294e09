package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// weigh asks, and marks a failure as busy if the server's type finds that it has no room.
func (s Served) weigh(ctx context.Context, ask host.Question) error {
	err := ask(ctx)
	if err == nil || host.IsBusy(err) || s.server.full == nil || ctx.Err() != nil {
		return err
	}
	if why := s.server.full(ctx, s, err, ask); why != "" {
		return host.Busy{Err: fmt.Errorf("%s (%w)", why, err)}
	}
	return err
}

// clientsQueue recognises a server that has stopped accepting because it is at a limit: connections wait in its queue
// while it serves others. One that is frozen, or whose processes all wait for a disk, looks the same from outside.
func (s Served) clientsQueue() (clients int, ok bool) {
	members, err := s.Members()
	if err != nil || len(members) == 0 {
		return 0, false
	}
	all, awake := map[string]bool{}, map[string]bool{}
	for _, m := range members {
		state := runState(m.Pid)
		if state == 'T' || state == 't' {
			return 0, false
		}
		for file := range openFiles(m.Pid) {
			all[file] = true
			awake[file] = awake[file] || state != 'D'
		}
	}
	table := tcpTable(members[0].Pid)
	var ports []uint16
	for _, t := range table {
		if t.state == tcpListen && all[t.file] {
			ports = append(ports, t.local.Port())
			ok = ok || t.unread
		}
	}
	for _, t := range table {
		if t.state == tcpEstablished && awake[t.file] && slices.Contains(ports, t.local.Port()) {
			clients++
		}
	}
	return clients, ok && clients > 0
}

// runState is the letter that ps shows, and T also for a process in a frozen control group; 0 if it has ended.
func runState(pid int) byte {
	where, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/wchan", pid))
	if w := string(where); w == "do_freezer_trap" || w == "get_signal" || w == "__refrigerator" {
		return 'T'
	}
	stat, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/stat", pid))
	if _, rest, found := host.CutLast(string(stat), ") "); found && rest != "" {
		return rest[0]
	}
	return 0
}
