// Package systemctl controls Holdfast's own units. It runs the program systemctl, which also works on machines
// without a system bus.
package systemctl

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// The units in packaging/systemd.
const (
	Node    = "holdfast.service"
	Volumes = "holdfast-volumes.service"
	Arbiter = "holdfast-arbiter.service"
)

// limit is longer than any of these units may take to stop and start.
const limit = 3 * time.Minute

// Run runs systemctl. An error names the command and what it has printed.
func Run(ctx context.Context, args ...string) error {
	_, err := output(ctx, args...)
	return err
}

// Show returns a property of a unit, or "" on a machine without systemd.
func Show(ctx context.Context, unit, property string) string {
	value, _ := output(ctx, "show", "--value", "--property", property, unit)
	return value
}

func output(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	raw, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	out := strings.TrimSpace(string(raw))
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return out, nil
}
