package state

import (
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The list of all credentials, and the one judgement of their ends that events and status share.

const (
	oneDay = 24 * time.Hour
	// userGrace is how long a user's ended certificate is worth a word. Whoever needs it has noticed by then.
	userGrace = 30 * oneDay

	signOffline = "holdfast cluster rotate-certs --authority DIR"
)

// Credentials of a cluster, as far as its state knows them.
func Credentials(s *pb.State) []*v1.Credential {
	automatic, renew := true, "holdfast cluster rotate-certs"
	if Signer(s) == "" {
		automatic, renew = false, signOffline
	}
	var all []*v1.Credential
	if ends := authorityEndsMs(s); ends != 0 {
		all = append(all, &v1.Credential{Kind: "authority", EndsMs: ends, Automatic: automatic, Advice: renew})
	}
	for _, node := range SortedKeys(s.GetNodes()) {
		st := s.GetStandings()[node]
		if ends := st.GetCertificateEndsMs(); ends != 0 {
			renews := automatic && st.GetProtocolMax() >= CredentialsProtocol
			all = append(all, &v1.Credential{Kind: "node", Name: node, EndsMs: ends, Automatic: renews, Advice: renew})
		}
		if ends := st.GetConsoleEndsMs(); ends != 0 {
			all = append(all,
				&v1.Credential{Kind: "console", Name: node, EndsMs: ends, Advice: "a new console.pem on " + node})
		}
	}
	for _, user := range SortedKeys(s.GetUserCertificates()) {
		all = append(all, &v1.Credential{
			Kind: "user", Name: user, EndsMs: s.UserCertificates[user], Advice: "holdfast user cert " + user,
		})
	}
	all = append(all, &v1.Credential{Kind: "heartbeat", Advice: "holdfast cluster rotate-key"})
	for _, point := range s.GetWitness().GetPoints() {
		if point.GetArbiter() != nil {
			all = append(all, &v1.Credential{Kind: "arbiter", Name: point.GetName(), Advice: "holdfast quorum replace"})
		}
	}
	if s.GetSites() != nil {
		all = append(all,
			&v1.Credential{Kind: "site", Name: s.GetCluster().GetName(), Advice: "holdfast cluster rotate-all"})
	}
	return all
}

// authorityEndsMs is the end of the newest copy: a keyless node gets that only with its next certificate.
func authorityEndsMs(s *pb.State) (ends int64) {
	for _, m := range s.GetView().GetMembers() {
		ends = max(ends, s.GetStandings()[m.GetNode()].GetAuthorityEndsMs())
	}
	return ends
}

// An Ending is a certificate that a person must replace soon.
type Ending struct {
	*v1.Credential
	Severity v1.Severity
	// RemindEvery is the pause between two events about it.
	RemindEvery time.Duration
	// What ends when, for people.
	What string
}

// Message says what ends, and what to do.
func (e Ending) Message() string { return e.What + "; replace it with " + e.GetAdvice() }

// Degrades says whether the cluster is no longer healthy because of it.
func (e Ending) Degrades() bool { return e.Severity > v1.Severity_SEVERITY_WARNING }

// Endings at a time. One that renews by itself is among them only if that has failed for over a year.
func Endings(s *pb.State, now time.Time) (all []Ending) {
	for _, c := range Credentials(s) {
		left := time.UnixMilli(c.GetEndsMs()).Sub(now)
		absent := (c.GetKind() == "node" || c.GetKind() == "console") && MemberOf(s, c.GetName()) == nil
		if c.GetEndsMs() == 0 || absent || c.GetKind() == "user" && left < -userGrace {
			continue
		}
		if severity, every := urgency(c.GetKind(), left); every != 0 {
			all = append(all, Ending{Credential: c, Severity: severity, RemindEvery: every, What: whatEnds(c, left)})
		}
	}
	return all
}

func urgency(kind string, left time.Duration) (_ v1.Severity, remindEvery time.Duration) {
	notice, urgent := 90*oneDay, 30*oneDay
	switch kind {
	case "authority":
		notice = 180 * oneDay
	case "console": // public authorities give 47 to 90 days, and their programs renew with a third left
		notice, urgent = 14*oneDay, 10*oneDay
	}
	switch {
	case left < 7*oneDay:
		return v1.Severity_SEVERITY_CRITICAL, oneDay
	case left < urgent:
		return v1.Severity_SEVERITY_ERROR, 7 * oneDay
	case left < notice:
		return v1.Severity_SEVERITY_WARNING, 30 * oneDay
	}
	return v1.Severity_SEVERITY_UNSPECIFIED, 0
}

func whatEnds(c *v1.Credential, left time.Duration) string {
	whose := c.GetKind() + " " + c.GetName()
	switch c.GetKind() {
	case "authority":
		whose = "the cluster's authority"
	case "console":
		whose = "the console on " + c.GetName()
	}
	verb := "ends"
	if left < 0 {
		verb = "ended"
	}
	return fmt.Sprintf("the certificate of %s %s on %s", whose, verb, day(c.GetEndsMs()))
}
