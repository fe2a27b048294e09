package firewall

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/ledger"
)

// A Ledger knows which rules of firewalld were added for which service. docs/formats/services.md describes its file.
type Ledger struct {
	// StateDir of the node.
	StateDir string
}

// ledgerLock is held from reading the file until the firewall is as the file says. Only clusterd writes it.
var ledgerLock sync.Mutex

// entries are the rules of each service.
type entries map[string][]*v1.FirewallRule

func (l Ledger) path() string { return filepath.Join(l.StateDir, "firewall.json") }

func (l Ledger) read() (entries, error) {
	return ledger.Read[*v1.FirewallRule](l.path(), "close the ports of deleted services")
}

func (l Ledger) write(all entries) error { return ledger.Write(l.path(), all) }

// ofOthers are the rules of all services but one. That one can't rely on them: they go with their services.
func (all entries) ofOthers(service string) (rules []*v1.FirewallRule) {
	for name, own := range all {
		for _, r := range own {
			if name != service && !hasRule(all[service], r) {
				rules = append(rules, r)
			}
		}
	}
	return rules
}

// Opened returns the rules that were added for a service.
func (l Ledger) Opened(service string) ([]*v1.FirewallRule, error) {
	all, err := l.read()
	return all[service], err
}

// needed returns the rules that a service still lacks.
func (all entries) needed(f *Firewalld, service string, openings []opening) (rules []*v1.FirewallRule, err error) {
	j, err := f.judgeWithout(all.ofOthers(service), openings)
	for _, g := range j.Gaps {
		if g.refusal == nil && !hasRule(rules, g.rule()) {
			rules = append(rules, g.rule())
		}
	}
	return rules, err
}

// enter notes a rule for a service. A reload makes a running rule of a permanent one, so it notes that too, unless
// somebody has added it already.
func (all entries) enter(f *Firewalld, service string, r *v1.FirewallRule) error {
	if !hasRule(all[service], r) {
		all[service] = append(all[service], r)
	}
	zone, err := f.settings(item{kind: "zone", name: r.GetZone()})
	running := &v1.FirewallRule{Zone: r.GetZone(), Text: r.GetText(), Purpose: r.GetPurpose()}
	if !hasRule(all[service], running) && !slices.Contains(zone.list("rules_str"), r.GetText()) {
		all[service] = append(all[service], running)
	}
	return err
}

// Open adds the rules that a service lacks, and checks the result.
func (l Ledger) Open(ctx context.Context, service string, q []*v1.Opening) error {
	openings, err := readOpenings(q)
	if err != nil {
		return err
	}
	ledgerLock.Lock()
	defer ledgerLock.Unlock()
	all, err := l.read()
	if err != nil {
		return err
	}
	f, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer f.Close()
	rules, err := all.needed(f, service, openings)
	if err != nil {
		return err
	}
	for _, r := range rules {
		if err := all.enter(f, service, r); err != nil {
			return err
		}
	}
	if err := l.write(all); err != nil { // F3
		return err
	}
	for _, r := range rules {
		if err := f.addRule(r); err != nil {
			return err
		}
	}
	j, err := f.judgeWithout(nil, openings)
	if len(j.Gaps) > 0 {
		return errors.New(j.Closed())
	}
	return err
}

// Close removes the rules that were added for a service, unless another one needs the same.
func (l Ledger) Close(ctx context.Context, service string) error {
	ledgerLock.Lock()
	defer ledgerLock.Unlock()
	all, err := l.read()
	rules := all[service]
	if err != nil || len(rules) == 0 {
		return err
	}
	remove := func(r *v1.FirewallRule) error { return removeOffline(ctx, r) }
	switch f, err := Connect(ctx); {
	case err == nil:
		defer f.Close()
		remove = f.removeRule
	case !errors.Is(err, ErrNotRunning):
		return err
	}
	delete(all, service)
	for _, r := range rules {
		if hasRule(all.ofOthers(service), r) {
			continue
		}
		if err := remove(r); err != nil {
			return err
		}
	}
	return l.write(all)
}

const offlineProgram = "firewall-offline-cmd"

// removeOffline changes the files of a firewalld that is stopped. Its running rules have ended with it.
func removeOffline(ctx context.Context, r *v1.FirewallRule) error {
	program := find(offlineProgram)
	if program == "" || !r.GetPermanent() {
		return nil
	}
	out, err := exec.CommandContext(ctx, program, "--zone", r.GetZone(), "--remove-rich-rule", r.GetText()).
		CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", offlineProgram, err, out)
	}
	if says(err, "NOT_ENABLED", "INVALID_ZONE") {
		return nil
	}
	return err
}
