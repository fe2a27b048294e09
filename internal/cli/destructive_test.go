package cli

import (
	"cmp"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/lockdiskcmd"
)

func TestDangersNameCommandsAndFlags(t *testing.T) {
	root := Command(kit.Streams{}, lockdiskcmd.Command())
	for _, d := range dangers {
		c, rest, err := root.Find(strings.Fields(d.command))
		if err != nil || len(rest) > 0 {
			t.Errorf("there is no command %s", d.command)
		} else if _, err := c.Flags().GetBool(cmp.Or(d.flag, "yes")); err != nil {
			t.Errorf("%s: %v", d.command, err)
		}
	}
}

func TestOnlyPeopleAreAsked(t *testing.T) {
	for _, c := range []struct {
		line, answer      string
		typed, asks, acts bool
	}{
		{"volume delete data/web", "", false, false, true},
		{"volume delete data/web", "", true, true, false},
		{"volume delete data/web", "no\n", true, true, false},
		{"volume delete data/web", "yes\n", true, true, true},
		{"volume delete data/web --yes", "", true, false, true},
		{"snapshot delete data/web.a --dry-run", "", true, false, true},
		{"node leave n2 --remove", "", true, true, false},
		{"disk clear /x", "", true, false, true},
		{"disk clear /x --force", "\n", true, true, false},
	} {
		var errs strings.Builder
		streams := kit.Streams{In: strings.NewReader(c.answer), Out: io.Discard, Err: &errs,
			Typed: func() bool { return c.typed }}
		nobody := filepath.Join(t.TempDir(), "api.sock")
		Main(t.Context(), streams, append(strings.Fields(c.line), "--api", nobody))
		asked, acted := strings.Contains(errs.String(), "Go ahead?"), strings.Contains(errs.String(), "vold.sock")
		if asked != c.asks || acted != c.acts {
			t.Errorf("%+v: %s", c, &errs)
		}
	}
}
