package host

import (
	"context"
	"time"

	"golang.org/x/sys/unix"
)

// LeftoverGrace is what processes of a service get between SIGTERM and the kill that its agent has stopped and
// forgotten.
const LeftoverGrace = 2 * time.Second

// StopLeftovers ends the processes that an agent has left behind.
func (p Place) StopLeftovers(ctx context.Context) error {
	_, err := p.Stop(ctx, unix.SIGTERM, nil, LeftoverGrace)
	return err
}

// Stop asks procs to end, and then whatever they leave (or all, if procs is empty). It kills what is left after
// patience, and says whether it had to.
func (p Place) Stop(ctx context.Context, by unix.Signal, procs []Process, patience time.Duration) (bool, error) {
	patient, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := p.EndBySelf(patient, procs, by)
	if err == nil {
		var left []Process
		if left, err = p.Processes(); err == nil {
			err = p.EndBySelf(patient, left, unix.SIGTERM)
		}
	}
	// Only that patience is over is no reason to give up.
	if err != nil && (patient.Err() == nil || ctx.Err() != nil) {
		return false, err
	}
	return err != nil, p.End(ctx, procs)
}

func (p Place) Processes() ([]Process, error) {
	members, err := p.Members()
	out := make([]Process, 0, len(members))
	for _, m := range members {
		out = append(out, m.Process)
	}
	return out, err
}

// EndBySelf asks procs to end and waits for them.
func (p Place) EndBySelf(ctx context.Context, procs []Process, by unix.Signal) error {
	for _, m := range procs {
		if err := m.Signal(by); err != nil {
			return err
		}
	}
	for _, m := range procs {
		if err := m.WaitGone(ctx); err != nil {
			return err
		}
	}
	return nil
}

// End kills procs and all members, and forgets the service.
func (p Place) End(ctx context.Context, procs []Process) error {
	if err := p.Kill(ctx); err != nil {
		return err
	}
	for _, m := range procs {
		if err := m.Signal(unix.SIGKILL); err != nil {
			return err
		}
		if err := m.WaitGone(ctx); err != nil {
			return err
		}
	}
	p.Host.Watcher.Set(p.Key(), nil)
	p.Host.Watcher.Bury(p.Record().Main)
	return p.ForgetRecord()
}
