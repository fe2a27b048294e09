package storage

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestCFSTakesOneLabel(t *testing.T) {
	const label = "system_u:object_r:httpd_sys_content_t:s0"
	for options, want := range map[string]string{
		"ro":                                        "",
		"ro,context=" + label:                       label,
		"context=" + label + ",ro":                  label,
		`nodev,context="` + label + `:c1,c2",ro`:    label + ":c1,c2",
		"ro,context=httpd_sys_content_t":            "refused",
		"ro,fscontext=" + label:                     "refused",
		"context=" + label + ",ro,context=" + label: "refused",
	} {
		flags, got, err := cfsOptions(options)
		if err != nil {
			got = "refused"
		}
		if got != want || flags&unix.MS_RDONLY == 0 {
			t.Errorf("%s gives %q and the flags %x: %v", options, got, flags, err)
		}
	}
}
