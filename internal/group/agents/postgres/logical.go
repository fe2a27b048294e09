package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
)

// Logical slots that survive a change of the primary. From version 17 on, a standby copies each slot that has
// failover = true. But it keeps its copy only if it has protected the rows and the log from the slot's position on.

// placeholderPrefix begins the name of a slot that protects them on a former primary, until that has its copy.
const placeholderPrefix = slotPrefix + "placeholder_"

func placeholderFor(name string) string {
	return fmt.Sprintf("%s%08x", placeholderPrefix, crc32.ChecksumIEEE([]byte(name)))
}

func (s slot) placeholder() bool { return s.logical && strings.HasPrefix(s.name, placeholderPrefix) }

// failoverSlots are the names of those slots that are to survive, and are still valid.
func failoverSlots(slots []slot) []string {
	var names []string
	for _, s := range slots {
		if s.failover && s.restart > 0 {
			names = append(names, s.name)
		}
	}
	slices.Sort(names)
	return names
}

// yieldFailoverSlots returns the statements that let a former primary copy the slots which have moved to its successor.
// Each original is in the way of its copy, so a placeholder replaces it.
func (p postgres) yieldFailoverSlots(slots []slot, onPrimary map[string]slot) []string {
	const hasRoom = "(SELECT count(*) FROM pg_replication_slots) + 2 <= current_setting('max_replication_slots')::int"
	var statements []string
	for _, s := range slots {
		if _, moved := onPrimary[s.name]; !moved || !s.failover || s.synced {
			continue
		}
		placeholder := placeholderFor(s.name)
		if s.restart > 0 {
			call := fmt.Sprintf("pg_copy_logical_replication_slot(slot_name, %s)", literal(placeholder))
			statements = append(statements, dropSlot(placeholder), onSlot(s.name, call, hasRoom))
		}
		statements = append(statements, dropSlot(s.name))
	}
	var awaited []string
	for _, name := range p.memory().failoverSlots {
		if !slices.ContainsFunc(slots, func(s slot) bool { return s.name == name && s.synced }) {
			awaited = append(awaited, name)
		}
	}
	return append(statements, p.dropPlaceholders(slots, awaited)...)
}

// dropPlaceholders returns the statements that drop all placeholders, except those for the awaited slots.
func (p postgres) dropPlaceholders(slots []slot, awaited []string) []string {
	var statements []string
	for _, s := range slots {
		needed := slices.ContainsFunc(awaited, func(name string) bool { return placeholderFor(name) == s.name })
		if s.placeholder() && (!needed || s.kept > p.slotLimit()) {
			statements = append(statements, dropSlot(s.name))
		}
	}
	return statements
}

// holdBackConsumers keeps the consumers of failover slots behind the standbys, or they would have seen commits that a
// failover loses. They wait for each slot that is named, so a primary names only those in use. A standby names all, for
// the first seconds after its promotion.
func (p postgres) holdBackConsumers(slots []slot, all bool) error {
	const setting = "synchronized_standby_slots"
	if p.version() < 17 || !p.usesSlots() {
		return nil
	}
	old, _, err := p.inAutoConf(setting)
	if err != nil || old == "" && !slices.ContainsFunc(slots, func(s slot) bool { return s.failover }) {
		return err
	}
	named := strings.FieldsFunc(old, func(r rune) bool { return strings.ContainsRune(`'", `, r) })
	var names []string
	for _, s := range slots {
		if s.managed() && (s.active || all) || !s.logical && s.active && slices.Contains(named, s.name) {
			names = append(names, s.name)
		}
	}
	return p.configure(setting, strings.Join(names, ","))
}

// missingSlots are the primary's failover slots that this standby would not have after its promotion.
func (p postgres) missingSlots(ctx context.Context) ([]string, error) {
	if p.version() < 17 {
		return nil, nil
	}
	// A copy stays temporary as long as its consumer is behind what this standby has protected.
	rows, err := p.query(ctx, `SELECT slot_name, temporary
		FROM pg_replication_slots WHERE failover AND (temporary OR invalidation_reason IS NULL)`)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(p.memory().failoverSlots)
	for _, f := range rows {
		names = slices.DeleteFunc(names, func(name string) bool { return name == f[0] })
		if f[len(f)-1] == "t" {
			names = append(names, f[0])
		}
	}
	slices.Sort(names)
	return names, nil
}

// slotHazard says what a promotion without these slots means; empty: there are none.
func slotHazard(missing []string) string {
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("it lacks the logical slot %s until the slot's consumer has caught up",
		strings.Join(missing, ", "))
}

func (p postgres) reportMissingSlots(ctx context.Context) error {
	names, err := p.missingSlots(ctx)
	if len(names) == 0 {
		return err
	}
	return errors.New(slotHazard(names))
}
