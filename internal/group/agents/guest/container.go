package guest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// container is a resource of type Container. Its runtime stays in the foreground as the service's main process: it
// copies the output to the log, and exits with the container's status.
type container struct {
	host.Place
	a map[string]string
}

func runContainer(ctx context.Context, h *host.Host, call agent.Call) agent.Result {
	c := container{Place: h.Place(host.KeyOf(call)), a: call.Attributes}
	var err error
	switch call.Entry {
	case agent.Monitor:
		return c.monitor(ctx, call.Watch)
	case agent.Online:
		err = c.online(ctx)
	case agent.Offline:
		return c.offline(ctx)
	case agent.Clean:
		err = c.remove(ctx)
	case agent.Action:
		return agent.Result{Output: c.LogTail()}
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (c container) runtime() (string, error) {
	switch {
	case c.Host.Cgroup == "" || c.Host.CgroupTop == "":
		return "", errors.New("containers need root and control groups of version 2: guard could not end them")
	case c.a["Runtime"] != "":
		return c.a["Runtime"], nil
	}
	return oci.FindRuntime()
}

// stateDir is where a runtime keeps its records.
func (c container) stateDir(runtime string) string {
	return filepath.Join(c.Host.RunDir, "containers", filepath.Base(runtime))
}

func (c container) online(ctx context.Context) error {
	if r := c.Record(); r.Main.Alive() && r.Init.Running() {
		return nil
	}
	runtime, err := c.runtime()
	if err != nil {
		return err
	}
	if err := c.remove(ctx); err != nil {
		return err
	}
	if err = c.begin(ctx, runtime); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), host.KillTime)
		defer cancel()
		return errors.Join(err, c.remove(undo))
	}
	return nil
}

func (c container) begin(ctx context.Context, runtime string) (err error) {
	bundle, r := c.Host.Bundle(c.Resource), host.Record{Starting: true}
	if err := errors.Join(os.MkdirAll(bundle, 0o700), c.Save(r)); err != nil {
		return err
	}
	if r.StopSignal, err = c.writeBundle(ctx); err != nil {
		return err
	}
	// Preparing an image takes time, and guard may have stopped everything meanwhile.
	if c.Host.MayStart != nil {
		if err := c.Host.MayStart(ctx); err != nil {
			return err
		}
	}
	pidFile := filepath.Join(bundle, "pid")
	child, err := c.Start(host.Launch{Service: true, Argv: []string{
		runtime, "--root", c.stateDir(runtime), "run", "--bundle", bundle, "--pid-file", pidFile, c.Resource,
	}}, false)
	if err != nil {
		return err
	}
	defer child.Release()
	st, err := host.ReadStat(child.Pid)
	if err != nil {
		return err
	}
	r.Main = st.Process
	if err := errors.Join(c.Host.Watcher.Child(r.Main, c.Key()), c.Save(r)); err != nil {
		return err
	}
	if err := c.await(ctx, func() (err error) { r.Init, err = c.firstProcess(pidFile); return err }); err != nil {
		return err
	}
	if err := c.Save(r); err != nil {
		return err
	}
	if err := c.await(ctx, func() error { return errors.Join(c.health(ctx)) }); err != nil {
		return err
	}
	r.Starting = false
	return c.Save(r)
}

// writeBundle describes the container to its runtime, and returns the signal that stops it.
func (c container) writeBundle(ctx context.Context) (stop unix.Signal, err error) {
	config, errs := containerConfig(c.a)
	if len(errs) > 0 {
		return 0, errors.Join(errs...)
	}
	for _, m := range config.Mounts {
		if host.Missing(m.Source) {
			return 0, attr.FaultOf("Mounts", "this node has no %s", m.Source)
		}
	}
	var image imageConfig
	if c.a["Image"] != "" {
		if config.Root, image, err = c.mountImage(ctx); err != nil {
			return 0, err
		}
	}
	// A runtime would fill an empty mount point with directories.
	if files, _ := os.ReadDir(config.Root); len(files) == 0 {
		return 0, attr.FaultOf("RootFS", "%s is missing or empty on this node", config.Root)
	}
	if config.Root, err = filepath.EvalSymlinks(config.Root); err != nil {
		return 0, err
	}
	if config.User, err = oci.LookupUser(config.Root, cmp.Or(c.a["User"], image.User)); err != nil {
		return 0, attr.FaultOf("User", "%w", err)
	}
	if len(config.Args) == 0 {
		config.Args = slices.Concat(image.Entrypoint, image.Cmd)
	}
	if len(config.Args) == 0 {
		return 0, attr.FaultOf("Image", "%s has no command; set Command", c.a["Image"])
	}
	config.Env = host.Environment(append(c.Identity(), host.DefaultPath, "HOME="+config.User.Home),
		slices.Concat(image.Env, config.Env))
	config.Dir, config.Hostname = cmp.Or(config.Dir, image.WorkingDir), cmp.Or(config.Hostname, c.Resource)
	config.Cgroup = c.Host.ContainerCgroup(c.Resource)
	stop = cmp.Or(signalNamed(c.a["StopSignal"]), signalNamed(image.StopSignal), unix.SIGTERM)
	spec, err := json.Marshal(config.Spec())
	if err != nil {
		return 0, err
	}
	return stop, os.WriteFile(filepath.Join(c.Host.Bundle(c.Resource), "config.json"), spec, 0o600)
}

// await the success of a step of the start, for as long as the runtime lives.
func (c container) await(ctx context.Context, try func() error) error {
	var last error
	for pause := 5 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		err := try()
		if err == nil || errors.Is(err, errUnguarded) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		short, cancel := context.WithTimeout(ctx, pause)
		ended := c.Record().Main.WaitGone(short) == nil
		cancel()
		switch {
		case ended:
			return fmt.Errorf("%s during its start", c.ending())
		case ctx.Err() != nil:
			return last
		}
	}
}

var errUnguarded = errors.New("the runtime has started the container outside of its control group, where guard could " +
	"not end it; use runc 1.1 or later, or crun")

// firstProcess of the container, once the runtime has named it.
func (c container) firstProcess(pidFile string) (host.Process, error) {
	text, _ := os.ReadFile(pidFile) // without it there is no number
	pid, err := strconv.Atoi(string(bytes.TrimSpace(text)))
	if err != nil {
		return host.Process{}, errors.New("the runtime has not started the container")
	}
	st, err := host.ReadStat(pid)
	if err != nil {
		return host.Process{}, err
	}
	guarded, err := host.CgroupMembers(c.Host.ContainerDir(c.Resource))
	if err == nil && !slices.ContainsFunc(guarded, func(m host.ProcStat) bool { return m.Pid == pid }) && st.Running() {
		return host.Process{}, errors.Join(errUnguarded, st.Signal(unix.SIGKILL))
	}
	return st.Process, err
}

// health runs the health command. sick: it has failed; err: it has no result.
func (c container) health(ctx context.Context) (sick, err error) {
	argv, err := shellwords.Split(c.a["HealthCommand"])
	if len(argv) == 0 {
		return nil, err
	}
	within, l := c.Place, host.Launch{Argv: argv}
	within.Inside = c.Resource
	o, err := within.Run(ctx, l)
	if err == nil && o.Status != 0 {
		return attr.FaultOf("HealthCommand", "%w", o.Failure(l)), nil
	}
	return nil, err
}

func (c container) monitor(ctx context.Context, watch bool) agent.Result {
	r := c.Record()
	if !r.Init.Running() || !r.Main.Alive() {
		return c.ended(ctx)
	}
	if c.layerIsGone() {
		return faulty("its files are gone, as after podman container prune")
	}
	result := host.Found(true, c.Watch(watch, []host.Process{r.Main, r.Init}), "")
	if c.a["HealthCommand"] != "" || c.a["Image"] != "" { // nothing tells of its health, or of a prune
		result.Watched, result.WatchedPartly = false, result.Watched
	}
	if c.a["HealthCommand"] == "" {
		return result
	}
	result.Confidence = 100
	if c.paused() {
		result.Confidence, result.Message = 50, "the container is paused"
		return result
	}
	sick, err := c.health(ctx)
	unstarted := c.countUnstarted(err != nil && ctx.Err() == nil)
	switch {
	case !r.Init.Running():
		return c.ended(ctx)
	case unstarted >= unstartedLimit:
		return faulty(fmt.Sprintf("HealthCommand could not be started %d times in a row: %v", unstarted, err))
	case err != nil:
		return host.Failed(err)
	case sick != nil:
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: sick.Error()}
	}
	return result
}

// unstartedLimit is how often in a row the health command may fail to start. Once may be a lack of memory on the node.
const unstartedLimit = 3

func (c container) countUnstarted(again bool) int {
	r := c.Record()
	before := r.Unstarted
	r.Unstarted = 0
	if again {
		r.Unstarted = before + 1
	}
	if r.Unstarted != before {
		_ = c.Save(r) // it only counts later then
	}
	return r.Unstarted
}

// ended is the result of a monitor that misses the first process or the runtime.
func (c container) ended(ctx context.Context) agent.Result {
	c.Watch(false, nil)
	c.awaitRuntime(ctx)
	r := host.Found(false, false, c.ending())
	if c.Host.Cgroup != "" && (host.Populated(c.Host.ContainerDir(c.Resource)) || host.Populated(c.ServiceDir())) {
		r.State, r.Message = v1.ResourceState_RESOURCE_STATE_FAULTED, r.Message+"; some of its processes are left"
	} else {
		r.NothingLeft = host.Missing(c.Host.Bundle(c.Resource))
	}
	return r
}

// awaitRuntime of a container that has ended: it copies the last output and removes what it has made.
func (c container) awaitRuntime(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, host.LeftoverGrace)
	defer cancel()
	_ = c.Record().Main.WaitGone(ctx) // remove kills one that hangs
}

func (c container) ending() string {
	main := c.Record().Main
	c.Host.Watcher.Bury(main)
	status, known := c.Host.Watcher.ExitOf(main)
	switch {
	case main.Pid == 0:
		return "the container does not run"
	case !known:
		return "the container has ended"
	case status.Signaled():
		return "the runtime of the container " + host.DescribeExit(status)
	case status.ExitStatus() == 128+int(unix.SIGKILL) && c.a["Memory"] != "":
		return "the container was killed, perhaps for using more than its Memory (" + c.a["Memory"] + ")"
	}
	return "the container " + host.DescribeExit(status)
}

func (c container) paused() bool {
	// A machine has one of these files, or both.
	events, _ := host.ReadKernel(filepath.Join(c.Host.ContainerDir(c.Resource), "cgroup.events"))
	legacy, _ := host.ReadKernel(c.LegacyFreezer())
	return bytes.Contains(events, []byte("frozen 1")) || bytes.HasPrefix(legacy, []byte("FROZEN"))
}

func (c container) offline(ctx context.Context) agent.Result {
	r, wait := c.Record(), attr.ParseDuration(c.a["StopWait"])
	patient, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	killed := c.EndBySelf(patient, []host.Process{r.Init}, r.StopSignal) != nil
	return host.StoppedWithin("StopWait", wait, killed, c.remove(ctx))
}

// remove kills the container, and removes all that its start has made.
func (c container) remove(ctx context.Context) error {
	if err := c.KillContainer(ctx); err != nil {
		return err
	}
	c.awaitRuntime(ctx)
	// A runtime that was still starting may have added a process.
	if err := errors.Join(c.End(ctx, nil), c.KillContainer(ctx)); err != nil {
		return err
	}
	bundle := c.Host.Bundle(c.Resource)
	if host.Missing(bundle) {
		return nil
	}
	// Nothing runs any more, so files that stay must not keep the group from moving. The next start tries again.
	if err := errors.Join(c.deleteState(ctx), c.removeLayer(ctx)); err != nil {
		c.Note("clean", err.Error())
		return nil
	}
	return os.RemoveAll(bundle)
}

// deleteState removes what a runtime leaves when it is killed.
func (c container) deleteState(ctx context.Context) error {
	defer host.RemoveCgroup(c.Host.ContainerDir(c.Resource))
	runtime, err := c.runtime()
	if err != nil || host.Missing(filepath.Join(c.stateDir(runtime), c.Resource)) {
		return err
	}
	_, err = c.output(ctx, runtime, "--root", c.stateDir(runtime), "delete", "--force", c.Resource)
	return err
}

// output of a program that must succeed.
func (c container) output(ctx context.Context, argv ...string) (string, error) {
	l := host.Launch{Argv: argv, Output: 1 << 20}
	o, err := c.Run(ctx, l)
	if err == nil && o.Status != 0 {
		err = o.Failure(l)
	}
	return o.Output, err
}
