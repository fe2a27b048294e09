package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s moveService) Evacuate(ctx context.Context, q *v1.EvacuateRequest) (*v1.EvacuateResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	answer := &v1.EvacuateResponse{}
	plan := func(next *recordpb.Group) error {
		if err := checkLogMoves(next, q.Volumes); err != nil {
			return err
		}
		wish := layout.Evacuation{From: q.From, To: q.To, Remove: q.Remove}
		wish.Volumes = layout.WithCompanions(next, q.Volumes, len(q.From) > 0)
		changed, moves, err := wish.Plan(g.withZones(next), g.isOpen)
		for _, m := range moves {
			answer.Moves = append(answer.Moves, plexMove(next, m))
		}
		if err := adoptLayout(next)(changed, err); err != nil {
			return err
		}
		answer.Notes = g.zoneWarnings(g.Config(), next)
		return nil
	}
	action := "disk evacuate " + strings.Join(q.From, " ")
	if len(q.Volumes) > 0 {
		action = "volume move " + strings.Join(q.Volumes, " ")
	}
	if q.DryRun {
		return answer, plan(proto.CloneOf(g.Config()))
	}
	return answer, g.Edit(ctx, records.ByCaller(ctx, action), false, plan)
}

func plexMove(c *recordpb.Group, m layout.Move) *v1.PlexMove {
	move := &v1.PlexMove{Volume: c.Name + "/" + m.Volume.Name, Part: m.Part.Name, Plex: m.From.Number}
	if m.To != nil {
		move.From, move.To, move.Size = records.DiskNames(c, m.From), records.DiskNames(c, m.To), m.Part.Length
		return move
	}
	move.Partial = true
	move.Size = layout.Unvacated(&recordpb.Volume{Plexes: []*recordpb.Plex{m.From}, Vacates: m.Volume.Vacates})
	for _, d := range c.Disks {
		if records.ContainsID(m.Volume.Vacates, d.Id) && layout.PlexUses(m.From, d.Id) {
			move.From = append(move.From, d.Name)
		}
	}
	return move
}

// checkLogMoves refuses to move a log without mirrors away from its volume. It would get a mirror there again.
func checkLogMoves(c *recordpb.Group, names []string) error {
	for _, v := range c.Volumes {
		log := layout.ByID(c, v.Tracking.GetLog())
		if log != nil && log.Rules.GetMirrors() == 1 && slices.Contains(names, log.Name) &&
			!slices.Contains(names, v.Name) {
			return refused("log %s lies on the disks of volume %s: move that volume", log.Name, v.Name)
		}
	}
	return nil
}

// evacuateFailing disks, if the group allows it. Each volume moves on its own: one that finds no room holds no other
// back.
func (g *group) evacuateFailing(ctx context.Context) error {
	c := g.Config()
	var faults []error
	for _, d := range c.Disks {
		for _, v := range c.Volumes {
			if c.EvacuateFailing && d.Failing && layout.UsesDisk(v, d.Id) {
				faults = append(faults, g.evacuateVolume(ctx, v.Name, d.Name))
			}
		}
	}
	return errors.Join(faults...)
}

// evacuateVolume moves a volume off a failing disk.
func (g *group) evacuateVolume(ctx context.Context, volume, disk string) error {
	wish := layout.Evacuation{From: []string{disk}, Volumes: []string{volume}, Spares: true}
	if _, moves, err := wish.Plan(g.Config(), g.isOpen); len(moves) == 0 {
		return err
	}
	what := fmt.Sprintf("volume %s/%s leaves disk %s, which is failing", g.Config().Name, volume, disk)
	err := g.Edit(ctx, records.ByVold(what), false, func(next *recordpb.Group) error {
		changed, _, err := wish.Plan(g.withZones(next), g.isOpen)
		return adoptLayout(next)(changed, err)
	})
	if err == nil {
		g.m.announce("volume.evacuating", "%s", what)
	}
	return err
}

func (s moveService) ReportDisk(ctx context.Context, q *v1.ReportDiskRequest) (*v1.ReportDiskResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	if err := records.CheckAnnotations(q.Reason, nil); err != nil || q.Reason == "" {
		return nil, invalid("the reason must be one line of printable characters, of 1 to %d bytes",
			records.MaxAnnotation)
	}
	c := g.Config()
	i := slices.IndexFunc(c.Disks, func(d *recordpb.Disk) bool { return ondisk.IDOf(d.Id).String() == q.Disk })
	if i < 0 {
		return nil, notFound("group %s has no disk with the identity %q", c.Name, q.Disk)
	}
	if d := c.Disks[i]; !d.Failing {
		what := fmt.Sprintf("disk %s of group %s is failing: %s", d.Name, c.Name, q.Reason)
		err = g.Edit(ctx, records.ByCaller(ctx, what), false, func(next *recordpb.Group) error {
			if d := layout.DiskByID(next, d.Id); d != nil {
				d.Failing = true
			}
			return nil
		})
		g.tendWakeups++
		if err == nil {
			s.announce("volume.disk-failing", "%s", what)
		}
	}
	return &v1.ReportDiskResponse{}, err
}

// Health is what a machine knows about its disks beside their answers to Holdfast's requests.
type Health struct {
	// Failing returns the reasons, by path, why some of the devices are about to fail. Nil: nobody is asked.
	Failing func(ctx context.Context, paths []string) map[string]string
	Every   time.Duration
}

// keepCheckingHealth of this machine's disks. It reports to whichever node has their group, until that has answered.
func (m *Manager) keepCheckingHealth() {
	owed := map[ondisk.ID]string{}
	for m.Health.Failing != nil && m.Sleep(m.life, m.Health.Every) {
		var paths []string
		own := slices.DeleteFunc(m.set.LookAt(m.life, m.Machine.Paths()), func(d *session.Device) bool {
			return d.Err != nil || d.Own || !d.Taken()
		})
		for _, d := range own {
			paths = append(paths, d.Path)
		}
		reasons := m.Health.Failing(m.life, paths)
		for _, d := range own {
			if why := reasons[d.Path]; why != "" {
				owed[d.Disk] = why
			}
			if owed[d.Disk] == "" {
				continue
			}
			q := &v1.ReportDiskRequest{Group: d.GroupID().String(), Disk: d.Disk.String(), Reason: owed[d.Disk]}
			_, err := m.Do(m.life, Caller{Name: "vold"}, q)
			if m.warnOnce(err, "a disk is failing, and its group has not recorded that", "path", d.Path) == nil {
				delete(owed, d.Disk)
			}
		}
	}
}
