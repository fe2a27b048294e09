package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/dnsquery"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var dnsSetting = host.Setting{
	Name:        "DNS",
	Description: "Records on a name server, set by dynamic updates. They let a service move between subnets.",
	Notes: "Give each node its own `ResRecord` in `nodeAttributes`. The resource is online on the node that has set " +
		"the records, until a server answers otherwise. A server that cannot be asked is no fault. One that has " +
		"missed the update gets it when it answers again. Clients keep the old address for up to `TTL` seconds. " +
		"The agent has no GSS-TSIG (Kerberos), so a zone of Active Directory that takes only secure updates " +
		"refuses it.",
	Attributes: []*v1.Attribute{
		{Name: "Domain", Kind: attr.Text, Required: true, Description: "The zone."},
		{Name: "ResRecord", Kind: attr.Map, Required: true,
			Description: "Names and what they stand for: an address makes an A or AAAA record, a name a CNAME. " +
				"A name without a final dot is within `Domain`."},
		{Name: "StealthMasters", Kind: attr.List, Required: true,
			Description: "Servers that take the updates; each gets them."},
		{Name: "TTL", Kind: attr.Integer, Default: "60",
			Description: "Seconds for which clients may keep the records."},
		{Name: "TSIGKeyFile", Kind: attr.Path, Description: "Key that signs the updates, as `nsupdate -k` reads it."},
		{Name: "OffDelRR", Kind: attr.Boolean, Default: "false",
			Description: "Delete the records when it goes offline."},
	},
	Tools: []string{"nsupdate"}, Files: []string{"TSIGKeyFile"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		r.Matches("Domain", dnsquery.DomainName, "a domain name")
		r.Each("StealthMasters", attr.IsEndpoint, attr.AnEndpoint)
		r.Between("TTL", 0, 1<<31-1)
		r.Each("ResRecord", func(pair string) bool {
			name, value, _ := strings.Cut(pair, "=")
			ip, err := netip.ParseAddr(value)
			return dnsquery.DomainName.MatchString(name) && (err == nil && ip.Zone() == "" ||
				dnsquery.DomainName.MatchString(value) && strings.Trim(value, "0123456789.") != "")
		}, "a name with an address or another name, such as www=192.0.2.9")
	}),
	Look: lookDNS,
	Up: func(ctx context.Context, r host.Subject) error {
		servers := attr.Words(r.Attributes["StealthMasters"])
		missed, err := updateDNS(ctx, r, servers, replaceRecords(r))
		if len(missed) == len(servers) { // one is enough: another may be at a site that is lost
			return err
		}
		return rememberMissed(r, missed)
	},
	Down: func(ctx context.Context, r host.Subject) error {
		if r.IsHere() && r.Attributes["OffDelRR"] == "true" {
			var deletes strings.Builder
			for _, rr := range dnsRecords(r.Attributes) { // with the value: those of another node stay
				fmt.Fprintf(&deletes, "update delete %s %s %s\n", rr.name, rr.kind(), rr.value)
			}
			if _, err := updateDNS(ctx, r, attr.Words(r.Attributes["StealthMasters"]), deletes.String()); err != nil {
				r.Note("nsupdate", err.Error()) // a record that is left must not keep the service from moving
			}
		}
		return r.ForgetRecord()
	},
}

type dnsRecord struct {
	name, value string
	t           dnsmessage.Type
}

func (r dnsRecord) kind() string { return strings.TrimPrefix(r.t.String(), "Type") }

func dnsRecords(a map[string]string) (all []dnsRecord) {
	full := func(name string) string {
		if !strings.HasSuffix(name, ".") {
			name += "." + dnsquery.Absolute(a["Domain"])
		}
		return strings.ToLower(name)
	}
	for _, pair := range attr.Words(a["ResRecord"]) {
		name, value, _ := strings.Cut(pair, "=")
		switch ip, err := netip.ParseAddr(value); {
		case err != nil:
			all = append(all, dnsRecord{full(name), full(value), dnsmessage.TypeCNAME})
		case ip.Is4():
			all = append(all, dnsRecord{full(name), ip.String(), dnsmessage.TypeA})
		default:
			all = append(all, dnsRecord{full(name), ip.String(), dnsmessage.TypeAAAA})
		}
	}
	return all
}

func (r dnsRecord) is(answer dnsmessage.Resource) bool {
	switch b := answer.Body.(type) {
	case *dnsmessage.AResource:
		return netip.AddrFrom4(b.A).String() == r.value
	case *dnsmessage.AAAAResource:
		return netip.AddrFrom16(b.AAAA).String() == r.value
	case *dnsmessage.CNAMEResource:
		return strings.EqualFold(b.CNAME.String(), r.value)
	}
	return false
}

// replaceRecords returns the updates that set all of the resource's records.
func replaceRecords(r host.Subject) string {
	var deletes, adds strings.Builder
	for _, rr := range dnsRecords(r.Attributes) {
		fmt.Fprintf(&deletes, "update delete %s %s\n", rr.name, rr.kind())
		fmt.Fprintf(&adds, "update add %s %s %s %s\n", rr.name, r.Attributes["TTL"], rr.kind(), rr.value)
	}
	return deletes.String() + adds.String()
}

func rememberMissed(r host.Subject, servers []string) error {
	return r.Save(host.Record{Stage: host.Started, Missed: strings.Join(servers, " ")})
}

func lookDNS(ctx context.Context, r host.Subject) (agent.Result, error) {
	if !r.IsHere() {
		return host.IsDown(host.NotHere)
	}
	var trouble error
	for _, server := range attr.Words(r.Attributes["StealthMasters"]) {
		lacking, err := lackingRecord(ctx, r, server)
		hasMissed := slices.Contains(attr.Words(r.Record().Missed), server)
		switch {
		case err != nil:
			trouble = err
		case hasMissed:
			trouble = cmp.Or(catchUp(ctx, r, server), trouble)
		case lacking != "":
			return host.IsFailing("%s does not have the record %s", server, lacking)
		}
	}
	if trouble != nil {
		return host.IsImpaired("%v", trouble)
	}
	return host.IsUp()
}

// lackingRecord describes the first record that a server does not have; empty: it has all.
func lackingRecord(ctx context.Context, r host.Subject, server string) (string, error) {
	for _, rr := range dnsRecords(r.Attributes) {
		var m dnsmessage.Message
		err := host.Promptly(ctx, host.CheckTime, func(ctx context.Context) (err error) {
			m, err = dnsquery.Ask(ctx, server, rr.name, rr.t)
			return err
		})
		switch {
		case err != nil:
			return "", err
		case !m.Authoritative:
			return "", fmt.Errorf("%s does not answer for %s with authority", server, rr.name)
		case !slices.ContainsFunc(m.Answers, rr.is):
			return rr.name + " " + rr.kind() + " " + rr.value, nil
		}
	}
	return "", nil
}

// catchUp repeats the update for a server that was away at the start. Its old records must not stop the service.
func catchUp(ctx context.Context, r host.Subject, server string) error {
	if _, err := updateDNS(ctx, r, []string{server}, replaceRecords(r)); err != nil {
		return fmt.Errorf("a name server may send clients to an old address, and refuses the update: %w", err)
	}
	isThat := func(other string) bool { return other == server }
	return rememberMissed(r, slices.DeleteFunc(attr.Words(r.Record().Missed), isThat))
}

// updateDNS sends one transaction to each server, and returns those that have not taken it.
func updateDNS(ctx context.Context, r host.Subject, servers []string, updates string) (missed []string, _ error) {
	var errs []error
	for _, server := range servers {
		host, port, _ := net.SplitHostPort(attr.WithPort(server, "53"))
		script := fmt.Sprintf("server %s %s\nzone %s\n%ssend\n", host, port, dnsquery.Absolute(r.Attributes["Domain"]),
			updates)
		args := []string{"-v", "-t", "10"}
		if key := r.Attributes["TSIGKeyFile"]; key != "" {
			args = append(args, "-k", key)
		}
		if err := doScript(ctx, r.Place, script, "nsupdate", args...); err != nil {
			missed = append(missed, server)
			errs = append(errs, fmt.Errorf("%s: %w", server, err))
		}
	}
	return missed, errors.Join(errs...)
}

// doScript is do with the name of a file that holds script as the last argument.
func doScript(ctx context.Context, p host.Place, script, name string, args ...string) error {
	file := strings.TrimSuffix(p.RecordFile(), ".json") + ".input"
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		return err
	}
	defer os.Remove(file)
	return p.Do(ctx, name, append(args, file)...)
}
