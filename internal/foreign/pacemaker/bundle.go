package pacemaker

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// bundle makes a Container of a bundle that runs nothing but its image.
func (im *importer) bundle(r *resource) {
	runtimes := r.all("docker", "podman")
	if len(runtimes) != 1 || len(r.members) > 0 {
		im.report(r, value{}, "", bundle)
		return
	}
	runtime := runtimes[0]
	r.most = value{runtime.at, cmp.Or(runtime.attrs["replicas"], "1")}
	r.many = im.number(r.most) > 1
	a := map[string]string{"Image": runtime.attrs["image"], "Command": runtime.attrs["run-command"]}
	if command := a["Command"]; command != "" {
		a["Command"] = foreign.Command(command)
	}
	im.containerOptions(r, runtime.value("options"), a)
	whole := im.containerMounts(r, a) && im.containerNetwork(r, runtime, a)
	if !whole || cmp.Or(runtime.attrs["replicas-per-host"], "1") != "1" || !accepts("Container", a) {
		im.report(r, value{}, "", bundle)
		return
	}
	r.keep, r.out.Type = true, "Container"
	foreign.SetAttributes(r.out, []string{""}, map[string]map[string]string{"": a})
	im.limits(r, im.Bundled["Container"])
	im.report(r, value{}, a["Image"], bundleImage)
}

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
