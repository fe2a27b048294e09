//go:build linux

package vold

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestSiteLeavesTogether is R 11.06. A database writes its log and then its data. The log's disk at one site fails, so
// the data's disk there must not get what follows. The site's copies return only together.
func TestSiteLeavesTogether(t *testing.T) {
	h := newHost(t)
	s := newShaky(h)
	path, files := filepath.Join(s.mount, "disk"), h.files("a", "b")
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 128 << 20})
	disks := []string{"east1=" + path, "east2=" + files[0], "west=" + files[1]}
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: disks})
	consistent := &v1.SetDiskGroupRequest{Name: "g", SiteConsistent: new(true)}
	refuses(h, "--domain site=NAME", h.groups.Set, consistent)
	for _, disk := range []string{"east1", "east2", "west"} {
		do(h, h.groups.SetDisk, &v1.SetDiskRequest{Group: "g", Disk: disk, Domains: []string{"site=" + disk[:4]}})
	}
	do(h, h.groups.Set, consistent)
	h.filled("g", "log", "east1", "west")
	h.filled("g", "data", "east2", "west")
	h.filled("g", "scratch", "east2")
	east := func(volume string) *v1.PlexInfo {
		plexes := h.volume(volume).Plexes
		return plexes[slices.IndexFunc(plexes, func(p *v1.PlexInfo) bool { return p.Disks[0] != "west" })]
	}

	s.leave()
	h.io("log", "write -P 0xa7 0 4k", "flush")
	if p := east("data"); p.State != "stale" {
		t.Fatalf("UNSAFE: the log has gone on without the site, and the data's copy there is %s", p.State)
	}
	t.Log(h.volume("data").Conditions)
	h.io("data", "write -P 0xa7 0 4k", "flush")
	h.until("vold has looked for the disk", func() bool {
		return strings.Contains(strings.Join(h.volume("log").Conditions, ""), "disk east1 is missing")
	})
	h.intact("g/scratch") // its only copy stays
	if p := east("data"); p.State != "stale" {
		t.Errorf("the data's copy is %s without the log's", p.State)
	}
	s.back()
	h.becomes("log", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.becomes("data", v1.VolumeState_VOLUME_STATE_HEALTHY)

	isNamed := func() bool {
		return strings.Contains(strings.Join(h.volume("data").Conditions, ""), "not at two sites")
	}
	before := isNamed()
	do(h, h.groups.SetDisk, &v1.SetDiskRequest{Group: "g", Disk: "east2", Domains: []string{"site=west"}})
	if before || !isNamed() {
		t.Errorf("a mirror within one site has the conditions %q", h.volume("data").Conditions)
	}
}
