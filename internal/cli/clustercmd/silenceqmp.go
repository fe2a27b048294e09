package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// silenceOnMigration announces a silence whenever the QEMU that runs a node begins to migrate, until that QEMU ends.
func silenceOnMigration(
	ctx context.Context, a *kit.App, c *kit.Client, node, socket string, length time.Duration,
) error {
	if length < time.Second || length > time.Minute {
		return kit.Usage("--qmp needs --for, with 1s to 1m")
	}
	// A wrong name or certificate must not wait for the first migration to be noticed.
	m, err := kit.Call(ctx, c, c.Nodes.List, &v1.ListNodesRequest{})
	if err != nil {
		return err
	}
	if names := kit.NamesOf(m.Nodes); !slices.Contains(names, node) {
		return kit.NotThere("node", node, names)
	}
	if !slices.ContainsFunc(m.Nodes, func(n *v1.NodeInfo) bool { return n.Name == node && n.Self }) {
		return kit.Usage("only %s can announce its silence: name its API with --api", node)
	}
	q, steps, err := followMigrations(ctx, socket)
	if err != nil {
		return &kit.Failure{Code: errcode.BadRequest, Message: err.Error(),
			Next: "give QEMU a monitor for this alone: -qmp unix:" + socket + ",server=on,wait=off"}
	}
	defer q.Close()
	fmt.Fprintf(a.Out, "waiting for migrations of %s\n", node)
	for {
		select {
		case step := <-steps:
			if step != "setup" {
				continue
			}
			_, err := kit.Call(ctx, c, c.Nodes.Silence,
				&v1.SilenceNodeRequest{Node: node, Length: durationpb.New(length)})
			if err != nil {
				fmt.Fprintf(a.Err, "%s migrates unannounced: %v\n", node, err)
			} else {
				fmt.Fprintf(a.Out, "%s may be silent for %s\n", node, length)
			}
		case <-q.Done():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// followMigrations returns the statuses that migrations of a QEMU go through.
func followMigrations(ctx context.Context, socket string) (*qmp.Client, <-chan string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	q, err := qmp.Dial(ctx, socket)
	if err != nil {
		return nil, nil, err
	}
	steps := make(chan string, 256)
	q.Subscribe(func(e qmp.Event) {
		var data struct{ Status string }
		if e.Name == "MIGRATION" && json.Unmarshal(e.Data, &data) == nil && len(steps) < cap(steps) {
			steps <- data.Status
		}
	})
	events := map[string]any{"capabilities": []any{map[string]any{"capability": "events", "state": true}}}
	if err := q.Execute(ctx, "migrate-set-capabilities", events, nil); err != nil {
		q.Close()
		return nil, nil, err
	}
	return q, steps, nil
}
