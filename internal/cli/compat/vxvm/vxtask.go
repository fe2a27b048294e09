package vxvm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// pause ends early with an interrupt, which the next call then reports.
func (x *vxCall) pause(d time.Duration) {
	select {
	case <-x.ctx.Done():
	case <-time.After(d):
	}
}

func vxtask() vxTool {
	t := vxTool{Name: "vxtask", short: "Follow and control copies", native: "task", options: "hq",
		Forms: []vxForm{
			{"[-hq] list [TASK...]", func(x *vxCall) error {
				_, err := x.listTasks()
				return err
			}},
			{"monitor [TASK...]", func(x *vxCall) error {
				for ; ; x.pause(time.Second) {
					if n, err := x.listTasks(); n == 0 {
						return err
					}
					x.options["q"] = "true"
				}
			}},
		},
		instead: map[string]string{"set": "holdfast task rate limits how fast a task copies"}}
	for _, verb := range []string{"pause", "resume", "abort"} {
		t.Forms = append(t.Forms, vxForm{verb + " TASK...", vxEach(func(x *vxCall, task string) error {
			return x.native("task "+verb, nil, task)
		})})
	}
	return t
}

func (x *vxCall) listTasks() (int, error) {
	m, err := kit.Call(x.ctx, x.v.Client, x.v.Tasks.List, &v1.ListTasksRequest{})
	if err != nil {
		return 0, err
	}
	rows := [][]string{{"TASKID", "PTID", "TYPE/STATE", "PCT", "PROGRESS"}}
	for _, t := range m.GetTasks() {
		group, volume, _ := strings.Cut(t.GetVolume(), "/")
		if x.has("g") && group != x.group() || len(x.operands) > 0 && !slices.Contains(x.operands, t.GetId()) {
			continue
		}
		kind, state := strings.ToUpper(t.GetKind()), "/R"
		what := kind + " " + volume
		if kind == "COPY" {
			kind, what = "ATCOPY", "PLXATT "+volume+" "+vxPlexName(volume, t.GetPlex())
		}
		if t.GetPaused() {
			state = "/P"
		}
		rows = append(rows, []string{t.GetId(), "", kind + state, vxPercent(t.GetDone(), t.GetTotal()),
			fmt.Sprintf("0/%s/%s %s %s", sectors(t.GetTotal()), sectors(t.GetDone()), what, group)})
	}
	x.list(rows)
	return len(rows) - 1, nil
}

func vxPercent(done, total int64) string {
	return fmt.Sprintf("%05.2f%%", 100*float64(done)/float64(max(total, 1)))
}

func vxrelayout() vxTool {
	return vxTool{Name: "vxrelayout", short: "Follow and control a relayout", native: "volume relayout", options: "o:",
		Forms: []vxForm{
			{"status VOLUME", vxInRelayout((*vxCall).relayoutStatus)},
			{"[-o bg] start VOLUME", vxInRelayout((*vxCall).resumeRelayout)},
			{"[-o bg] reverse VOLUME", vxInRelayout((*vxCall).reverseRelayout)},
		}}
}

func vxInRelayout(run func(*vxCall, *v1.VolumeInfo, *v1.TaskInfo) error) func(*vxCall) error {
	return func(x *vxCall) error {
		if x.has("o") && x.options["o"] != "bg" {
			return kit.Usage("-o %s is not supported; holdfast task rate limits how fast a relayout copies",
				x.options["o"])
		}
		v, err := x.showVolume(x.operands[0])
		if err != nil {
			return err
		}
		if v.GetRelayout() == nil {
			return &kit.Failure{Code: errcode.NotFound, Message: "no relayout of " + v.GetName() + " is under way",
				Next: "holdfast volume relayout starts one"}
		}
		x.options["g"] = v.GetGroup()
		m, err := kit.Call(x.ctx, x.v.Client, x.v.Tasks.List, &v1.ListTasksRequest{Volume: x.qualified(v.GetName())})
		if err != nil {
			return err
		}
		for _, t := range m.GetTasks() {
			if t.GetKind() == "relayout" {
				return run(x, v, t)
			}
		}
		return run(x, v, nil)
	}
}

func (x *vxCall) relayoutStatus(v *v1.VolumeInfo, task *v1.TaskInfo) error {
	r, state := v.GetRelayout(), "running"
	from, to, done := r.GetFrom(), r.GetTo(), r.GetMoved()
	if r.GetReverse() {
		from, to, done = to, from, v.GetSize()-done
	}
	if task == nil || task.GetPaused() {
		state = "stopped"
	}
	_, err := fmt.Fprintf(x.Out, "%s --> %s\nRelayout %s, %s completed.\n", vxShape(from), vxShape(to), state,
		vxPercent(done, v.GetSize()))
	return err
}

func vxShape(r *v1.VolumeRules) string {
	mirror := ""
	if r.GetMirrors() > 1 {
		mirror = "-MIRROR"
	}
	if r.GetColumns() <= 1 {
		return "CONCAT" + mirror
	}
	return fmt.Sprintf("STRIPED%s, columns=%d, stwidth=%d", mirror, r.GetColumns(), r.GetStripeUnit()/vxSector)
}

func (x *vxCall) reverseRelayout(v *v1.VolumeInfo, task *v1.TaskInfo) error {
	if err := x.native("volume relayout --reverse", nil, x.qualified(v.GetName())); err != nil {
		return err
	}
	return x.resumeRelayout(v, task)
}

func (x *vxCall) resumeRelayout(v *v1.VolumeInfo, task *v1.TaskInfo) error {
	for paused := task.GetPaused(); ; paused = false {
		now, err := x.showVolume(v.GetName())
		switch {
		case err != nil || now.GetRelayout() == nil:
			return err
		case kit.IsDisabled(now):
			return &kit.Failure{Code: errcode.Failed, Message: "the relayout waits until the volume runs",
				Next: "holdfast volume show " + x.qualified(v.GetName()) + " says why it does not"}
		case paused:
			err = x.native("task resume", nil, task.GetId())
		}
		if err != nil || x.has("o") {
			return err
		}
		x.pause(kit.PollEvery)
	}
}
