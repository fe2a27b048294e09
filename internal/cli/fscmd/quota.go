package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func quota(a *kit.App) *cobra.Command {
	var userName, groupName, directory string
	var space kit.SizeValue
	var files uint64
	c := &cobra.Command{
		Use: "quota FS", Short: "Show or limit what users, groups and directories store", Args: kit.Args(1, 1),
		Long: `Show or limit what users, groups and directories store.
With --directory the command visits all files below it. --space 0 --files 0 ends a directory's quota.`,
		Example: `  holdfast fs quota data/home
  holdfast fs quota data/home --user www-data --space 5G --files 100000
  holdfast fs quota data/home --directory /srv/home/shop --space 5G`,
	}
	f := c.Flags()
	f.StringVar(&userName, "user", "", "the user to limit, by name or number")
	f.StringVar(&groupName, "group", "", "the group to limit, by name or number")
	f.StringVar(&directory, "directory", "", "the directory to limit, with all that is below it")
	f.Var(&space, "space", "most space; 0: no limit")
	f.Uint64Var(&files, "files", 0, "most files; 0: no limit")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) (err error) {
		if err := r.refuseForGFS2("manage its quotas", "mount it with quota=on, and use setquota"); err != nil {
			return err
		}
		limit := &fspb.Quota{}
		if f.Changed("space") {
			limit.MaxBytes = new(uint64(space))
		}
		if f.Changed("files") {
			limit.MaxFiles = &files
		}
		named := slices.DeleteFunc([]string{userName, groupName, directory}, func(s string) bool { return s == "" })
		switch limits := limit.MaxBytes != nil || limit.MaxFiles != nil; {
		case len(named) > 1, limits && len(named) == 0:
			return kit.Usage("name one of --user, --group and --directory")
		case !limits && len(named) > 0:
			return kit.Usage("name a limit: --space or --files")
		case directory != "":
			limit, err = r.limitDirectory(ctx, directory, limit)
		case userName != "":
			limit.Id, err = idOf(fspb.Quota_KIND_USER, userName)
		case groupName != "":
			limit.Kind = fspb.Quota_KIND_GROUP
			limit.Id, err = idOf(fspb.Quota_KIND_GROUP, groupName)
		}
		if err != nil {
			return err
		}
		return r.quota(ctx, limit)
	})
}

var kindNames = map[fspb.Quota_Kind]string{
	fspb.Quota_KIND_USER: "user", fspb.Quota_KIND_GROUP: "group", fspb.Quota_KIND_PROJECT: "directory",
}

func idOf(kind fspb.Quota_Kind, name string) (uint32, error) {
	number := name
	if u, err := user.Lookup(name); err == nil && kind == fspb.Quota_KIND_USER {
		number = u.Uid
	} else if g, err := user.LookupGroup(name); err == nil && kind == fspb.Quota_KIND_GROUP {
		number = g.Gid
	}
	id, err := strconv.ParseUint(number, 10, 32)
	switch {
	case err != nil:
		return 0, kit.Usage("this node has no %s %q", kindNames[kind], name)
	case id == 0: // XFS would take that as the default of all others
		return 0, kit.Usage("root can't be limited")
	}
	return uint32(id), nil
}

// nameOf what a quota limits, in a file system that is mounted at point.
func nameOf(q *fspb.Quota, point string) string {
	number := fmt.Sprint(q.GetId())
	switch q.GetKind() {
	case fspb.Quota_KIND_USER:
		if u, err := user.LookupId(number); err == nil {
			return u.Username
		}
	case fspb.Quota_KIND_GROUP:
		if g, err := user.LookupGroupId(number); err == nil {
			return g.Name
		}
	case fspb.Quota_KIND_PROJECT:
		if len(q.GetPath()) > 0 {
			return point + strings.ToValidUTF8(string(q.GetPath()), "\uFFFD")
		}
	}
	return number
}

// quotasOf sets the limits that q has, and returns all of its kind.
func (r run) quotasOf(ctx context.Context, q *fspb.Quota) ([]*fspb.Quota, error) {
	reply, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Quota{Quota: q}})
	switch {
	case errors.Is(err, unix.ESRCH) && q.GetKind() == fspb.Quota_KIND_PROJECT:
		return nil, errNoProjects
	case errors.Is(err, unix.ENOSYS), errors.Is(err, unix.ESRCH):
		return nil, conflict("the kernel of %s has no quotas for XFS, or is older than Linux 5.14", r.fs.GetServer())
	}
	// Project 0 has the files of no other one. A deleted directory leaves its limits behind.
	return slices.DeleteFunc(reply.GetQuotas(), func(q *fspb.Quota) bool {
		return q.GetKind() == fspb.Quota_KIND_PROJECT && (q.GetId() == 0 || len(q.GetPath()) == 0 && q.GetFiles() == 0)
	}), err
}

var errNoProjects = conflict("this XFS counts no directories: it is a checkpoint, or has the old format V4").
	Then("copy the files to a new file system, or limit a user or group")

// quota sets the limits that are given, and shows all.
func (r run) quota(ctx context.Context, limit *fspb.Quota) error {
	all := &v1.FSQuotas{}
	_, point, _ := r.ownMount() // without one, the first question fails
	for _, kind := range slices.Sorted(maps.Keys(kindNames)) {
		q := &fspb.Quota{Kind: kind}
		if kind == limit.GetKind() {
			q = limit
		}
		quotas, err := r.quotasOf(ctx, q)
		if err != nil && (q == limit || err != errNoProjects) {
			return err
		}
		for _, q := range quotas {
			all.Quotas = append(all.Quotas, &v1.FSQuotas_Quota{
				Kind: kindNames[kind], Id: q.GetId(), Name: nameOf(q, point), Bytes: q.GetBytes(),
				Files: q.GetFiles(), MaxBytes: q.GetMaxBytes(), MaxFiles: q.GetMaxFiles(),
			})
		}
	}
	return r.Show("fs-quotas/1", all, func(w io.Writer) {
		rows := [][]string{{"KIND", "NAME", "SPACE", "MOST", "FILES", "MOST"}}
		for _, q := range all.GetQuotas() {
			rows = append(rows, []string{
				q.GetKind(), printable(q.GetName()),
				kit.Size(int64(q.GetBytes())), kit.Either(q.GetMaxBytes() > 0, kit.Size(int64(q.GetMaxBytes())), ""),
				fmt.Sprint(q.GetFiles()), kit.Either(q.GetMaxFiles() > 0, fmt.Sprint(q.GetMaxFiles()), ""),
			})
		}
		kit.Table(w, rows...)
	})
}
