package manager

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A forced start keeps all that an unfinished copy has, and warns of the rest.
func TestForcedStartZeroesNothing(t *testing.T) {
	for want, detached := range map[string]bool{"was never complete": false, "may never have been complete": true} {
		t.Run(want, func(t *testing.T) {
			s := slowCountry(t).site("east", false, 2)
			s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 48 * mib, Rules: rulesOnDisks("data01")})
			s.put("v", 0, 48, 'a')
			s.do(&v1.SetVolumeRequest{Volume: "data/v", CopyRate: new(int64(mib))})
			s.do(&v1.AddMirrorRequest{Volume: "data/v", Disks: []string{"data02"}})
			s.c.runFor(24*time.Second, nil)
			if detached {
				s.do(&v1.SetPlexRequest{Volume: "data/v", Plex: 1})
				s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 44 * mib, Force: true})
			}
			s.kill("/d0")
			s.do(&v1.SetDiskRequest{Group: "data", Disk: "data02", Reserve: new(true)}) // a change finds the disk dead
			s.c.runFor(time.Minute, nil)

			var refusal error
			start := &v1.StartVolumeRequest{Volume: "data/v"}
			s.Go(func() { _, refusal = s.m.Do(context.Background(), Caller{}, start) })
			s.c.runFor(time.Minute, func() bool { return refusal != nil })
			started := s.do(&v1.StartVolumeRequest{Volume: "data/v", Force: true}).(*v1.StartVolumeResponse)
			for _, text := range []string{fmt.Sprint(refusal), fmt.Sprint(started.Volume.Conditions)} {
				if !strings.Contains(text, want) || !strings.Contains(text, "a deleted volume's data") {
					t.Errorf("no warning: %s", text)
				}
			}
			if got := s.content("v"); !strings.HasPrefix(got, "aaaaaaaa") {
				t.Errorf("UNSAFE: the volume has %q", got)
			}
		})
	}
}
