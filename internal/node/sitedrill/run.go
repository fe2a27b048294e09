//go:build linux

package sitedrill

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	// startLimit is for the copy's start. Each resource has its own time-outs too.
	startLimit = 30 * time.Minute
	// storageLimit is for taking the snapshots, and again for deleting them.
	storageLimit = 2 * time.Minute
	// endLimit is for a cancelled sandbox to end by itself, before it is killed.
	endLimit = 10 * time.Second
)

// Results of a step.
const (
	stepOK         = "ok"
	stepFailed     = "failed"
	stepStub       = "stub"
	stepNotReached = "not reached"
	stepNotSet     = "not set"
	stepWarning    = "warning"
)

// A cancellation ends a drill without a verdict.
type cancellation struct{ error }

// WhyCancelled returns the cause with which the caller must end a running drill, or nil.
func WhyCancelled(s *statepb.State, d *v1.SiteDrill) error {
	switch {
	case state.HoldsTicket(s, d.GetGroup()): // D4
		return cancellation{errors.New("the group itself has come to this site")}
	case d.GetCancelAsked():
		return cancellation{errors.New("an administrator has cancelled it")}
	}
	return nil
}

// Run carries a drill out on this node, and returns its result. It removes the snapshots even after the end of ctx.
func Run(ctx context.Context, v Vold, begun *v1.SiteDrill, p *Plan) *v1.SiteDrill {
	d := proto.CloneOf(begun)
	err := step(d, "take the snapshots", func() error {
		ctx, cancel := context.WithTimeout(ctx, storageLimit)
		defer cancel()
		p.Devices = map[string]uint64{}
		err := v.sweep(ctx, d.GetGroup(), p.Replicas)
		for i := 0; err == nil && i < len(p.Replicas); i++ {
			err = v.snapshot(ctx, d, p.Replicas[i], p)
		}
		return err
	})
	if err == nil {
		err = runCopy(ctx, d, p)
		err = cmp.Or(v.requireIntact(ctx, d, p.Replicas), err) // that would explain a failure too
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return Conclude(ctx, v, d, p.Replicas, err)
}

// Conclude removes what a drill has made, and gives it its result. It is also for one that could not begin, or whose
// node has lost it.
func Conclude(ctx context.Context, v Vold, d *v1.SiteDrill, replicas []string, failure error) *v1.SiteDrill {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storageLimit)
	defer cancel()
	removal := step(d, "remove the snapshots", func() error { return v.sweepAtLast(ctx, d.GetGroup(), replicas) })
	switch _, isCancelled := errors.AsType[cancellation](failure); {
	case isCancelled && removal == nil:
		d.State, d.Message = state.DrillCancelled, failure.Error()
	case failure != nil || removal != nil:
		d.State, d.Message = state.DrillFailed, audit.Line(cmp.Or(failure, removal).Error())
	default:
		d.State, d.Message = state.DrillPassed, verdict(d)
	}
	return d
}

// verdict of a drill that has passed. A list of drills shows no steps, so it has their reservations too.
func verdict(d *v1.SiteDrill) string {
	checks, leftOut, reservations := 0, 0, ""
	for _, s := range d.GetSteps() {
		checks += int(s.GetChecks())
		if s.GetLeftOut() {
			leftOut++
		}
		if s.GetResult() == stepNotSet {
			reservations += "; its I/O had no limit"
		}
		if s.GetResult() == stepWarning {
			reservations += "; but " + s.GetMessage()
		}
	}
	if leftOut > 0 {
		reservations += "; inSiteDrill has left out " + human.Count(leftOut, "resource")
	}
	if checks == 0 {
		return d.GetGroup() + " has started, and has no checks" + reservations
	}
	return d.GetGroup() + " has started, and has passed " + human.Count(checks, "check") + reservations
}

// step times one of the drill's own steps.
func step(d *v1.SiteDrill, name string, do func() error) error {
	began := time.Now()
	err := do()
	s := &v1.DrillStep{Name: name, Result: stepOK, TookMs: time.Since(began).Milliseconds()}
	d.Steps = append(d.Steps, s)
	if err != nil {
		s.Result, s.Message = stepFailed, audit.Line(err.Error())
		return fmt.Errorf("it could not %s: %w", name, err)
	}
	return nil
}

// runCopy adds the steps of the resources to the drill.
func runCopy(ctx context.Context, d *v1.SiteDrill, p *Plan) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit+time.Minute) // the sandbox keeps the limit, and says more
	defer cancel()
	if err := p.addNode(ctx); err != nil {
		return err
	}
	obstacles, err := p.readFileSystems()
	if err != nil {
		return err
	}
	if p.Unready != "" {
		obstacles = append(obstacles, nodeStep(stepFailed, "%s is not ready: %s", p.Node, p.Unready))
	}
	if p.Unplaceable != "" {
		obstacles = append(obstacles, nodeStep(stepFailed, "a takeover would not start: %s", p.Unplaceable))
	}
	p.Cgroups = makeCgroups(p.cgroupName(d.GetGroup()))
	defer p.Cgroups.remove()
	if !p.Restored {
		d.Steps = append(d.Steps, limitIO(p.Cgroups, p.Devices))
	}
	out, err := runSandbox(ctx, p)
	inside := &v1.SiteDrill{}
	if err == nil {
		err = proto.Unmarshal(out, inside)
	}
	if err != nil {
		return fmt.Errorf("its sandbox has failed: %w", err)
	}
	d.Steps = slices.Concat(d.Steps, inside.GetSteps(), obstacles)
	return firstFailure(d.Steps)
}

func firstFailure(steps []*v1.DrillStep) error {
	for _, result := range []string{stepFailed, stepNotReached} {
		for _, s := range steps {
			switch {
			case s.GetResult() != result:
			case s.GetName() == stepNode:
				return fmt.Errorf("a takeover could fail, because %s", s.GetMessage())
			default:
				return fmt.Errorf("%s has not come online: %s", s.GetName(), s.GetMessage())
			}
		}
	}
	return nil
}

// addNode finds out what the sandbox imitates of this node.
func (p *Plan) addNode(ctx context.Context) (err error) {
	p.Addresses, p.Links = append(p.Addresses, nodeAddresses()...), nodeLinks(p.Cards)
	if !p.Restored { // there the service itself has its ports
		p.Listeners, err = listeners()
	}
	if p.HasContainers && err == nil {
		err = requireRunc()
	}
	if p.HasImages && err == nil {
		p.ImageStore, err = findImageStore(ctx)
	}
	return err
}

// nodeAddresses may stand in the configuration of a server.
func nodeAddresses() (all []netip.Addr) {
	addresses, _ := net.InterfaceAddrs() // a server that needs one then fails, and says so
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			all = append(all, prefix.Addr())
		}
	}
	return all
}

// runSandbox returns what the sandbox has printed. All its processes and mounts end with its first process.
func runSandbox(ctx context.Context, p *Plan) ([]byte, error) {
	plan, err := planFile(p)
	if err != nil {
		return nil, err
	}
	defer plan.Close()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", Command, stageBuild)
	cmd.ExtraFiles = []*os.File{plan}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &unix.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS,
	}
	// The sandbox ends when this pipe closes, and so with clusterd (D5).
	lifeline, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	cmd.Cancel, cmd.WaitDelay = lifeline.Close, endLimit
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil && said.Len() > 0 {
		return nil, errors.New(strings.TrimSpace(said.String()))
	}
	return out, err
}

// planFile is in memory, and outlasts the sandbox's change of its root.
func planFile(p *Plan) (*os.File, error) {
	fd, err := unix.MemfdCreate("plan", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "plan")
	if err := json.NewEncoder(f).Encode(p); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
