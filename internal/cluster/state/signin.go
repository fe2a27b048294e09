package state

import (
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// ConsoleProtocol is the first protocol whose members all know passwords, sessions and the console's settings.
const ConsoleProtocol = 2

// mostEndedSessions bounds what people can add to the state by signing out.
const mostEndedSessions = 10_000

func (a *applier) setPassword(c *pb.SetPassword) *Refused {
	name := c.GetUser()
	if a.s.Users[name] == nil {
		return refuse(CodeNotFound, "there is no user %s: holdfast user list shows all", name)
	}
	message := "user " + name + " has a new password"
	if c.GetPassword() == nil {
		delete(a.s.Passwords, name)
		message = "user " + name + " has no password"
	} else {
		if a.s.Passwords == nil {
			a.s.Passwords = map[string]*pb.Password{}
		}
		a.s.Passwords[name] = proto.CloneOf(c.GetPassword())
	}
	a.event(&v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "user.password", Message: message})
	return nil
}

// endSession also forgets the sessions that would be over by now.
func (a *applier) endSession(c *pb.EndSession) *Refused {
	kept := map[string]int64{c.GetId(): c.GetExpiresMs()}
	for _, id := range SortedKeys(a.s.EndedSessions) {
		if expires := a.s.EndedSessions[id]; expires > a.c.GetTimeMs() {
			kept[id] = expires
		}
	}
	if len(kept) > mostEndedSessions {
		return refuse(CodeConflict, "the cluster remembers %d ended sessions, which is the limit", mostEndedSessions)
	}
	a.s.EndedSessions = kept
	return nil
}
