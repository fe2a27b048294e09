package virt

import (
	"fmt"
	"strings"
	"testing"
)

func TestAddressOfAScreen(t *testing.T) {
	for s, want := range map[screen]string{
		{Socket: "/run/vnc"}:            "unix /run/vnc",
		{Host: "127.0.0.1", Port: 5901}: "tcp 127.0.0.1:5901",
		{Host: "0.0.0.0", Port: 5900}:   "tcp :5900",
		{Host: "fd00::1", Port: 5900}:   "tcp [fd00::1]:5900",
		{Port: -1}:                      "listens nowhere",
		{Port: 5900, Password: "a"}:     "has a password",
	} {
		if have := fmt.Sprintln(s.address()); !strings.Contains(have, want) {
			t.Errorf("%+v: %s", s, have)
		}
	}
}
