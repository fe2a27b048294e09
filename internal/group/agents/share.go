package agents

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var shareSetting = setting{
	name: "Share", description: "A directory that the NFS server exports.",
	notes: "The resource owns all exports of its directory, so leave that out of /etc/exports. `exportfs -r` removes " +
		"them, which is a fault. Without `fsid` in `Options`, the file system's UUID names it to clients.",
	attributes: []*v1.Attribute{
		{Name: "PathName", Kind: path, Required: required, Unique: true,
			Description: "The directory, without symbolic links."},
		{Name: "Client", Kind: text, Required: required,
			Description: "Who may mount it: a host, a network, @netgroup or *."},
		{Name: "OtherClients", Kind: list, Description: "More of them."},
		{Name: "Options", Kind: text, Default: "ro", Description: "Options of exports(5), with commas between them."},
	},
	tools: []string{"exportfs"},
	check: checkBy(func(r *rules) {
		const aClient = "a host, a network, @netgroup or *"
		r.matches("Client", nfsClient, aClient)
		r.each("OtherClients", nfsClient.MatchString, aClient)
		r.matches("Options", exportOptions, "options with commas between them, such as rw,fsid=7")
		r.must("PathName", filepath.Clean(r.a["PathName"]) == r.a["PathName"], "as short as it can be")
	}),
	look: func(_ context.Context, r subject) (agent.Result, error) {
		dir := r.a["PathName"]
		clients, err := exportedTo(dir)
		switch {
		case err != nil:
			return agent.Result{}, err
		case len(clients) == 0:
			return isDown("%s is not exported", dir)
		case len(clients) < len(shareClients(r.a)): // counted, as exportfs replaces a host's name by its full one
			return isFailing("%s is exported only to %s", dir, strings.Join(clients, ", "))
		}
		return isUp()
	},
	up: func(ctx context.Context, r subject) error {
		args := []string{"-i", "-o", cmp.Or(r.a["Options"], "ro")}
		return r.do(ctx, "exportfs", append(args, exportsOf(r.a["PathName"], shareClients(r.a))...)...)
	},
	down: func(ctx context.Context, r subject) error {
		clients, err := exportedTo(r.a["PathName"])
		if err != nil || len(clients) == 0 {
			return err
		}
		return r.do(ctx, "exportfs", append([]string{"-u"}, exportsOf(r.a["PathName"], clients)...)...)
	},
}

var (
	nfsClient     = regexp.MustCompile(`^[\w*?@:][\w*?.:/-]*$`)
	exportOptions = regexp.MustCompile(`^[\w=:/@+.,-]+$`)
)

func shareClients(a map[string]string) []string {
	all := append(listed(a["OtherClients"]), a["Client"])
	slices.Sort(all)
	return slices.Compact(all)
}

// exportsOf are the arguments of exportfs, which wants IPv6 addresses in brackets.
func exportsOf(dir string, clients []string) (args []string) {
	for _, c := range clients {
		if address, length, isNetwork := strings.Cut(c, "/"); strings.Contains(address, ":") {
			if c = "[" + address + "]"; isNetwork {
				c += "/" + length
			}
		}
		args = append(args, c+":"+dir)
	}
	return args
}

// exportedTo lists the clients to which a directory is exported.
func exportedTo(dir string) (clients []string, err error) {
	b, err := os.ReadFile("/var/lib/nfs/etab")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 2 && plainPath(f[0]) == dir {
			client, _, _ := strings.Cut(f[1], "(")
			clients = append(clients, client)
		}
	}
	return clients, err
}
