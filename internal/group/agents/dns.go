package agents

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var dnsSetting = setting{
	name:        "DNS",
	description: "Records on a name server, set by dynamic updates. They let a service move between subnets.",
	notes: "Give each node its own `ResRecord` in `nodeAttributes`. The resource is online on the node that has set " +
		"the records, until a server answers otherwise. A server that cannot be asked is no fault. Clients keep the " +
		"old address for up to `TTL` seconds.",
	attributes: []*v1.Attribute{
		{Name: "Domain", Kind: text, Required: required, Description: "The zone."},
		{Name: "ResRecord", Kind: table, Required: required,
			Description: "Names and what they stand for: an address makes an A or AAAA record, a name a CNAME. " +
				"A name without a final dot is within `Domain`."},
		{Name: "StealthMasters", Kind: list, Required: required,
			Description: "Servers that take the updates; each gets them."},
		{Name: "TTL", Kind: whole, Default: "60", Description: "Seconds for which clients may keep the records."},
		{Name: "TSIGKeyFile", Kind: path, Description: "Key that signs the updates, as `nsupdate -k` reads it."},
		{Name: "OffDelRR", Kind: flag, Default: "false", Description: "Delete the records when it goes offline."},
	},
	tools: []string{"nsupdate"},
	check: checkBy(func(r *rules) {
		r.matches("Domain", domainName, "a domain name")
		r.each("StealthMasters", isEndpoint, anEndpoint)
		r.between("TTL", 0, 1<<31-1)
		r.each("ResRecord", func(pair string) bool {
			name, value, _ := strings.Cut(pair, "=")
			ip, err := netip.ParseAddr(value)
			return domainName.MatchString(name) && (err == nil && ip.Zone() == "" ||
				domainName.MatchString(value) && strings.Trim(value, "0123456789.") != "")
		}, "a name with an address or another name, such as www=192.0.2.9")
	}),
	look: lookDNS,
	up: func(ctx context.Context, r subject) error {
		var deletes, adds strings.Builder
		for _, rr := range dnsRecords(r.a) {
			fmt.Fprintf(&deletes, "update delete %s %s\n", rr.name, rr.kind())
			fmt.Fprintf(&adds, "update add %s %s %s %s\n", rr.name, r.a["TTL"], rr.kind(), rr.value)
		}
		if err := updateDNS(ctx, r, deletes.String()+adds.String()); err != nil {
			return err
		}
		return r.markHere()
	},
	down: func(ctx context.Context, r subject) error {
		if r.isHere() && r.a["OffDelRR"] == "true" {
			var deletes strings.Builder
			for _, rr := range dnsRecords(r.a) { // with the value: those of another node stay
				fmt.Fprintf(&deletes, "update delete %s %s %s\n", rr.name, rr.kind(), rr.value)
			}
			if err := updateDNS(ctx, r, deletes.String()); err != nil {
				r.note("nsupdate", err.Error()) // a record that is left must not keep the service from moving
			}
		}
		return r.forgetRecord()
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
			name += "." + absolute(a["Domain"])
		}
		return strings.ToLower(name)
	}
	for _, pair := range listed(a["ResRecord"]) {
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

func lookDNS(ctx context.Context, r subject) (agent.Result, error) {
	if !r.isHere() {
		return isDown(notHere)
	}
	var unheard error
	for _, server := range listed(r.a["StealthMasters"]) {
		for _, rr := range dnsRecords(r.a) {
			var m dnsmessage.Message
			err := promptly(ctx, checkTime, func(ctx context.Context) (err error) {
				m, err = askDNS(ctx, server, rr.name, rr.t)
				return err
			})
			if err == nil && !m.Authoritative {
				err = fmt.Errorf("%s does not answer for %s with authority", server, rr.name)
			}
			if err != nil {
				unheard = err
				break
			}
			if !slices.ContainsFunc(m.Answers, rr.is) {
				return isFailing("%s does not have the record %s %s %s", server, rr.name, rr.kind(), rr.value)
			}
		}
	}
	if unheard != nil {
		return isImpaired("%v", unheard)
	}
	return isUp()
}

// updateDNS sends one transaction to each server. One that takes it is enough: another may be at a site that is lost.
func updateDNS(ctx context.Context, r subject, updates string) error {
	var errs []error
	servers := listed(r.a["StealthMasters"])
	for _, server := range servers {
		host, port, _ := net.SplitHostPort(withPort(server, "53"))
		script := fmt.Sprintf("server %s %s\nzone %s\n%ssend\n", host, port, absolute(r.a["Domain"]), updates)
		args := []string{"-v", "-t", "10"}
		if key := r.a["TSIGKeyFile"]; key != "" {
			args = append(args, "-k", key)
		}
		if err := r.doScript(ctx, script, "nsupdate", args...); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", server, err))
		}
	}
	if len(errs) < len(servers) {
		return nil
	}
	return errors.Join(errs...)
}

// doScript is do with the name of a file that holds script as the last argument.
func (p place) doScript(ctx context.Context, script, name string, args ...string) error {
	file := strings.TrimSuffix(p.recordFile(), ".json") + ".input"
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		return err
	}
	defer os.Remove(file)
	return p.do(ctx, name, append(args, file)...)
}
