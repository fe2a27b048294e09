//go:build linux

package sitedrill

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Command is the hidden one that runs [Main].
const Command = "site-drill-sandbox"

const (
	stageBuild = "build"
	stageStart = "start"
	// Only a copy with units has these two.
	stageBoot   = "boot"
	stageAgents = "agents"

	planFD = 3
)

// Main is the first process of the sandbox. It prints a holdfast.v1.SiteDrill with the steps.
func Main(args []string) error {
	p, file := &Plan{}, os.NewFile(planFD, "plan")
	defer file.Close()
	if err := json.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)).Decode(p); err != nil || len(args) != 1 {
		return errors.New("only clusterd starts a drill: run holdfast site drill")
	}
	if args[0] == stageBuild {
		return buildSandbox(p)
	}
	unix.CloseOnExec(planFD)
	switch args[0] {
	case stageBoot:
		return becomeSystemd(file)
	case stageAgents:
		if err := awaitBoot(); err != nil {
			return err
		}
		return printSteps(p)
	}
	defer thawSnapshots()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // it ends with clusterd, or when the drill is cancelled
		thawSnapshots()
		os.Exit(1)
	}()
	if len(p.Units) > 0 {
		return runBelowSystemd(file)
	}
	return printSteps(p)
}

func printSteps(p *Plan) error {
	steps, err := startCopy(p)
	if err != nil {
		return err
	}
	out, err := proto.Marshal(&v1.SiteDrill{Steps: steps})
	if err == nil {
		_, err = os.Stdout.Write(out)
	}
	return err
}

// start is the way of the copy to online. It drives the agents as clusterd does, without a cluster.
type start struct {
	plan    *Plan
	group   *v1.Group
	runtime *agent.Runtime
	host    catalog.Host
	began   time.Time
	done    chan agent.Done
	// startedAt has each resource's first online call, and statuses its last report.
	startedAt map[string]time.Duration
	statuses  map[string]*v1.ResourceStatus
	// steps has the resources that are online or have failed.
	steps []*v1.DrillStep
}

func startCopy(p *Plan) ([]*v1.DrillStep, error) {
	cfg := &v1.Configuration{}
	if err := proto.Unmarshal(p.Config, cfg); err != nil {
		return nil, err
	}
	h, err := catalog.NewHost(host.Options{Node: p.Node, RunDir: "/run/holdfast-drill", KeepPriority: true})
	if err != nil {
		return nil, err
	}
	s := &start{
		plan: p, group: cfg.Groups[0], runtime: agent.New(p.Node), host: h, began: time.Now(),
		done: make(chan agent.Done), startedAt: map[string]time.Duration{}, statuses: map[string]*v1.ResourceStatus{},
	}
	// As after a real takeover, the data is that of a server that was not stopped.
	group := agent.Group{
		Config: s.group, Types: map[string]*v1.ResourceType{}, Intent: 1, Want: v1.Want_WANT_ONLINE, Takeover: true,
	}
	for _, t := range cfg.GetTypes() {
		group.Types[t.GetName()] = t
	}
	for _, r := range s.group.GetResources() {
		if r.GetType() == "Container" && group.Types[r.GetType()].GetAgent() == nil {
			p.Notes[r.GetName()] = fitContainer(r)
		}
	}
	s.runtime.Desire(s.now(), time.Now().UnixMilli(),
		agent.Desired{Incarnation: 1, MayAct: true, Groups: []agent.Group{group}})
	s.run()
	taken, err := takenPorts(p)
	return append(s.report(), taken...), err
}

func (s *start) now() time.Duration { return time.Since(s.began) }

// run until all resources are online, one has failed, or the time is over.
func (s *start) run() {
	for s.now() < startLimit {
		wake := s.carryOut()
		failed := slices.ContainsFunc(s.steps, func(step *v1.DrillStep) bool { return step.GetResult() == stepFailed })
		if failed || len(s.steps) == len(s.group.GetResources()) {
			return
		}
		select {
		case done := <-s.done:
			s.runtime.Done(s.now(), time.Now().UnixMilli(), done)
		case notice := <-s.host.Notices():
			s.runtime.Notify(s.now(), notice)
		case <-time.After(min(cmp.Or(wake, startLimit), startLimit) - s.now()):
			s.runtime.Tick(s.now())
		}
	}
}

func (s *start) carryOut() (wake time.Duration) {
	actions := s.runtime.Take()
	for _, token := range actions.Cancel {
		s.host.Cancel(token)
	}
	for _, call := range actions.Calls {
		if _, again := s.startedAt[call.Resource]; call.Entry == agent.Online && !again {
			s.startedAt[call.Resource] = s.now()
		}
		s.host.Run(call, func(r agent.Result) { s.done <- agent.Done{Token: call.Token, Result: r} })
	}
	for _, report := range actions.Reports {
		for _, r := range s.group.GetResources() {
			if status := report.GetResources()[r.GetName()]; status != nil {
				s.note(r, status)
			}
		}
	}
	return actions.Wake
}

// note a resource's new status. One that faults after it was online has failed too.
func (s *start) note(r *v1.Resource, status *v1.ResourceStatus) {
	s.statuses[r.GetName()] = status
	step := s.stepOf(r)
	step.Message = s.plan.Notes[r.GetName()]
	switch isNew := !s.hasStep(r); {
	case status.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED || status.GetUnableToOffline():
		why := status.GetMessage()
		if unit := s.plan.Units[r.GetName()]; unit != "" {
			why, _ = state.PartsOf(status) // without the log: the node's journal has nothing of it
			why += journalOf(unit)
		}
		step.Result, step.Message = stepFailed, audit.Line(why)
		s.steps = slices.DeleteFunc(s.steps, func(old *v1.DrillStep) bool { return old.GetName() == r.GetName() })
	case status.GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE || !isNew:
		return
	case s.plan.Stubs[r.GetName()] != "":
		step.Result, step.TookMs = stepStub, 0
		step.LeftOut = slices.Contains(s.plan.LeftOut, r.GetName())
	default:
		step.Result, step.Checks = stepOK, uint32(len(r.GetChecks()))
	}
	s.steps = append(s.steps, step)
}

func (s *start) hasStep(r *v1.Resource) bool {
	return slices.ContainsFunc(s.steps, func(step *v1.DrillStep) bool { return step.GetName() == r.GetName() })
}

func (s *start) stepOf(r *v1.Resource) *v1.DrillStep {
	step := &v1.DrillStep{Name: r.GetName(), Type: cmp.Or(s.plan.Stubs[r.GetName()], r.GetType())}
	if at, started := s.startedAt[r.GetName()]; started {
		step.TookMs = (s.now() - at).Milliseconds()
	}
	return step
}

// report adds the resources that have no result.
func (s *start) report() []*v1.DrillStep {
	for _, r := range s.group.GetResources() {
		if s.hasStep(r) {
			continue
		}
		step := s.stepOf(r)
		step.Result, step.Message = stepNotReached, audit.Line(s.statuses[r.GetName()].GetMessage())
		if _, started := s.startedAt[r.GetName()]; started && s.now() >= startLimit {
			step.Result, step.Message = stepFailed, fmt.Sprintf("the drill's %v are over", startLimit)
		}
		s.steps = append(s.steps, step)
	}
	return s.steps
}
