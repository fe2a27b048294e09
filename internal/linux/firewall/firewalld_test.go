package firewall

import (
	"testing"

	"github.com/godbus/dbus/v5"
)

func TestOnlyTheCodeOfAnErrorCounts(t *testing.T) {
	for _, c := range []struct {
		name, body string
		want       bool
	}{
		{exceptionName, "ALREADY_ENABLED", true},
		{exceptionName, "ALREADY_ENABLED: '80:tcp' already in 'public'", true},
		{exceptionName, "INVALID_ZONE: ALREADY_ENABLED", false},
		{"org.freedesktop.DBus.Error.Failed", "ALREADY_ENABLED", false},
	} {
		err := store(&dbus.Call{Err: dbus.Error{Name: c.name, Body: []any{c.body}}}, nil)
		if got := says(err, "ALREADY_ENABLED"); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
