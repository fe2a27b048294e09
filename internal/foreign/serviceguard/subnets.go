package serviceguard

import (
	"math/bits"
	"net/netip"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// subnet finds the prefix length that the files leave out. member is an address in the subnet, or the zero one.
func (im *importer) subnet(object string, l line, member netip.Addr) (netip.Prefix, bool) {
	if p, err := netip.ParsePrefix(l.value); err == nil {
		return p.Masked(), true
	}
	addr, err := netip.ParseAddr(l.value)
	if err != nil || addr.Zone() != "" {
		im.Errors.Add(l.at, source.Clip(l.value)+" is not a subnet", "write its address, as netstat -in shows it")
		return netip.Prefix{}, false
	}
	fits := func(p netip.Prefix) bool {
		return p.Masked().Addr() == addr && (!member.IsValid() || p.Contains(member))
	}
	known := slices.Clone(im.Subnets)
	for _, g := range im.Base.GetGroups() {
		written := slices.Clone(g.GetPackage().GetIpAddress())
		for _, s := range g.GetPackage().GetMonitoredSubnets() {
			written = append(written, s.GetSubnet())
		}
		for _, text := range written {
			if p, err := netip.ParsePrefix(text); err == nil {
				known = append(known, p)
			}
		}
	}
	if i := slices.IndexFunc(known, fits); i >= 0 {
		return known[i].Masked(), true
	}
	if i := slices.IndexFunc(im.networks, fits); i >= 0 {
		return im.networks[i], true
	}
	// The usual length, unless the subnet's own address needs a longer one, or its member a shorter one.
	length := 64
	if addr.Is4() {
		length = 24
		if low := addr.As4()[3]; low != 0 {
			length = 32 - bits.TrailingZeros8(low)
		}
	}
	for ; length >= 8; length-- {
		if p := netip.PrefixFrom(addr, length); fits(p) {
			im.networks = append(im.networks, p)
			im.Report.Add(l.at, object, l.String(), guessedSubnet.With(p))
			return p, true
		}
	}
	im.Errors.Add(l.at, "subnet "+l.value+" cannot have the address "+member.String(), "correct one of the two")
	return netip.Prefix{}, false
}
