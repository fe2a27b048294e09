package server

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agents/dnsquery"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var namedServer = Server{
	Name: "Named", Description: "The name server BIND. Each monitor sends it a query. To change records on a " +
		"server, use [DNS](#dns).",
	Notes: "The agent cannot read syslog. It learns why a start has failed, or that a reload was refused, only if " +
		"named logs to a file, or with `-g` in `Options`. " + appArmorNote,
	Attributes: []*v1.Attribute{
		configFileAttribute,
		{Name: "User", Kind: attr.Text, Description: "User to which it changes: `bind` on Debian, `named` on Red Hat."},
		{Name: "Address", Kind: attr.Text, Default: "127.0.0.1",
			Description: "Where the monitor asks by TCP; port 53 if it has none."},
		{Name: "Query", Kind: attr.Text,
			Description: "A zone for which it must answer with authority. If not given, any answer will do, also a " +
				"refusal."},
	},
	Check: func(r *attr.Rules) {
		r.Must("Address", attr.IsEndpoint(r.Attributes["Address"]), attr.AnEndpoint)
		r.Matches("Query", dnsquery.DomainName, "a domain name")
	},
	programs: []string{"named"}, Stop: unix.SIGTERM, Reload: unix.SIGHUP, confinement: namedConfinement,
	Command: func(program string, a map[string]string) []string {
		argv := []string{program, "-f", "-c", a["ConfigFile"]}
		if a["User"] != "" {
			argv = append(argv, "-u", a["User"])
		}
		return argv
	},
	verify: func(_ string, a map[string]string) []string {
		if checker, err := host.Installed("named-checkconf"); err == nil {
			return []string{checker, a["ConfigFile"]}
		}
		return nil
	},
	complaint: regexp.MustCompile(`(?i)fail|fatal|could not|unable|denied|not found|in use`),
	reloading: &reloading{accepted: regexp.MustCompile(`reloading configuration succeeded`),
		refused: regexp.MustCompile(`reloading configuration failed`)},
	full: func(ctx context.Context, s Served, err error, _ host.Question) string {
		overUDP := func(ctx context.Context) error { return dnsquery.Ping(ctx, s.Attributes["Address"]) }
		limit := min(2*time.Second, host.TimeLeft(ctx)/8)
		if (errors.Is(err, host.ErrNoAnswer) || host.HungUp(err)) && host.Promptly(ctx, limit, overUDP) == nil {
			return "it answers by UDP only, see tcp-clients"
		}
		return ""
	},
	Ask: func(ctx context.Context, s Served) error {
		zone := s.Attributes["Query"]
		m, err := dnsquery.Ask(ctx, s.Attributes["Address"], zone, dnsmessage.TypeSOA)
		if err == nil && zone != "" && (m.RCode != dnsmessage.RCodeSuccess || !m.Authoritative) {
			return fmt.Errorf("it does not answer for %s with authority (%v)", zone, m.RCode)
		}
		return err
	},
}
