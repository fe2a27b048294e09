package guest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/oci"
)

const containerType = "Container"

var containerKind = host.Kind{
	Type: &v1.ResourceType{
		Name: containerType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A container on runc or crun, from a directory or from an image in podman's local storage. " +
			"Its end is noticed at once.",
		SupportedActions: []string{"logs"},
		Attributes: []*v1.Attribute{
			{Name: "RootFS", Kind: attr.Path, Description: "Directory with its root file system, used in place."},
			{Name: "Image", Kind: attr.Text,
				Description: "Image to use instead. It is never pulled, and each start discards what was written."},
			{Name: "Command", Kind: attr.Command,
				Description: "Its first process. It replaces the entry point and the command of an image."},
			{Name: "Environment", Kind: attr.Map, Description: "Variables, in addition to those of the image."},
			{Name: "User", Kind: attr.Text,
				Description: "USER or USER:GROUP in the container; else the image's, or root."},
			{Name: "WorkDir", Kind: attr.Path, Description: "Directory in the container; else the image's, or /."},
			{Name: "Mounts", Kind: attr.List,
				Description: "Directories and files of the node: `/srv/db:/data /etc/app:/config:ro`."},
			{Name: "OwnDisks", Kind: attr.Boolean, Default: "false", Looks: true,
				Description: "Whether each node is meant to have its own copy of the writable `Mounts`. Drills then " +
					"accept that."},
			{Name: "ReadOnly", Kind: attr.Boolean, Default: "false",
				Description: "Whether its root is read-only. It then has /tmp in memory."},
			{Name: "Network", Kind: attr.Text, Default: "host", Words: []string{"host", "none"},
				Description: "The network of the node, with the addresses of IP resources, or only a loopback device."},
			{Name: "Hostname", Kind: attr.Text, Description: "Its host name; else the name of the resource."},
			{Name: "Memory", Kind: attr.Text, Description: "Limit of its memory: `512M`, `4G`."},
			{Name: "CPUs", Kind: attr.Text, Description: "Limit of its processor time, in cores: `0.5`, `4`."},
			{Name: "Tasks", Kind: attr.Integer, Description: "Limit of its processes and threads."},
			{Name: "Capabilities", Kind: attr.Text, Default: oci.DefaultCapabilities,
				Description: "What root may do in it, or `none`."},
			{Name: "HealthCommand", Kind: attr.Command, Looks: true,
				Description: "Runs in it at each monitor, and must exit with 0. A start waits for its first success."},
			{Name: "StopSignal", Kind: attr.Text,
				Description: "Signal that asks it to end; else the image's, or TERM."},
			{Name: "StopWait", Kind: attr.Duration, Default: "30s",
				Description: "Time between that request and the kill."},
			{Name: "Runtime", Kind: attr.Path,
				Description: "The OCI runtime; else runc, or crun where runc is missing."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout:  attr.Seconds(120),
			OfflineTimeout: attr.Seconds(120), MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60),
			OnlineWaitLimit: proto.Uint32(0), RestartLimit: proto.Uint32(2),
		},
	},
	Notes: "See [Run containers](../tasks/containers.md).",
	Check: func(a map[string]string) []error {
		_, errs := containerConfig(a)
		return errs
	},
	Run:         runContainer,
	Drill:       drillContainer,
	DrillInside: drillInside,
}

var (
	imageName   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._/:@-]*$`)
	utsName     = regexp.MustCompile(`^[a-zA-Z0-9._-]{0,64}$`)
	memoryLimit = regexp.MustCompile(`^([0-9]{1,6})([MGT])(?:i?B|i)?$`)
)

// containerConfig is what the attributes alone say of a container.
func containerConfig(a map[string]string) (c oci.Config, errs []error) {
	note := func(attribute string, err error) {
		if err != nil {
			errs = append(errs, attr.FaultOf(attribute, "%w", err))
		}
	}
	expect := func(attribute string, ok bool, what string) {
		if a[attribute] != "" && !ok {
			errs = append(errs, attr.FaultOf(attribute, "%q is not %s", a[attribute], what))
		}
	}
	switch {
	case (a["RootFS"] == "") == (a["Image"] == ""):
		errs = append(errs, errors.New("a container needs either RootFS or Image"))
	case a["Image"] == "" && a["Command"] == "":
		errs = append(errs, errors.New("a container with RootFS needs Command"))
	}
	expect("RootFS", strings.Trim(a["RootFS"], "/.") != "", "a directory of the container's own")
	expect("Image", imageName.MatchString(a["Image"]), "the name of an image, such as docker.io/library/nginx:1.27")
	expect("Hostname", utsName.MatchString(a["Hostname"]), "a host name")
	expect("StopSignal", signalNamed(a["StopSignal"]) != 0, "a signal, such as TERM or INT")

	c = oci.Config{Root: a["RootFS"], Dir: a["WorkDir"], Hostname: a["Hostname"]}
	c.ReadOnly, c.Isolated = a["ReadOnly"] == "true", a["Network"] == "none"
	mounts, err := shellwords.Split(a["Mounts"])
	note("Mounts", err)
	for _, text := range mounts {
		m, err := oci.ParseMount(text)
		note("Mounts", err)
		c.Mounts = append(c.Mounts, m)
	}
	c.Args, err = shellwords.Split(a["Command"])
	note("Command", err)
	c.Env, err = attr.Variables(a["Environment"])
	note("Environment", err)
	c.Capabilities, err = oci.ParseCapabilities(a["Capabilities"])
	note("Capabilities", err)

	// What is no number is out of range.
	if m := memoryLimit.FindStringSubmatch(a["Memory"]); m != nil {
		n, _ := strconv.ParseInt(m[1], 10, 64)
		c.Limits.Memory = n << (20 + 10*strings.Index("MGT", m[2]))
	}
	c.Limits.CPUs, _ = strconv.ParseFloat(a["CPUs"], 64)
	c.Limits.Tasks, _ = strconv.ParseInt(a["Tasks"], 10, 64)
	expect("Memory", c.Limits.Memory >= 8<<20, "a size of at least 8M, such as 512M or 4G")
	expect("CPUs", c.Limits.CPUs >= 0.01 && c.Limits.CPUs <= 4096, "a number from 0.01 to 4096")
	expect("Tasks", c.Limits.Tasks >= 16 && c.Limits.Tasks <= 4e6, "a number from 16 to 4000000")
	return c, errs
}

// signalNamed as images do: TERM, SIGTERM or 15. 0: there is none.
func signalNamed(name string) unix.Signal {
	if n, err := strconv.ParseUint(name, 10, 6); err == nil {
		return unix.Signal(n)
	}
	return unix.SignalNum("SIG" + strings.TrimPrefix(name, "SIG"))
}

// volatile paths hold no data that a move could leave behind.
var volatile = regexp.MustCompile(`^/(run|var/run|dev|proc|sys)(/|$)`)

func drillContainer(ctx context.Context, a map[string]string, d *host.Findings) {
	c := container{Place: host.Place{Host: d.Host, Group: d.Key.Group, Resource: d.Key.Resource}, a: a}
	if runtime, err := c.runtime(); err != nil {
		d.Missing("%v", err)
	} else {
		d.Executable("Runtime", runtime)
	}
	d.Directory("RootFS", a["RootFS"])
	if a["Image"] != "" {
		if image, err := c.inspectImage(ctx); err != nil {
			d.Missing("%v", err)
		} else {
			d.OK("image %s is here as %.12s", a["Image"], image.ID)
			c.drillImage(ctx, d)
		}
	}
	config, _ := containerConfig(a) // the cluster has checked the attributes
	var written []string
	for _, m := range config.Mounts {
		if _, err := os.Stat(d.Origin(m.Source)); err != nil {
			d.Missing("Mounts: %v", err)
		} else if !slices.Contains(m.Options, "ro") && !volatile.MatchString(m.Source) {
			written = append(written, m.Source)
		}
	}
	if a["RootFS"] != "" && a["ReadOnly"] != "true" {
		written = append(written, a["RootFS"])
	}
	drillDisks(ctx, a, written, d)
	if a["RootFS"] != "" && len(config.Args) > 0 {
		drillCommand("Command", config.Args[0], a["RootFS"], config, d)
	}
	if argv, err := attr.SplitCommand(a["HealthCommand"]); a["RootFS"] != "" && err == nil && len(argv) > 0 {
		drillCommand("HealthCommand", argv[0], a["RootFS"], config, d)
	}
	if files, _ := os.ReadDir(a["RootFS"]); len(files) > 0 {
		if _, err := oci.LookupUser(a["RootFS"], a["User"]); err != nil {
			d.Missing("User: %v", err)
		}
	}
}

// drillInside looks for the programs of a service in the root of its container.
func drillInside(container agent.Pending, a map[string]string, d *host.Findings) {
	box := container.Attributes
	if box["RootFS"] == "" {
		d.Unchecked("its programs in container %s", container.Name)
		return
	}
	config, _ := containerConfig(box) // the cluster has checked the attributes
	drillCommand("PathName", a["PathName"], box["RootFS"], config, d)
	for _, what := range []string{"StartProgram", "StopProgram", "MonitorProgram", "CleanProgram"} {
		if argv, err := attr.SplitCommand(a[what]); err == nil && len(argv) > 0 {
			drillCommand(what, argv[0], box["RootFS"], config, d)
		}
	}
	d.OK("its programs were looked for in %s", box["RootFS"])
}

// drillCommand looks for a program in a container's root, and follows links as the container would. It finds out
// nothing about one that comes with a mount or from the PATH.
func drillCommand(what, program, dir string, config oci.Config, d *host.Findings) {
	if _, err := os.Stat(dir); err != nil || !filepath.IsAbs(program) || comesWithMount(program, dir, config) {
		return
	}
	file := filepath.Join(dir, program)
	switch info, err := oci.Stat(dir, program); {
	case errors.Is(err, os.ErrNotExist):
		d.Missing("%s: there is no %s", what, file)
	case err != nil:
		d.Missing("%s: %s can't be reached: %v", what, file, errors.Unwrap(err))
	case !info.Mode().IsRegular() || info.Mode()&0o111 == 0:
		d.Missing("%s: %s is not executable", what, file)
	case host.MountedNoexec(dir):
		d.Missing("%s: %s is on a file system that is mounted with noexec", what, file)
	}
}

// comesWithMount says whether a path in a container's root lies in one of its mounts, or links lead there.
func comesWithMount(path, dir string, config oci.Config) bool {
	const mostLinks = 40 // as in Linux
	walked, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0 && links < mostLinks; {
		next := filepath.Join(walked, rest[0])
		rest = rest[1:]
		for _, m := range config.Mounts {
			if next == filepath.Clean(m.Destination) {
				return true
			}
		}
		target, err := os.Readlink(filepath.Join(dir, next))
		if err != nil {
			walked = next
			continue
		}
		links++
		rest = append(strings.Split(target, "/"), rest...)
		if filepath.IsAbs(target) {
			walked = "/"
		}
	}
	return false
}
