package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/writeload"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// guardEvery is how often the locks of groups are read. A host that takes a group by force waits three times as
// long before it uses it.
const guardEvery = time.Second

// A Manager has the disk groups of one machine.
type Manager struct {
	Config
	life    context.Context
	began   time.Duration
	set     *session.Set
	iod     *dataPath
	cluster *cluster
	// node is the manager as its parts see it.
	node      *core.Node
	freezes   *freezing.Service
	snapshots *snapshotting.Node
	sites     *replication.Node
	// keys is nil without a KeyStore.
	keys *unlocking.Keys

	// admin is held while a group is imported or deported, or a disk is prepared. Take it before a group's locks.
	admin fiber.Lock
	// routing is held while iod gets the paths of disks, so that older settings cannot overtake newer ones.
	routing fiber.Lock
	// disabling is held while a path is disabled, so that two commands cannot each rely on the other's path.
	disabling fiber.Lock
	// groups are those that are imported here, sorted by name.
	groups   []*group
	expected *expectedGroups
	cuts     cuts
	// awaited groups are shared, and a vold before this one had them. This one imports them once it can write their
	// records. iod serves them meanwhile.
	awaited []*session.SharedGroup
	// surveyed is true once awaited follows from the cluster's records, and not only from this machine's disks.
	surveyed bool
	// givenUp are shared groups that this vold has lost or let go of: their cluster places them.
	givenUp map[ondisk.ID]bool
	// reported has the last error that was logged for each subject.
	reported map[string]string
	loads    *writeload.Recorder
	devices  deviceWork
}

// New returns a manager that works until life ends, once it is started.
func New(life context.Context, c Config) *Manager {
	m := &Manager{
		Config: c, life: life, began: c.Now(), givenUp: map[ondisk.ID]bool{}, reported: map[string]string{},
		cuts: cuts{}, expected: newExpectedGroups(c.Expected),
	}
	m.loads = writeload.New(&m.Env, loadedMachine{m})
	m.iod = &dataPath{m: m}
	if c.KeyStore != nil {
		m.keys = unlocking.New(life, c.Scheduler, c.KeyStore)
	}
	m.devices = deviceWork{preferred: map[string]string{}}
	m.cluster = &cluster{
		m: m, listed: map[string][16]byte{}, orphans: map[ondisk.ID]time.Duration{}, claiming: map[ondisk.ID]bool{},
		handingOver: map[ondisk.ID]int{}, closing: map[string]int{}, detaching: map[string]int{},
	}
	m.addParts()
	m.set = session.New(session.Options{
		Env: c.Env, Host: c.Host, Devices: c.Machine, Cluster: m.cluster, Seize: m.revokeBeforeImport,
		GiveWay: 3 * guardEvery,
	})
	return m
}

// Start the manager. It returns when the groups that this host had for itself are imported again.
func (m *Manager) Start() {
	if m.Paths != nil {
		_, _ = m.Paths.Survey(false) // iod must lock all paths of a disk at once; keepRouting reports errors
		m.Go(m.keepRouting)
	}
	m.Go(m.cluster.keepSharing)
	m.Go(m.cluster.keepAbandoning)
	m.autoimport(m.life)
	m.Go(m.keepImporting)
	if m.Sites != nil {
		m.Go(m.sites.Run)
	}
	m.Go(m.keepCheckingHealth)
	m.Go(m.cluster.keepFollowing)
	if m.keys != nil {
		m.Go(m.keepOfferingKeys)
		m.Go(m.keepSweepingKeys)
	}
	if m.LoadFiles != nil {
		m.Go(m.keepSampling)
	}
}

// Close the groups after the end of the manager's life. They stay this host's, and iod serves on.
func (m *Manager) Close() {
	m.loads.Save()
	defer m.Lock(&m.admin)()
	for _, g := range m.imported() {
		unlock := m.Lock(&g.change)
		g.Close()
		unlock()
	}
}

// warnOnce logs an error unless it is the one last logged for this subject, and returns it. A nil error resets that.
func (m *Manager) warnOnce(err error, text string, args ...any) error {
	subject := text + fmt.Sprint(args...)
	switch {
	case err == nil:
		delete(m.reported, subject)
	case m.reported[subject] != err.Error() && m.life.Err() == nil:
		m.reported[subject] = err.Error()
		m.Log.Warn(text, append(args, "error", err)...)
	}
	return err
}

// announce something in the log and as an event.
func (m *Manager) announce(code, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	m.Log.Warn(message, "code", code)
	m.Event(code, message)
}

// imported groups, as a list that stays as it is while its user waits.
func (m *Manager) imported() []*group { return slices.Clone(m.groups) }

// lookup returns the imported group with a name or identity, or nil.
func (m *Manager) lookup(name string) *group {
	for _, g := range m.groups {
		if g.Config().Name == name || g.ID().String() == name {
			return g
		}
	}
	return nil
}

// group is lookup for a command.
func (m *Manager) group(name string) (*group, error) {
	if g := m.lookup(name); g != nil {
		return g, nil
	}
	return nil, m.noGroup(name)
}

func (m *Manager) noGroup(name string) error {
	if m.awaits(name) != nil {
		return errAwaited
	}
	return notFound("%s", notImported(name))
}

func notImported(group string) string {
	return fmt.Sprintf("disk group %s is not imported here: run holdfast dg import %[1]s; holdfast dg list shows "+
		"the groups that this machine sees", group)
}

// find a volume by "GROUP/VOLUME", or by its name where only one group has it.
func (m *Manager) find(name string) (*group, *recordpb.Volume, error) {
	groupName, volume, full := strings.Cut(name, "/")
	if !full {
		groupName = ""
		volume = name
	}
	var groups []*group
	var found *recordpb.Volume
	for _, g := range m.groups {
		if v := layout.Find(g.Config(), volume); v != nil && (!full || g.Config().Name == groupName) {
			groups, found = append(groups, g), v
		}
	}
	switch {
	case len(groups) == 1:
		return groups[0], found, nil
	case len(groups) > 1:
		return nil, nil, refused("%d groups have a volume %s: write GROUP/%s", len(groups), name, name)
	case m.awaits(groupName) != nil:
		return nil, nil, errAwaited
	case full && m.lookup(groupName) == nil:
		return nil, nil, notFound("there is no volume %s on this machine, since %s", name, notImported(groupName))
	}
	return nil, nil, notFound("there is no volume %s on this machine; holdfast volume list shows them", name)
}

func (m *Manager) newID() []byte {
	id := m.NewID()
	return id[:]
}
