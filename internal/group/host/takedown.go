package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// ownToken marks calls that are the host's own; the runtime counts from 1.
const ownToken = 1 << 62

// remember how a group is taken down, so that any later engine of this boot can do it: what is configured then may be
// something else.
func (h *Host) remember(group *v1.Group, types map[string]*v1.ResourceType) error {
	c := &v1.Configuration{Groups: []*v1.Group{group}}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		c.Types = append(c.Types, types[name])
	}
	b, err := proto.Marshal(c)
	if err != nil {
		return err
	}
	file := h.remainsFile(group.GetName())
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteVolatile(file, b, 0o600)
}

func (h *Host) remainsFile(group string) string {
	return filepath.Join(h.RunDir, "remains", FileName(group))
}

// TakeDown forces down what is up of a group on a node that holds no lease. It returns nil only when nothing of it is
// up any more.
func (h *Host) TakeDown(ctx context.Context, group string) error {
	b, err := os.ReadFile(h.remainsFile(group))
	c := &v1.Configuration{}
	if err == nil {
		err = proto.Unmarshal(b, c)
	}
	if err == nil && len(c.GetGroups()) != 1 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return fmt.Errorf("how it is taken down can't be read: %w: restart this machine", err)
	}
	types := map[string]*v1.ResourceType{}
	for _, t := range c.GetTypes() {
		types[t.GetName()] = t
	}
	for _, call := range agent.TakeDown(c.Groups[0], types, h.Node) {
		r, err := h.await(ctx, call)
		switch {
		case err != nil:
			return err
		case r.Err != "":
			return fmt.Errorf("%s of %s: %s", call.Entry, call.Resource, r.Err)
		case call.Entry == agent.Monitor && r.State != v1.ResourceState_RESOURCE_STATE_OFFLINE:
			return fmt.Errorf("%s is not down after its clean: %s", call.Resource, r.Message)
		}
	}
	return nil
}

// await runs a call of the host's own.
func (h *Host) await(ctx context.Context, c agent.Call) (agent.Result, error) {
	c.Token = ownToken + h.ownCalls.Add(1)
	done := make(chan agent.Result, 1)
	h.Run(c, func(r agent.Result) { done <- r })
	select {
	case r := <-done:
		return r, nil
	case <-ctx.Done():
		h.Cancel(c.Token)
		return agent.Result{}, ctx.Err()
	}
}
