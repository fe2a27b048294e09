package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/user"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func quota(a *kit.App) *cobra.Command {
	var userName, groupName string
	var space kit.SizeValue
	var files uint64
	c := &cobra.Command{
		Use: "quota FS", Short: "Show or limit what users and groups store", Args: kit.Args(1, 1),
		Example: `  holdfast fs quota data/home
  holdfast fs quota data/home --user www-data --space 5G --files 100000`,
	}
	f := c.Flags()
	f.StringVar(&userName, "user", "", "the user to limit, by name or number")
	f.StringVar(&groupName, "group", "", "the group to limit, by name or number")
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
		switch limits := limit.MaxBytes != nil || limit.MaxFiles != nil; {
		case userName != "" && groupName != "", limits && userName+groupName == "":
			return kit.Usage("name either --user or --group")
		case !limits && userName+groupName != "":
			return kit.Usage("name a limit: --space or --files")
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

var kindNames = map[fspb.Quota_Kind]string{fspb.Quota_KIND_USER: "user", fspb.Quota_KIND_GROUP: "group"}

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

func nameOf(kind fspb.Quota_Kind, id uint32) string {
	number := fmt.Sprint(id)
	if kind == fspb.Quota_KIND_GROUP {
		if g, err := user.LookupGroupId(number); err == nil {
			return g.Name
		}
	} else if u, err := user.LookupId(number); err == nil {
		return u.Username
	}
	return number
}

// quota sets the limits that are given, and shows all.
func (r run) quota(ctx context.Context, limit *fspb.Quota) error {
	all := &v1.FSQuotas{}
	for _, kind := range []fspb.Quota_Kind{fspb.Quota_KIND_USER, fspb.Quota_KIND_GROUP} {
		q := &fspb.Quota{Kind: kind}
		if kind == limit.GetKind() {
			q = limit
		}
		reply, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Quota{Quota: q}})
		if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.ESRCH) {
			return conflict("the kernel of %s has no quotas for XFS, or is older than Linux 5.14", r.fs.GetServer())
		} else if err != nil {
			return err
		}
		for _, q := range reply.GetQuotas() {
			all.Quotas = append(all.Quotas, &v1.FSQuotas_Quota{
				Kind: kindNames[kind], Id: q.GetId(), Name: nameOf(kind, q.GetId()), Bytes: q.GetBytes(),
				Files: q.GetFiles(), MaxBytes: q.GetMaxBytes(), MaxFiles: q.GetMaxFiles(),
			})
		}
	}
	return r.Show("fs-quotas/1", all, func(w io.Writer) {
		rows := [][]string{{"KIND", "NAME", "SPACE", "MOST", "FILES", "MOST"}}
		for _, q := range all.GetQuotas() {
			rows = append(rows, []string{
				q.GetKind(), q.GetName(),
				kit.Size(int64(q.GetBytes())), kit.Either(q.GetMaxBytes() > 0, kit.Size(int64(q.GetMaxBytes())), ""),
				fmt.Sprint(q.GetFiles()), kit.Either(q.GetMaxFiles() > 0, fmt.Sprint(q.GetMaxFiles()), ""),
			})
		}
		kit.Table(w, rows...)
	})
}
