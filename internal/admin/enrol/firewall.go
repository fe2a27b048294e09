package enrol

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

// offerFirewall opens the cluster's ports in firewalld if somebody agrees, and else leaves the commands for that.
//
// It adds the ports, not the service that the package defines. firewalld knows that one only after a reload, and a
// zone that names it is broken once the package is removed.
func (s *setupRun) offerFirewall(ctx context.Context) error {
	if s.Checks == "skip" && !s.OpenFirewall || !firewall.Runs(ctx) {
		return nil
	}
	openings := s.Openings(ctx)
	var commands []string
	err := withGaps(ctx, openings, func(_ *firewall.Firewalld, g firewall.Gap) error {
		if refusal := g.Refusal(); refusal != "" {
			fmt.Fprintf(s.Err, "  %-8s%s\n", setup.Warning, refusal)
		}
		if command := g.AddPortsCommand(); !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
		return nil
	})
	if err != nil {
		fmt.Fprintf(s.Err, "  %-8sthe firewall can't be checked: %v\n", setup.Warning, err)
		s.recordWarning("the firewall can't be checked: %v", err)
	}
	if len(commands) == 0 {
		return nil
	}
	fmt.Fprintln(s.Out, "firewalld keeps the other nodes out. These commands let them in:")
	for _, command := range commands {
		s.say("%s", command)
	}
	if s.OpenFirewall {
		s.record("open the cluster's ports in firewalld")
	} else {
		s.recordWarning("firewalld keeps the other nodes out")
	}
	if yes, err := s.agreesToFirewall(ctx); !yes {
		fmt.Fprintf(s.Err, "  %-8sthe cluster's ports stay closed; run those commands, or add --open-firewall\n",
			setup.Warning)
		return err
	}
	if err := withGaps(ctx, openings, (*firewall.Firewalld).AddPorts); err != nil {
		return err
	}
	s.done("opened the cluster's ports")
	return nil
}

// withGaps has a session of its own for each use, since a person may think for long between two.
func withGaps(ctx context.Context, openings []*v1.Opening, do func(*firewall.Firewalld, firewall.Gap) error) error {
	f, err := firewall.Connect(ctx)
	if err != nil {
		return err
	}
	defer f.Close()
	j, err := f.Judge(openings)
	for _, g := range j.Gaps {
		err = errors.Join(err, do(f, g))
	}
	return err
}

// agreesToFirewall asks the last question of a set-up. A script that does not expect it has no answer, and goes on.
func (s *setupRun) agreesToFirewall(ctx context.Context) (bool, error) {
	switch {
	case s.OnlyCheck:
		return false, nil
	case s.OpenFirewall:
		return true, nil
	case s.talk == nil || s.Checks != "stop":
		return false, nil
	}
	yes, err := s.talk.Offer(ctx, "Open these ports?", "yes")
	if errors.Is(err, setup.ErrNoAnswer) {
		return false, nil
	}
	return yes && err == nil, err
}
