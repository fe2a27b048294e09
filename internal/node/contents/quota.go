package contents

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func (n Node) withQuotas(ctx context.Context, name string) (fileSystem, error) {
	r, err := n.find(ctx, name)
	if err != nil {
		return r, err
	}
	return r, fsconfig.RefuseForGFS2(r.fs, "manage its quotas", "mount it with quota=on, and use setquota")
}

func (n Node) ListQuotas(ctx context.Context, q *v1.ListFSQuotasRequest) (*v1.FSQuotas, error) {
	r, err := n.withQuotas(ctx, q.GetFs())
	if err != nil {
		return nil, err
	}
	return r.quota(ctx, &fspb.Quota{})
}

func (n Node) SetQuota(ctx context.Context, q *v1.SetFSQuotaRequest) (*v1.FSQuotas, error) {
	r, err := n.withQuotas(ctx, q.GetFs())
	if err != nil {
		return nil, err
	}
	limit := &fspb.Quota{MaxBytes: q.MaxBytes, MaxFiles: q.MaxFiles}
	given := slices.DeleteFunc([]string{q.User, q.Group, q.Directory}, func(s string) bool { return s == "" })
	switch {
	case len(given) != 1:
		err = failure.Usage("name one of --user, --group and --directory")
	case q.MaxBytes == nil && q.MaxFiles == nil:
		err = failure.Usage("name a limit: --space or --files")
	case q.Directory != "":
		limit, err = r.limitDirectory(ctx, q.Directory, limit)
	case q.User != "":
		limit.Id, err = idOf(fspb.Quota_KIND_USER, q.User)
	default:
		limit.Kind = fspb.Quota_KIND_GROUP
		limit.Id, err = idOf(fspb.Quota_KIND_GROUP, q.Group)
	}
	if err != nil {
		return nil, err
	}
	return r.quota(ctx, limit)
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
		return 0, failure.Usage("this node has no %s %q", kindNames[kind], name)
	case id == 0: // XFS would take that as the default of all others
		return 0, failure.Usage("root can't be limited")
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
func (r fileSystem) quotasOf(ctx context.Context, q *fspb.Quota) ([]*fspb.Quota, error) {
	reply, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Quota{Quota: q}})
	switch {
	case errors.Is(err, unix.ESRCH) && q.GetKind() == fspb.Quota_KIND_PROJECT:
		return nil, errNoProjects
	case errors.Is(err, unix.ENOSYS), errors.Is(err, unix.ESRCH):
		return nil, failure.Conflict("the kernel of %s has no quotas for XFS, or is older than Linux 5.14",
			r.fs.GetServer())
	}
	// Project 0 has the files of no other one. A deleted directory leaves its limits behind.
	return slices.DeleteFunc(reply.GetQuotas(), func(q *fspb.Quota) bool {
		return q.GetKind() == fspb.Quota_KIND_PROJECT && (q.GetId() == 0 || len(q.GetPath()) == 0 && q.GetFiles() == 0)
	}), err
}

var errNoProjects = failure.Conflict("this XFS counts no directories: it is a checkpoint, or has the old format V4").
	Then("copy the files to a new file system, or limit a user or group")

// quota sets the limits that are given, and returns all.
func (r fileSystem) quota(ctx context.Context, limit *fspb.Quota) (*v1.FSQuotas, error) {
	all := &v1.FSQuotas{}
	_, point, _ := r.ownMount() // without one, the first question fails
	for _, kind := range slices.Sorted(maps.Keys(kindNames)) {
		q := &fspb.Quota{Kind: kind}
		if kind == limit.GetKind() {
			q = limit
		}
		quotas, err := r.quotasOf(ctx, q)
		if err != nil && (q == limit || err != errNoProjects) {
			return nil, err
		}
		for _, q := range quotas {
			all.Quotas = append(all.Quotas, &v1.FSQuotas_Quota{
				Kind: kindNames[kind], Id: q.GetId(), Name: nameOf(q, point), Bytes: q.GetBytes(),
				Files: q.GetFiles(), MaxBytes: q.GetMaxBytes(), MaxFiles: q.GetMaxFiles(),
			})
		}
	}
	return all, nil
}
