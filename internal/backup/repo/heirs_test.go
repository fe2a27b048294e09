package repo

import (
	"strings"
	"testing"
	"time"
)

func TestTheFormerSitesBackupsExpire(t *testing.T) {
	// A word is a day, and its letters are the sites that back up on it. The site w prunes at the end.
	for _, c := range []struct{ why, days, follows, stay string }{
		{"the former site's age", "e e e e w", "e", "e2 e3 w4"},
		{"its last one stays", "e e e w w w w", "e", "e2 w4 w5 w6"},
		{"a restored copy prunes only its own", "e e e w w w w", "", "e0 e1 e2 w4 w5 w6"},
		{"both serve", "e ew ew ew ew", "e", "e2 e3 e4 w2 w3 w4"},
		{"the other site's push out none of ours", "w w w e e e e", "e", "e3 e4 e5 e6 w0 w1 w2"},
	} {
		ctx, s := t.Context(), newMemory()
		r := newRepository(t, s, 0, Options{})
		start := s.now
		for i, sites := range strings.Fields(c.days) {
			s.now = start.AddDate(0, 0, i)
			for _, site := range strings.Split(sites, "") {
				s.now = s.now.Add(time.Minute)
				q := Request{Summary: Summary{Series: site, Name: site + string(rune('0'+i)), Taken: s.now}}
				if site == "w" {
					q.Follows = c.follows
				}
				must(r.Backup(ctx, q))
			}
		}
		must(r.Prune(ctx, Pruning{Keep: must(ParseKeep("3d")), Series: []string{"w"}}))
		var stay []string
		for _, b := range must(r.List(ctx)) {
			stay = append(stay, b.Name)
		}
		if got := strings.Join(stay, " "); got != c.stay {
			t.Errorf("%s: %s stay, instead of %s", c.why, got, c.stay)
		}
	}
}
