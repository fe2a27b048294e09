package cloudinit

import (
	"fmt"
	"strings"
	"testing"
)

func TestBadSeeds(t *testing.T) {
	for want, s := range map[string]Seed{
		"would ignore":          {UserData: []byte("packages: [nginx]")},
		"user data: yaml":       {UserData: []byte("#cloud-config\npackages: [nginx")},
		"network configuration": {NetworkConfig: []byte("eth0")},
		"not a public key":      {Keys: []byte("ssh-ed25519 AAAAC3 a\nsomething else")},
		"more than 4 MiB":       {UserData: make([]byte, maxSeed+1)},
	} {
		if _, err := s.Image(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
