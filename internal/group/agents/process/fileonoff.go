package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The types whose resources are a file, for trying things out. They differ in what may be done, and in ElifNone the
// file has to be absent.
var (
	fileOnOffKind = fileKind("FileOnOff", v1.Operations_OPERATIONS_ON_OFF,
		"A file that exists while the resource is online. For trying things out.", runFile(true))
	fileOnOnlyKind = fileKind("FileOnOnly", v1.Operations_OPERATIONS_ON_ONLY,
		"A file that is made when the resource goes online, and stays when its group goes offline. For trying things "+
			"out.", runFile(true))
	fileNoneKind = fileKind("FileNone", v1.Operations_OPERATIONS_NONE,
		"A file that is only monitored: online while it exists. For trying things out.", runFile(true))
	elifNoneKind = fileKind("ElifNone", v1.Operations_OPERATIONS_NONE,
		"A file that is only monitored: online while it does not exist. For trying things out.", runFile(false))
)

func fileKind(name string, operations v1.Operations, description string,
	run func(context.Context, *host.Host, agent.Call) agent.Result) host.Kind {
	limits := &v1.Limits{MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
		MonitorTimeout: attr.Seconds(30)}
	if operations != v1.Operations_OPERATIONS_NONE {
		limits.OnlineTimeout, limits.OfflineTimeout, limits.CleanTimeout, limits.OnlineWaitLimit = attr.Seconds(30),
			attr.Seconds(30), attr.Seconds(30), proto.Uint32(0)
	}
	k := host.Kind{
		Type: &v1.ResourceType{
			Name: name, Operations: operations, Bundled: true,
			Description: description + " Its creation and removal are noticed at once.",
			Attributes: []*v1.Attribute{{Name: "PathName", Kind: attr.Path, Required: true,
				Description: "Absolute path of the file."}},
			Limits: limits,
		},
		Run: run,
	}
	if name != "FileNone" {
		k.Drill = drillFile
	}
	return k
}

func runFile(online bool) func(context.Context, *host.Host, agent.Call) agent.Result {
	return func(_ context.Context, h *host.Host, c agent.Call) agent.Result {
		name := c.Attributes["PathName"]
		k := host.KeyOf(c)
		switch c.Entry {
		case agent.Online:
			f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o644)
			if err == nil {
				err = f.Close()
			}
			if err != nil {
				return host.Failed(err)
			}
		case agent.Offline, agent.Clean:
			if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return host.Failed(err)
			}
		case agent.Monitor:
			watched := false
			if c.Watch {
				watched = fileWatches.Of(h).set(k, name)
			} else {
				fileWatches.Of(h).forget(k)
			}
			st, err := os.Stat(name)
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return host.Found(!online, watched, fmt.Sprintf("%s does not exist", name))
			case err != nil:
				return host.Failed(err)
			case st.IsDir():
				return host.Failed(fmt.Errorf("%s is a directory", name))
			case online:
				return host.Found(true, watched, "")
			}
			return host.Found(false, watched, fmt.Sprintf("%s exists", name))
		}
		return agent.Result{}
	}
}

func drillFile(_ context.Context, a map[string]string, d *host.Findings) {
	d.Directory("PathName", filepath.Dir(a["PathName"]))
}
