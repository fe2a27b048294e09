package state

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The log lists the sessions of each cluster file system, and names one whose node serves it. That choice changes only
// when the server has given the volume up, or its session has ended. So two servers never run at once.

const (
	// MountedProtocol is the first in which all members know cluster file systems.
	MountedProtocol = 3
	// MostMounted is how many cluster file systems can be mounted at once.
	MostMounted = 256
	maxFSReason = 500
)

// SessionOf returns a node's session, or nil.
func SessionOf(m *v1.MountedFS, node string) *v1.FSSession {
	return findSession(m, func(s *v1.FSSession) bool { return s.GetNode() == node })
}

// SessionByID returns a session, or nil.
func SessionByID(m *v1.MountedFS, id uint64) *v1.FSSession {
	return findSession(m, func(s *v1.FSSession) bool { return s.GetId() == id })
}

func findSession(m *v1.MountedFS, matches func(*v1.FSSession) bool) *v1.FSSession {
	if i := slices.IndexFunc(m.GetSessions(), matches); i >= 0 {
		return m.Sessions[i]
	}
	return nil
}

// FSTrouble says why programs wait for a mounted file system; empty: they do not. Status and the agent both go by it.
func FSTrouble(m *v1.MountedFS) string {
	server := SessionByID(m, m.GetServer())
	switch {
	case len(m.GetSessions()) == 0:
		return ""
	case server == nil:
		return m.Sessions[0].GetEnding()
	case m.GetTrouble() != "":
		return fmt.Sprintf("its server on %s can't start: %s", server.GetNode(), m.GetTrouble())
	case !m.GetServing():
		return "its server is starting on " + server.GetNode()
	}
	return ""
}

func (a *applier) changeMounted(c *v1.ChangeMountedFSRequest) *Refused {
	volume, m := c.GetVolume(), a.s.GetMounted()[c.GetVolume()]
	switch c.GetKind() {
	case v1.ChangeMountedFSRequest_KIND_MOUNT:
		return a.mount(volume, c.GetNode())
	case v1.ChangeMountedFSRequest_KIND_UNMOUNT:
		a.dropSession(volume, SessionByID(m, c.GetSession()))
		return nil
	}
	if m == nil || m.GetServer() != c.GetSession() || c.GetSession() == 0 {
		return refuse(CodeStale, "session %d does not serve %s", c.GetSession(), volume)
	}
	return a.changeByServer(m, c)
}

func (a *applier) changeByServer(m *v1.MountedFS, c *v1.ChangeMountedFSRequest) *Refused {
	volume, server := c.GetVolume(), SessionByID(m, m.GetServer())
	why := strings.ToValidUTF8(c.GetWhy()[:min(len(c.GetWhy()), maxFSReason)], "")
	switch c.GetKind() {
	case v1.ChangeMountedFSRequest_KIND_START:
		a.s.LastFsNumber++
		m.Number, m.Serving, m.Trouble = a.s.LastFsNumber, false, ""
	case v1.ChangeMountedFSRequest_KIND_SERVE:
		m.Serving = true
		a.fsEvent(v1.Severity_SEVERITY_INFORMATION, "fs.served", server.Node, volume, "%s serves %s",
			server.Node, volume)
	case v1.ChangeMountedFSRequest_KIND_WAIT:
		m.Number, m.Serving, m.Trouble = 0, false, why
	case v1.ChangeMountedFSRequest_KIND_HAND_OVER:
		chooseServer(m, c.GetOtherSession())
	case v1.ChangeMountedFSRequest_KIND_RESIGN:
		server.Failed = true
		a.fsEvent(v1.Severity_SEVERITY_ERROR, "fs.resigned", server.Node, volume, "%s gives up serving %s: %s",
			server.Node, volume, why)
		chooseServer(m, 0)
	case v1.ChangeMountedFSRequest_KIND_EXPEL:
		a.expel(volume, SessionByID(m, c.GetOtherSession()), why)
	case v1.ChangeMountedFSRequest_KIND_GIVE_UP:
		for _, s := range m.GetSessions() {
			a.expel(volume, s, why)
		}
	default:
		return refuse(CodeInvalid, "%v is no change of a cluster file system", c.GetKind())
	}
	return nil
}

func (a *applier) mount(volume, node string) *Refused {
	m := a.s.GetMounted()[volume]
	switch {
	case a.s.GetProtocol() < MountedProtocol:
		return refuse(CodeConflict, "a node's release knows no cluster file system: finish the upgrade first")
	case MemberOf(a.s, node) == nil:
		return refuse(CodeStale, "%s is not a member", node)
	case m == nil && len(a.s.GetMounted()) >= MostMounted:
		return refuse(CodeConflict, "the cluster mounts %d file systems already", MostMounted)
	}
	a.dropSession(volume, SessionOf(m, node))
	if m = a.s.GetMounted()[volume]; m == nil {
		m = &v1.MountedFS{}
		put(&a.s.Mounted, volume, m)
	}
	a.s.LastFsNumber++
	m.Sessions = append(m.Sessions, &v1.FSSession{Id: a.s.LastFsNumber, Node: node})
	if m.GetServer() == 0 {
		chooseServer(m, 0)
	}
	return nil
}

func (a *applier) expel(volume string, s *v1.FSSession, why string) {
	if s != nil && s.GetEnding() == "" {
		s.Ending = why
		a.fsEvent(v1.Severity_SEVERITY_ERROR, "fs.expelled", s.Node, volume, "%s loses its mount of %s: %s",
			s.Node, volume, why)
	}
}

func (a *applier) dropSession(volume string, s *v1.FSSession) {
	if s == nil {
		return
	}
	m := a.s.Mounted[volume]
	m.Sessions = slices.DeleteFunc(m.Sessions, func(other *v1.FSSession) bool { return other == s })
	if len(m.Sessions) == 0 {
		delete(a.s.Mounted, volume)
	} else if m.GetServer() == s.GetId() {
		chooseServer(m, 0)
	}
}

// endSessionsOf a node that is known to run nothing.
func (a *applier) endSessionsOf(node string) {
	for _, volume := range SortedKeys(a.s.GetMounted()) {
		a.dropSession(volume, SessionOf(a.s.Mounted[volume], node))
	}
}

// chooseServer takes the wanted session, or else the next after the former server. One whose server has failed comes
// last.
func chooseServer(m *v1.MountedFS, wanted uint64) {
	rank := func(s *v1.FSSession) (rank int) {
		if s.GetId() != wanted {
			rank += 4
		}
		if s.GetFailed() {
			rank += 2
		}
		if s.GetId() <= m.GetServer() {
			rank++
		}
		return rank
	}
	var best *v1.FSSession
	for _, s := range m.GetSessions() {
		if s.GetEnding() == "" && (best == nil || rank(s) < rank(best)) {
			best = s
		}
	}
	m.Server, m.Number, m.Serving, m.Trouble = best.GetId(), 0, false, ""
}

func (a *applier) fsEvent(sev v1.Severity, code, node, volume, format string, args ...any) {
	e := &v1.Event{Severity: sev, Code: code, Node: node, Message: fmt.Sprintf(format, args...)}
	if a.s.GetProtocol() >= HealthProtocol { // older nodes make the event without it
		e.Object = volume
	}
	a.event(e)
}
