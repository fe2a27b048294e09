package p2v

import (
	"crypto/rand"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

var (
	comment  = regexp.MustCompile(`(?m)#.*$`)
	cardName = regexp.MustCompile(`\b(eth\d+|em\d+|en[ospPX]\d[a-z0-9]*|enx[0-9a-f]{12})\b`)
	boundMAC = regexp.MustCompile(`(?:hwaddr|mac-?address)\W+((?:[0-9a-f]{2}:){5}[0-9a-f]{2})`)
)

// keepNetworkNames gives the guest's cards the names that its configuration uses, in alphabetical order. That works
// for every network manager, and for firewall rules too.
func (s *system) keepNetworkNames() error {
	var names, macs []string
	for _, file := range s.glob("etc/network/interfaces", "etc/network/interfaces.d/*", "etc/netplan/*.yaml",
		"etc/sysconfig/network*/ifcfg-*", "etc/NetworkManager/system-connections/*", "etc/systemd/network/*.network") {
		text := file + "\n" + comment.ReplaceAllString(s.read(file), "")
		names = append(names, cardName.FindAllString(text, -1)...)
		for _, m := range boundMAC.FindAllStringSubmatch(strings.ToLower(text), -1) {
			macs = append(macs, m[1])
		}
	}
	slices.Sort(names)
	names, macs = slices.Compact(names), slices.Compact(macs)
	if len(macs) == 1 && len(names) <= 1 && len(s.MACs) == 1 && s.MACs[0] == "" {
		s.MACs[0] = macs[0]
	}
	for _, mac := range macs {
		if !slices.Contains(s.MACs, mac) {
			s.warn("the network configuration names the address %s, which no card of the guest has", mac)
		}
	}
	for i, name := range names {
		if i >= len(s.MACs) {
			s.warn("the network configuration names %s, and the guest has no card for it", name)
			continue
		}
		if s.MACs[i] == "" {
			mac := net.HardwareAddr{0x02, 0, 0, 0, 0, 0} // locally administered
			rand.Read(mac[1:])
			s.MACs[i] = mac.String()
		}
		file := "etc/systemd/network/10-holdfast-" + name + ".link"
		rule := fmt.Sprintf("[Match]\nMACAddress=%s\nDriver=virtio_net\n\n[Link]\nName=%s\n", s.MACs[i], name)
		if err := s.write(file, rule); err != nil {
			return err
		}
		s.changed("/%s gives card %d (%s) the name %s", file, i+1, s.MACs[i], name)
	}
	return nil
}
