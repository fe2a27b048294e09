package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// Each copy has a physical replication slot for each other copy, so whichever is promoted has kept the log for the
// rest. A standby moves its slots to where the primary has them. The agent enforces its limit by itself, since
// max_slot_wal_keep_size would break the user's slots as well.

const (
	slotPrefix      = "holdfast_"
	syncSlotsOption = "--sync_replication_slots=on"
)

var notInSlotName = regexp.MustCompile(`[^a-z0-9_]`)

// slotName is the slot of a node. Slots have short names of few characters.
func slotName(node string) string {
	const room = 40
	name := notInSlotName.ReplaceAllString(strings.ToLower(node), "_")
	if name == node && len(name) <= room {
		return slotPrefix + name
	}
	return fmt.Sprintf("%s%.*s_%08x", slotPrefix, room, name, crc32.ChecksumIEEE([]byte(node)))
}

func (p postgres) slotLimit() uint64 { return uint64(attr.Number(p.Attributes["SlotLimitMB"])) << 20 }

func (p postgres) usesSlots() bool { return p.slotLimit() > 0 && slices.Contains(p.nodes, p.Host.Node) }

// wantedSlots are the slots that this copy shall have.
func (p postgres) wantedSlots() []string {
	var names []string
	for _, node := range p.nodes {
		if node != p.Host.Node && p.usesSlots() {
			names = append(names, slotName(node))
		}
	}
	return names
}

// slotOptions come last on the command line, so the user's primary_slot_name never counts: a new primary lacks it.
func (p postgres) slotOptions(ctx context.Context) ([]string, error) {
	if !p.usesSlots() || p.memory().noSlot {
		return []string{"--primary_slot_name="}, nil
	}
	options := []string{"--primary_slot_name=" + slotName(p.Host.Node)}
	room, err := p.configured(ctx, "max_replication_slots")
	if err != nil {
		return nil, err
	}
	needed := len(p.nodes)
	existing, _ := os.ReadDir(p.inData("pg_replslot"))
	for _, e := range existing {
		if !slices.Contains(p.wantedSlots(), e.Name()) {
			needed++
		}
	}
	if attr.Number(room) < needed {
		options = append(options, fmt.Sprintf("--max_replication_slots=%d", needed))
	}
	if p.version() < 17 {
		return options, nil
	}
	level, err := p.configured(ctx, "wal_level")
	if level == "logical" {
		options = append(options, syncSlotsOption, "--hot_standby_feedback=on")
	}
	return options, err
}

// slot is a replication slot of this server.
type slot struct {
	name            string
	active, logical bool
	// restart is the oldest position that it keeps; 0: none, as when it is invalidated.
	restart uint64
	// kept is the amount of log from there on; 0 if the last checkpoint needs all of that anyway.
	kept uint64
	// holdsRows: it keeps old rows from vacuum.
	holdsRows bool
	// failover: it is to be copied to the standbys. synced: it is such a copy.
	failover, synced bool
}

func (s slot) managed() bool { return !s.logical && strings.HasPrefix(s.name, slotPrefix) }

// The columns that later versions have added are read through JSON.
const slotsQuery = `SELECT slot_name, active, slot_type = 'logical',
	CASE WHEN wal_status <> 'lost' THEN restart_lsn END, xmin IS NOT NULL,
	to_jsonb(s) ->> 'failover', to_jsonb(s) ->> 'synced',
	CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END,
	(pg_control_checkpoint()).redo_lsn
	FROM pg_replication_slots s WHERE NOT temporary ORDER BY 1`

func (p postgres) slots(ctx context.Context) ([]slot, error) {
	rows, err := p.query(ctx, slotsQuery)
	if err != nil {
		return nil, err
	}
	return parseSlots(rows)
}

func parseSlots(rows [][]string) ([]slot, error) {
	var slots []slot
	for _, f := range rows {
		if len(f) != 9 {
			return nil, fmt.Errorf("psql answers %q", f)
		}
		s := slot{name: f[0], active: f[1] == "t", logical: f[2] == "t", restart: lsnOrZero(f[3]),
			holdsRows: f[4] == "t", failover: f[5] == "true", synced: f[6] == "true"}
		if end, redo := lsnOrZero(f[7]), lsnOrZero(f[8]); s.restart > 0 && s.restart < min(end, redo) {
			s.kept = end - s.restart
		}
		slots = append(slots, s)
	}
	return slots, nil
}

// onSlot is a statement that calls a function for a slot, if that is there and fulfils a condition.
func onSlot(name, call, condition string) string {
	return fmt.Sprintf("SELECT %s FROM pg_replication_slots WHERE slot_name = %s AND %s", call, literal(name),
		condition)
}

func dropSlot(name string) string {
	return onSlot(name, "pg_drop_replication_slot(slot_name)", "NOT active")
}

// keepSlots makes, drops and remakes the managed slots. following: it is a standby that receives the log.
func (p postgres) keepSlots(ctx context.Context, slots []slot, following bool) error {
	wanted := p.wantedSlots()
	var statements []string
	for _, s := range slots {
		if !s.managed() || len(p.nodes) == 0 {
			continue
		}
		switch {
		case !slices.Contains(wanted, s.name), s.restart == 0:
		case following && s.holdsRows && !s.active: // from its time as the primary; that would never end
		case s.kept > p.slotLimit():
			if !following {
				p.warn("resource.slot", "slot %s keeps %s of log, more than SlotLimitMB, and is reset: its copy may "+
					"have to be made anew", s.name, human.Size(int64(s.kept)))
			}
			statements = append(statements, onSlot(s.name, "pg_terminate_backend(active_pid), pg_sleep(0.05)",
				"active"))
		default:
			continue
		}
		statements = append(statements, dropSlot(s.name))
	}
	for _, name := range wanted {
		if len(statements) > 0 || !slices.ContainsFunc(slots, func(s slot) bool { return s.name == name }) {
			statements = append(statements, fmt.Sprintf("SELECT pg_create_physical_replication_slot(%[1]s, true) "+
				"WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = %[1]s)", literal(name)))
		}
	}
	if err := p.runAll(ctx, statements); err != nil {
		return fmt.Errorf("it keeps no log for the other copies: %w", err)
	}
	return nil
}

// primarySlots are the primary's slots, by name; nil if it does not tell them.
func (p postgres) primarySlots(ctx context.Context, endpoint string) map[string]slot {
	byName := map[string]slot{}
	rows, err := p.askPrimary(ctx, endpoint, slotsQuery)
	if err == nil {
		slots, err := parseSlots(rows)
		if err != nil {
			return nil
		}
		for _, s := range slots {
			byName[s.name] = s
		}
		return byName
	}
	if !cannotConnect(err) || p.version() < 15 {
		return nil
	}
	for _, name := range p.wantedSlots() {
		rows, err := p.askReplication(ctx, endpoint, "READ_REPLICATION_SLOT "+name)
		if err != nil {
			return nil
		}
		if len(rows) == 1 && len(rows[0]) == 3 {
			byName[name] = slot{name: name, restart: lsnOrZero(rows[0][1])}
		}
	}
	return byName
}

// followSlots moves the slots of a standby along with those of its primary. If that does not tell them, they keep as
// much as the limit allows.
func (p postgres) followSlots(ctx context.Context, slots []slot, endpoint string) error {
	if !p.usesSlots() {
		return nil
	}
	onPrimary := p.primarySlots(ctx, endpoint)
	if onPrimary == nil {
		return nil
	}
	p.memory().failoverSlots = failoverSlots(slices.Collect(maps.Values(onPrimary)))
	statements := p.yieldFailoverSlots(slots, onPrimary)
	for _, s := range slots {
		if !s.managed() {
			continue
		}
		// The primary has no slot for itself. After a rewind, it replays from a checkpoint that both have.
		target := "(pg_control_checkpoint()).redo_lsn"
		if restart := onPrimary[s.name].restart; restart > 0 {
			target = fmt.Sprintf("least('%s', pg_last_wal_replay_lsn())", formatLSN(restart))
		}
		statements = append(statements, onSlot(s.name, "pg_replication_slot_advance(slot_name, "+target+")",
			"NOT active AND restart_lsn < "+target))
	}
	return p.runAll(ctx, statements)
}

// runAll runs statements whose answers do not matter.
func (p postgres) runAll(ctx context.Context, statements []string) error {
	if len(statements) == 0 {
		return nil
	}
	_, err := p.query(ctx, statements...)
	return err
}

// claimSlot makes this copy's slot on a primary that lacks it, as one does that an earlier release manages.
func (p postgres) claimSlot(ctx context.Context, primary primaryServer) (full bool) {
	if !p.usesSlots() {
		return false
	}
	_, err := p.askReplication(ctx, primary.endpoint,
		"CREATE_REPLICATION_SLOT "+slotName(p.Host.Node)+" PHYSICAL RESERVE_WAL")
	return serverSays(err, "max_replication_slots")
}

// abandonedLog is how much a slot of the user may keep without a consumer before that is reported.
const abandonedLog = 1 << 30

// abandonedSlots reports the user's slots that fill the disk.
func (p postgres) abandonedSlots(slots []slot) error {
	limit := min(abandonedLog, cmp.Or(p.slotLimit(), abandonedLog))
	m := p.memory()
	before := maps.Clone(m.warned)
	clear(m.warned)
	var errs []error
	for _, s := range slots {
		if s.managed() || s.placeholder() || s.active || s.synced || s.kept <= limit {
			continue
		}
		err := fmt.Errorf("nobody reads slot %[1]s, which keeps %[2]s of log: start its consumer, or run "+
			"SELECT pg_drop_replication_slot('%[1]s')", s.name, human.Size(int64(s.kept)))
		if !before[s.name] {
			p.warn("resource.slot", "%v", err)
		}
		m.warned[s.name] = true
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// tendPrimary does the regular work on a primary. promoted: just now, so no standby has found it yet.
func (p postgres) tendPrimary(ctx context.Context, promoted bool) error {
	if err := p.acceptAsPrimary(); err != nil {
		return err
	}
	slots, err := p.slots(ctx)
	if err != nil {
		return err
	}
	p.memory().failoverSlots = failoverSlots(slots)
	return errors.Join(p.keepSlots(ctx, slots, false), p.runAll(ctx, p.dropPlaceholders(slots, nil)),
		p.holdBackConsumers(slots, promoted), p.serveRewinds(ctx), p.abandonedSlots(slots))
}

// tendStandby does the regular work on a standby. sender is the endpoint that it receives the log from, if any.
func (p postgres) tendStandby(ctx context.Context, sender string) error {
	slots, err := p.slots(ctx)
	if err != nil {
		return err
	}
	errs := []error{p.keepSlots(ctx, slots, sender != ""), p.holdBackConsumers(slots, true), p.abandonedSlots(slots)}
	if sender != "" {
		errs = append(errs, p.followSlots(ctx, slots, sender), p.archiveRest(ctx), p.reportMissingSlots(ctx))
	}
	return errors.Join(errs...)
}
