package pacemaker

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// idle is the first process of a container whose service runs beside it.
const idle = "/bin/sh -c 'trap exit TERM; sleep infinity & wait'"

// bundle makes a Container of a bundle. Its agent, if it has one, runs inside that.
func (im *importer) bundle(r *resource) {
	runtimes := r.all("docker", "podman")
	if len(runtimes) != 1 {
		im.report(r, value{}, "", bundle.With("it has neither docker nor podman, or the file is no CIB"))
		return
	}
	runtime := runtimes[0]
	a := map[string]string{"Image": runtime.attrs["image"], "Command": idle}
	if len(r.members) == 0 {
		a["Command"] = foreign.Command(runtime.attrs["run-command"])
	}
	if why := im.container(r, runtime, a); why != "" {
		im.report(r, value{}, a["Image"], bundle.With(why))
		return
	}
	box := r
	if len(r.members) > 0 {
		box = im.addBox(r)
	}
	for _, leaf := range r.leaves() {
		leaf.most = value{runtime.at, cmp.Or(runtime.attrs["replicas"], "1")}
		leaf.many = im.number(leaf.most) > 1
	}
	box.keep, box.out.Type = true, "Container"
	foreign.SetAttributes(box.out, []string{""}, map[string]map[string]string{"": a})
	im.limits(box, im.Bundled["Container"])
	im.report(r, value{}, a["Image"], bundleImage)
}

// container fills in the attributes, and says why the bundle has no equal; empty: it has.
func (im *importer) container(r *resource, runtime *element, a map[string]string) string {
	if why := im.whyNotInside(r, runtime); why != "" {
		return why
	}
	im.containerOptions(r, runtime.value("options"), a)
	switch {
	case !im.containerMounts(r, a):
		return "each replica has a directory of its own"
	case !im.containerNetwork(r, runtime, a):
		return "each replica has an address of its own, or a port changes its number"
	case cmp.Or(runtime.attrs["replicas-per-host"], "1") != "1":
		return "it runs several replicas on a node"
	case !accepts("Container", a):
		return "the type Container refuses its image, command or directories"
	}
	return ""
}

// whyNotInside says why the agent of a bundle can't run in a Container. There it has no way to the cluster.
func (im *importer) whyNotInside(r *resource, runtime *element) string {
	if len(r.members) == 0 {
		return ""
	}
	inner, command := r.members[0], runtime.attrs["run-command"]
	promotedMax := cmp.Or(runtime.attrs["promoted-max"], runtime.attrs["masters"], "0")
	switch agent := inner.agent(); {
	case len(r.members) > 1 || !strings.HasPrefix(agent, "ocf:") || strings.Contains(inner.program(), "/"):
		return "only one OCF agent can run in a container, and not " + agent
	case promotedMax != "0" || im.truth(im.meta(inner, "promotable"), false) ||
		external.ServesOnlyPromoted(inner.program()):
		return "the agent " + agent + " can't be promoted in a container"
	case external.WhyUnsupported(inner.program()) != "" || withoutEqual[agent].Severity > 0:
		return "the agent " + agent + " needs Pacemaker"
	case command != "" && !remoteDaemon.MatchString(command):
		return "its run-command starts Pacemaker's remote daemon for the agent " + agent
	}
	return ""
}

var remoteDaemon = regexp.MustCompile(`^\S*pacemaker[-_]remoted$`)

// addBox makes the container the first member of a bundle, as in a group.
func (im *importer) addBox(r *resource) *resource {
	e := newElement(r.at, "bundle", "id", r.id())
	box := &resource{element: e, parent: r, sources: []*element{e},
		out: &v1.Resource{Name: im.unique("resource", r.id())}}
	inner := r.members[0]
	r.members, inner.box = []*resource{box, inner}, box
	im.link(r.element, inner, with, box)
	im.link(r.element, inner, after, box)
	return box
}

// runInside lets an Application call the agent of a bundle. The image has that agent, as Pacemaker needed it there too.
func (im *importer) runInside(r *resource) {
	provider, program, _ := strings.Cut(strings.TrimPrefix(r.agent(), "ocf:"), ":")
	agent := foreign.Quote(path.Join(ocfRoot, "resource.d", provider, program))
	// Agents keep their state in that directory, which Pacemaker's daemon made.
	start := "mkdir -p /run/resource-agents && exec " + agent + " start"
	monitor := agent + " monitor; case $? in 0|190) exit 110;; esac; exit 100"
	params := im.parameters(r)
	for node, p := range params {
		environment := []string{"OCF_ROOT=" + ocfRoot, "OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1",
			"OCF_RESOURCE_INSTANCE=" + r.id(), "OCF_RESOURCE_PROVIDER=" + provider, "OCF_RESOURCE_TYPE=" + program}
		for _, name := range foreign.Keys(p) {
			environment = append(environment, "OCF_RESKEY_"+name+"="+p[name])
		}
		params[node] = map[string]string{"Inside": r.box.out.Name, "Environment": foreign.Join(environment),
			"StartProgram": foreign.Command(start), "StopProgram": agent + " stop",
			"MonitorProgram": foreign.Command(monitor)}
	}
	r.keep, r.out.Type = true, "Application"
	foreign.SetAttributes(r.out, im.NodeNames(), params)
	im.limits(r, im.Bundled["Application"])
	im.report(r, value{}, r.agent(), agentInside)
}

const ocfRoot = host.DefaultOCFRoot

// containerOptions takes the variables and the user from the flags of docker run.
func (im *importer) containerOptions(r *resource, options value, a map[string]string) {
	words, _, err := foreign.Split(options.text)
	if err != nil {
		im.report(r, options, "options", lostContainerOption)
	}
	var environment []string
	for i := 0; i < len(words); i++ {
		flag, text, joined := strings.Cut(words[i], "=")
		if !joined && i+1 < len(words) && !strings.HasPrefix(words[i+1], "-") {
			i++
			text = words[i]
		}
		switch {
		case (flag == "-e" || flag == "--env") && strings.Contains(text, "="):
			environment = append(environment, text)
		case flag == "-u" || flag == "--user":
			a["User"] = text
		case listed("--volume --mount --volumes-from --env-file --device --secret --entrypoint", flag),
			strings.HasPrefix(flag, "-v"), strings.HasPrefix(flag, "-e"):
			im.report(r, options, flag, lostContainerData)
		default:
			im.report(r, options, flag, lostContainerOption)
		}
	}
	a["Environment"] = foreign.Join(environment)
}

// containerMounts says whether all are kept. A directory for each replica is not.
func (im *importer) containerMounts(r *resource, a map[string]string) bool {
	var mounts []string
	for _, e := range r.section("storage").all("storage-mapping") {
		if e.attrs["source-dir"] == "" {
			return false
		}
		mount := e.attrs["source-dir"] + ":" + e.attrs["target-dir"]
		for option := range strings.SplitSeq(e.attrs["options"], ",") {
			if option == "ro" {
				mount += ":ro"
			} else if option != "rw" && option != "" {
				im.report(r, e.value("options"), option, lostContainerOption)
			}
		}
		mounts = append(mounts, mount)
	}
	a["Mounts"] = foreign.Join(mounts)
	return true
}

// containerNetwork says whether the container can do without a network of its own: it has no address there, and its
// ports keep their numbers.
func (im *importer) containerNetwork(r *resource, runtime *element, a map[string]string) bool {
	network := r.section("network")
	renumbers := func(e *element) bool { return cmp.Or(e.attrs["internal-port"], e.attrs["port"]) != e.attrs["port"] }
	switch mode := runtime.attrs["network"]; {
	case network.attrs["ip-range-start"] != "" || slices.ContainsFunc(network.all("port-mapping"), renumbers):
		return false
	case mode == "none":
		a["Network"] = mode
	case mode != "host":
		im.report(r, runtime.value("network"), mode, hostNetwork)
	}
	return true
}
