package external

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestImportOCFRefuses(t *testing.T) {
	for name, want := range map[string]string{
		"heartbeat:IPaddr3":  "there is IPaddr, IPaddr2",
		"nobody:IPaddr2":     "resource-agents",
		"heartbeat:../Dummy": "does not name an agent",
		":":                  "does not name an agent",
		"":                   "does not name an agent",
	} {
		if _, _, err := ImportOCF(t.Context(), name, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := ImportOCF(t.Context(), "conntrackd", true); err == nil ||
		!strings.Contains(err.Error(), "--plain") {
		t.Error(err)
	}
	if typ, notes, err := ImportOCF(t.Context(), "Stateful", true); err != nil || typ.Promotable || len(notes) != 1 ||
		!strings.Contains(notes[0], "plain mode only") {
		t.Errorf("%v, %v", notes, err)
	}
}

// Every agent of the package can be read, and what comes out is a valid type.
func TestImportOCFAll(t *testing.T) {
	n := 0
	for _, e := range agenttest.Must(os.ReadDir(filepath.Join(host.DefaultOCFRoot, "resource.d", "heartbeat"))) {
		if strings.HasPrefix(e.Name(), ".") || slices.Contains([]string{"conntrackd", "mpathpersist", "sg_persist"},
			e.Name()) {
			continue
		}
		typ, _, err := ImportOCF(t.Context(), e.Name(), true)
		if err != nil {
			t.Errorf("%s: %v", e.Name(), err)
			continue
		}
		n++
		checkImported(t, typ)
	}
	if n < 100 {
		t.Errorf("only %d agents", n)
	}
}

func checkImported(t *testing.T, typ *v1.ResourceType) {
	t.Helper()
	seen := map[string]bool{}
	for _, a := range typ.GetAttributes() {
		if seen[a.GetName()] || !ocfParameterName.MatchString(a.GetName()) {
			t.Errorf("%s: attribute %q", typ.GetName(), a.GetName())
		}
		seen[a.GetName()] = true
		for _, v := range append(slices.Clone(a.GetWords()), a.GetDefault()) {
			if err := attr.CheckValue(a.GetKind(), v); v != "" && err != nil {
				t.Errorf("%s: %s: %v", typ.GetName(), a.GetName(), err)
			}
		}
		if len(a.GetDescription()) > 3*maxSentence {
			t.Errorf("%s: %s has %d characters of description", typ.GetName(), a.GetName(), len(a.GetDescription()))
		}
	}
	for _, d := range []time.Duration{typ.GetLimits().GetOnlineTimeout().AsDuration(),
		typ.GetLimits().GetMonitorInterval().AsDuration()} {
		if d < 0 || d > 24*time.Hour || d > 0 && d < time.Second {
			t.Errorf("%s: a limit of %s", typ.GetName(), d)
		}
	}
	if !ocfTypeName.MatchString(typ.GetName()) {
		t.Errorf("type %q", typ.GetName())
	}
}

// Agents that describe themselves badly.
func TestImportOCFBadAgents(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "resource.d", "test")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ script, want string }{
		"silent":  {"#!/bin/sh\n", "printed no meta-data"},
		"failing": {"#!/bin/sh\necho no such thing >&2\nexit 3\n", "exited with status 3: no such thing"},
		"talking": {"#!/bin/sh\necho hello\n", `something other than meta-data: "hello"`},
		"broken":  {"#!/bin/sh\necho '<resource-agent><parameters>'\n", "not well-formed"},
		"endless": {"#!/bin/sh\nexec yes '<resource-agent>'\n", "prints more than 1024 KiB"},
		"bomb": {"#!/bin/sh\necho '<!DOCTYPE x [<!ENTITY a " +
			"\"aa\">]><resource-agent><longdesc>&a;</longdesc></resource-agent>'\n", "not well-formed"},
		"foreign": {"#!/bin/sh\necho '<?xml version=\"1.0\" encoding=\"koi8-r\"?><resource-agent/>'\n", "koi8-r"},
		"other":   {"#!/bin/sh\necho '<html/>'\n", "not well-formed"},
		"strange": {"#!/no/such/shell\n", "interpreter"},
		"forking": {"#!/bin/sh\nsh -c 'sleep 1000; :' $0 &\necho '<resource-agent/>'\n", ""},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(c.script), 0o755); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		_, _, err := importOCF(t.Context(), root, "test:"+name, false)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v", name, err)
		}
		if d := time.Since(begin); d > metadataTime {
			t.Errorf("%s: took %s", name, d)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "hanging"), []byte("#!/bin/sh\nsleep 1000\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, _, err := importOCF(ctx, root, "test:hanging", false); err == nil ||
		!strings.Contains(err.Error(), "does not end") {
		t.Error(err)
	}
	for _, p := range agenttest.Must(filepath.Glob("/proc/[0-9]*/cmdline")) {
		if b, err := os.ReadFile(p); err == nil && strings.Contains(string(b), root) {
			t.Errorf("%s still runs: %q", p, b)
		}
	}
}
