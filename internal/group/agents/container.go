package agents

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

// container is a resource of type Container. Its runtime stays in the foreground as the service's main process: it
// copies the output to the log, and exits with the container's status.
type container struct {
	place
	a map[string]string
}

// containerCgroup is the control group of a container, from the root of the hierarchy. It can't lie below that of its
// group: the daemons run above that, and the kernel limits nothing below a control group that has processes.
func (h *Host) containerCgroup(name string) string {
	node := sha256.Sum256([]byte(h.runDir)) // tells the nodes of one machine apart
	return fmt.Sprintf("/holdfast-containers/%s-%x", fileName(name), node[:4])
}

// containerDir is its directory in the hierarchy of version 2.
func (h *Host) containerDir(name string) string {
	return filepath.Join(h.cgroupTop, h.containerCgroup(name))
}

// findCgroupTop looks for that hierarchy where runtimes do. The mount table may also list mounts that are hidden.
func findCgroupTop() string {
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if !missing(filepath.Join(dir, "cgroup.controllers")) {
			return dir
		}
	}
	return ""
}

// bundle is the directory with the files that the runtime reads. It exists while anything of a container may be left.
func (h *Host) bundle(name string) string { return filepath.Join(h.runDir, "bundles", fileName(name)) }

func runContainer(ctx context.Context, h *Host, call agent.Call) agent.Result {
	c := container{place: place{h: h, group: call.Group, resource: call.Resource}, a: call.Attributes}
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
		return agent.Result{Output: c.logTail()}
	}
	if err != nil {
		return failed(err)
	}
	return agent.Result{}
}

func (c container) runtime() (string, error) {
	switch {
	case c.h.cgroup == "" || c.h.cgroupTop == "":
		return "", errors.New("containers need root and control groups of version 2: guard could not end them")
	case c.a["Runtime"] != "":
		return c.a["Runtime"], nil
	}
	return oci.FindRuntime()
}

// stateDir is where a runtime keeps its records.
func (c container) stateDir(runtime string) string {
	return filepath.Join(c.h.runDir, "containers", filepath.Base(runtime))
}

func (c container) online(ctx context.Context) error {
	if r := c.record(); r.Main.alive() && r.Init.running() {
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
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTime)
		defer cancel()
		return errors.Join(err, c.remove(undo))
	}
	return nil
}

func (c container) begin(ctx context.Context, runtime string) (err error) {
	bundle, r := c.h.bundle(c.resource), record{Starting: true}
	if err := errors.Join(os.MkdirAll(bundle, 0o700), c.save(r)); err != nil {
		return err
	}
	if r.StopSignal, err = c.writeBundle(ctx); err != nil {
		return err
	}
	// Preparing an image takes time, and guard may have stopped everything meanwhile.
	if c.h.mayStart != nil {
		if err := c.h.mayStart(ctx); err != nil {
			return err
		}
	}
	pidFile := filepath.Join(bundle, "pid")
	child, err := c.start(launch{service: true, argv: []string{
		runtime, "--root", c.stateDir(runtime), "run", "--bundle", bundle, "--pid-file", pidFile, c.resource,
	}}, false)
	if err != nil {
		return err
	}
	defer child.release()
	st, err := readStat(child.pid)
	if err != nil {
		return err
	}
	r.Main = st.process
	if err := errors.Join(c.h.watcher.child(r.Main, c.key()), c.save(r)); err != nil {
		return err
	}
	if err := c.await(ctx, func() (err error) { r.Init, err = c.firstProcess(pidFile); return err }); err != nil {
		return err
	}
	if err := c.save(r); err != nil {
		return err
	}
	if err := c.await(ctx, func() error { return errors.Join(c.health(ctx)) }); err != nil {
		return err
	}
	r.Starting = false
	return c.save(r)
}

// writeBundle describes the container to its runtime, and returns the signal that stops it.
func (c container) writeBundle(ctx context.Context) (stop unix.Signal, err error) {
	config, errs := containerConfig(c.a)
	if len(errs) > 0 {
		return 0, errors.Join(errs...)
	}
	for _, m := range config.Mounts {
		if missing(m.Source) {
			return 0, faultOf("Mounts", "this node has no %s", m.Source)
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
		return 0, faultOf("RootFS", "%s is missing or empty on this node", config.Root)
	}
	if config.Root, err = filepath.EvalSymlinks(config.Root); err != nil {
		return 0, err
	}
	if config.User, err = oci.LookupUser(config.Root, cmp.Or(c.a["User"], image.User)); err != nil {
		return 0, faultOf("User", "%w", err)
	}
	if len(config.Args) == 0 {
		config.Args = slices.Concat(image.Entrypoint, image.Cmd)
	}
	if len(config.Args) == 0 {
		return 0, faultOf("Image", "%s has no command; set Command", c.a["Image"])
	}
	config.Env = environment(append(c.identity(), defaultPath, "HOME="+config.User.Home),
		slices.Concat(image.Env, config.Env))
	config.Dir, config.Hostname = cmp.Or(config.Dir, image.WorkingDir), cmp.Or(config.Hostname, c.resource)
	config.Cgroup = c.h.containerCgroup(c.resource)
	stop = cmp.Or(signalNamed(c.a["StopSignal"]), signalNamed(image.StopSignal), unix.SIGTERM)
	spec, err := json.Marshal(config.Spec())
	if err != nil {
		return 0, err
	}
	return stop, os.WriteFile(filepath.Join(c.h.bundle(c.resource), "config.json"), spec, 0o600)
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
		ended := c.record().Main.waitGone(short) == nil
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
func (c container) firstProcess(pidFile string) (process, error) {
	text, _ := os.ReadFile(pidFile) // without it there is no number
	pid, err := strconv.Atoi(string(bytes.TrimSpace(text)))
	if err != nil {
		return process{}, errors.New("the runtime has not started the container")
	}
	st, err := readStat(pid)
	if err != nil {
		return process{}, err
	}
	guarded, err := cgroupMembers(c.h.containerDir(c.resource))
	if err == nil && !slices.ContainsFunc(guarded, func(m procStat) bool { return m.Pid == pid }) && st.running() {
		return process{}, errors.Join(errUnguarded, st.signal(unix.SIGKILL))
	}
	return st.process, err
}

// health runs the health command. sick: it has failed; err: it has no result.
func (c container) health(ctx context.Context) (sick, err error) {
	argv, err := shellwords.Split(c.a["HealthCommand"])
	if len(argv) == 0 {
		return nil, err
	}
	within, l := c.place, launch{argv: argv}
	within.inside = c.resource
	o, err := within.run(ctx, l)
	if err == nil && o.status != 0 {
		return faultOf("HealthCommand", "%w", o.failure(l)), nil
	}
	return nil, err
}

func (c container) monitor(ctx context.Context, watch bool) agent.Result {
	r := c.record()
	if !r.Init.running() || !r.Main.alive() {
		return c.ended(ctx)
	}
	if c.layerIsGone() {
		return faulty("its files are gone, as after podman container prune")
	}
	result := found(true, c.watch(watch, []process{r.Main, r.Init}), "")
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
	case !r.Init.running():
		return c.ended(ctx)
	case unstarted >= unstartedLimit:
		return faulty(fmt.Sprintf("HealthCommand could not be started %d times in a row: %v", unstarted, err))
	case err != nil:
		return failed(err)
	case sick != nil:
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: sick.Error()}
	}
	return result
}

// unstartedLimit is how often in a row the health command may fail to start. Once may be a lack of memory on the node.
const unstartedLimit = 3

func (c container) countUnstarted(again bool) int {
	r := c.record()
	before := r.Unstarted
	r.Unstarted = 0
	if again {
		r.Unstarted = before + 1
	}
	if r.Unstarted != before {
		_ = c.save(r) // it only counts later then
	}
	return r.Unstarted
}

// ended is the result of a monitor that misses the first process or the runtime.
func (c container) ended(ctx context.Context) agent.Result {
	c.watch(false, nil)
	c.awaitRuntime(ctx)
	r := found(false, false, c.ending())
	if c.h.cgroup != "" && (populated(c.h.containerDir(c.resource)) || populated(c.serviceDir())) {
		r.State, r.Message = v1.ResourceState_RESOURCE_STATE_FAULTED, r.Message+"; some of its processes are left"
	} else {
		r.NothingLeft = missing(c.h.bundle(c.resource))
	}
	return r
}

// awaitRuntime of a container that has ended: it copies the last output and removes what it has made.
func (c container) awaitRuntime(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leftoverGrace)
	defer cancel()
	_ = c.record().Main.waitGone(ctx) // remove kills one that hangs
}

func (c container) ending() string {
	main := c.record().Main
	c.h.watcher.bury(main)
	status, known := c.h.watcher.exitOf(main)
	switch {
	case main.Pid == 0:
		return "the container does not run"
	case !known:
		return "the container has ended"
	case status.Signaled():
		return "the runtime of the container " + describeExit(status)
	case status.ExitStatus() == 128+int(unix.SIGKILL) && c.a["Memory"] != "":
		return "the container was killed, perhaps for using more than its Memory (" + c.a["Memory"] + ")"
	}
	return "the container " + describeExit(status)
}

func (c container) paused() bool {
	// A machine has one of these files, or both.
	events, _ := readKernel(filepath.Join(c.h.containerDir(c.resource), "cgroup.events"))
	legacy, _ := readKernel(c.legacyFreezer())
	return bytes.Contains(events, []byte("frozen 1")) || bytes.HasPrefix(legacy, []byte("FROZEN"))
}

func (c container) legacyFreezer() string {
	return filepath.Join("/sys/fs/cgroup/freezer", c.h.containerCgroup(c.resource), "freezer.state")
}

func (c container) offline(ctx context.Context) agent.Result {
	r, wait := c.record(), duration(c.a["StopWait"])
	patient, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	killed := c.endBySelf(patient, []process{r.Init}, r.StopSignal) != nil
	return stoppedWithin("StopWait", wait, killed, c.remove(ctx))
}

// killContainer ends the processes in the container that this resource is, if it is one.
func (p place) killContainer(ctx context.Context) error {
	if p.h.cgroupTop == "" {
		return nil
	}
	// What version 1 has frozen takes no signal. Most machines lack the file.
	_ = os.WriteFile(container{place: p}.legacyFreezer(), []byte("THAWED"), 0)
	return p.h.killDir(ctx, p.h.containerDir(p.resource))
}

// remove kills the container, and removes all that its start has made.
func (c container) remove(ctx context.Context) error {
	if err := c.killContainer(ctx); err != nil {
		return err
	}
	c.awaitRuntime(ctx)
	// A runtime that was still starting may have added a process.
	if err := errors.Join(c.end(ctx, nil), c.killContainer(ctx)); err != nil {
		return err
	}
	bundle := c.h.bundle(c.resource)
	if missing(bundle) {
		return nil
	}
	// Nothing runs any more, so files that stay must not keep the group from moving. The next start tries again.
	if err := errors.Join(c.deleteState(ctx), c.removeLayer(ctx)); err != nil {
		c.note("clean", err.Error())
		return nil
	}
	return os.RemoveAll(bundle)
}

// deleteState removes what a runtime leaves when it is killed.
func (c container) deleteState(ctx context.Context) error {
	defer removeCgroup(c.h.containerDir(c.resource))
	runtime, err := c.runtime()
	if err != nil || missing(filepath.Join(c.stateDir(runtime), c.resource)) {
		return err
	}
	_, err = c.output(ctx, runtime, "--root", c.stateDir(runtime), "delete", "--force", c.resource)
	return err
}

// output of a program that must succeed.
func (c container) output(ctx context.Context, argv ...string) (string, error) {
	l := launch{argv: argv, output: 1 << 20}
	o, err := c.run(ctx, l)
	if err == nil && o.status != 0 {
		err = o.failure(l)
	}
	return o.output, err
}
