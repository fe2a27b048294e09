package storage

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var shareSetting = host.Setting{
	Name: "Share", Description: "A directory that the NFS server exports.",
	Notes: "The resource owns all exports of its directory, so leave that out of /etc/exports. `exportfs -r` removes " +
		"them, which is a fault. Without `fsid` in `Options`, the file system's UUID names it to clients.",
	Attributes: []*v1.Attribute{
		{Name: "PathName", Kind: attr.Path, Required: true, Unique: true,
			Description: "The directory, without symbolic links."},
		{Name: "Client", Kind: attr.Text, Required: true,
			Description: "Who may mount it: a host, a network, @netgroup or *."},
		{Name: "OtherClients", Kind: attr.List, Description: "More of them."},
		{Name: "Options", Kind: attr.Text, Default: "ro",
			Description: "Options of exports(5), with commas between them."},
	},
	Tools: []string{"exportfs"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		const aClient = "a host, a network, @netgroup or *"
		r.Matches("Client", nfsClient, aClient)
		r.Each("OtherClients", nfsClient.MatchString, aClient)
		r.Matches("Options", exportOptions, "options with commas between them, such as rw,fsid=7")
		r.Must("PathName", filepath.Clean(r.Attributes["PathName"]) == r.Attributes["PathName"],
			"as short as it can be")
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		dir := r.Attributes["PathName"]
		clients, err := exportedTo(dir)
		switch {
		case err != nil:
			return agent.Result{}, err
		case len(clients) == 0:
			return host.IsDown("%s is not exported", dir)
		case len(clients) < len(shareClients(r.Attributes)):
			// counted, as exportfs replaces a host's name by its full one
			return host.IsFailing("%s is exported only to %s", dir, strings.Join(clients, ", "))
		}
		return host.IsUp()
	},
	Up: func(ctx context.Context, r host.Subject) error {
		if dir := r.Attributes["PathName"]; clusterfs.IsMountType(mountOfPath(dir).FSType) {
			r.Host.Log.Warn("a Share can't keep the locks of a cluster file system: use CFSShare", "path", dir)
		}
		return exportDirectory(ctx, r)
	},
	Down: func(ctx context.Context, r host.Subject) error {
		clients, err := exportedTo(r.Attributes["PathName"])
		if err != nil || len(clients) == 0 {
			return err
		}
		return r.Do(ctx, "exportfs", append([]string{"-u"}, exportsOf(r.Attributes["PathName"], clients)...)...)
	},
}

var (
	nfsClient     = regexp.MustCompile(`^[\w*?@:][\w*?.:/-]*$`)
	exportOptions = regexp.MustCompile(`^[\w=:/@+.,-]+$`)
)

func exportDirectory(ctx context.Context, r host.Subject) error {
	args := []string{"-i", "-o", cmp.Or(r.Attributes["Options"], "ro")}
	return r.Do(ctx, "exportfs", append(args, exportsOf(r.Attributes["PathName"], shareClients(r.Attributes))...)...)
}

func shareClients(a map[string]string) []string {
	all := append(attr.Words(a["OtherClients"]), a["Client"])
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
		if f := strings.Fields(line); len(f) == 2 && unescape(f[0]) == dir {
			client, _, _ := strings.Cut(f[1], "(")
			clients = append(clients, client)
		}
	}
	return clients, err
}

var octalByte = regexp.MustCompile(`\\[0-3][0-7]{2}`)

// unescape undoes how the table of exports writes blanks and other special bytes.
func unescape(path string) string {
	return octalByte.ReplaceAllStringFunc(path, func(s string) string {
		b, _ := strconv.ParseUint(s[1:], 8, 8)
		return string([]byte{byte(b)})
	})
}
