package contents

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
)

// The quota of a directory is that of an XFS project.

// ownMount returns where the daemons of this node's mount meet, and where it is mounted.
func (r fileSystem) ownMount() (_ mountdir.Dir, point string, _ error) {
	dir := mountdir.Of(r.RunDir, r.fs.GetVolume())
	order, err := dir.Order()
	return dir, order.Point, err
}

// limitDirectory makes a project of a directory, and gives the limit its number. Without any limit the project ends.
func (r fileSystem) limitDirectory(ctx context.Context, directory string, limit *fspb.Quota) (*fspb.Quota, error) {
	// This shows before any change that there is a server, and that it has such quotas.
	if _, err := r.quotasOf(ctx, &fspb.Quota{Kind: fspb.Quota_KIND_PROJECT}); err != nil {
		return nil, err
	}
	daemons, point, err := r.ownMount()
	if err != nil {
		return nil, err
	}
	path, err := pathBelow(point, directory)
	if err != nil {
		return nil, err
	}
	ends := limit.MaxBytes != nil && limit.MaxFiles != nil && limit.GetMaxBytes() == 0 && limit.GetMaxFiles() == 0
	project := &fspb.Project{Path: []byte(path), End: ends}
	// It has no limit of time, since it visits each file.
	reply, err := mountdir.Ask(ctx, daemons, &fspb.Request{Op: &fspb.Request_Project{Project: project}})
	if err == nil && reply.GetErrno() != 0 {
		err = unix.Errno(reply.GetErrno())
	}
	switch {
	case err != nil:
		return nil, failure.Conflict("not all files of %s have been visited: %v", directory, err).
			Then("repeat the command")
	case ends:
		return &fspb.Quota{}, nil
	}
	limit.Kind, limit.Id = fspb.Quota_KIND_PROJECT, uint32(reply.GetCount())
	return limit, nil
}

// pathBelow returns the path of a directory from the top of the file system that is mounted at point.
func pathBelow(point, directory string) (string, error) {
	if !filepath.IsAbs(directory) {
		return "", failure.Usage("--directory needs a full path, such as %s", filepath.Join(point, "x"))
	}
	real, err := filepath.EvalSymlinks(directory)
	if errors.Is(err, os.ErrNotExist) {
		return "", failure.Usage("%s does not exist: make it first", directory)
	}
	var top, found unix.Stat_t
	if err == nil {
		err = errors.Join(unix.Stat(point, &top), unix.Stat(real, &found))
	}
	path, below := strings.CutPrefix(real, point+"/")
	switch {
	case err != nil:
		return "", failure.Usage("%s can't be limited: %v", directory, err)
	case real == point:
		return "", failure.Usage("%s is the whole file system, which its size limits: name a directory in it",
			directory)
	case !below || found.Dev != top.Dev:
		return "", failure.Usage("%s is not in this file system: name a directory in %s", directory, point)
	case found.Mode&unix.S_IFMT != unix.S_IFDIR:
		return "", failure.Usage("%s is no directory: name the one that it is in", directory)
	}
	return path, nil
}
