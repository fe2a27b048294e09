package servicehost

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s survey) disks(ctx context.Context) {
	for _, path := range s.q.GetDisks() {
		d, err := lookAtDisk(ctx, path)
		if err != nil {
			s.problem("%v", err)
			d = &v1.SurveyedDisk{Path: path}
		}
		s.Disks = append(s.Disks, d)
	}
}

// lookAtDisk needs no volume manager: a new node runs none yet.
func lookAtDisk(ctx context.Context, path string) (*v1.SurveyedDisk, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no disk %s: lsblk lists them", path)
	}
	found, size, err := disks.Inspect(ctx, path)
	if err != nil {
		return nil, err
	}
	layout, err := ondisk.Plan(size, 0)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	d := &v1.SurveyedDisk{Path: path, Device: fmt.Sprint("file ", st.Dev, st.Ino), Size: layout.Public.Length}
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		d.Device = fmt.Sprint("device ", st.Rdev)
	}
	switch view := found.View; {
	case found.Err != nil:
		d.Content, err = contentOf(path)
	case view.GroupID().IsZero(): // it is prepared, and in no group
	case isDestroyed(view):
		d.Content = "the destroyed disk group " + view.GetGroupName()
	default:
		d.Group, d.GroupId = view.GetGroupName(), view.GroupID().String()
		d.Shared, d.Volumes = len(view.GetLock().GetCluster()) > 0, volumesOn(view)
	}
	return d, err
}

func isDestroyed(view *ondisk.View) bool {
	return view.GetLock().GetState() == recordpb.LockState_LOCK_STATE_DESTROYED
}

func volumesOn(view *ondisk.View) (all []*v1.SurveyedVolume) {
	var newest *recordpb.Group
	for _, c := range view.Configs {
		if c != nil && c.GetGeneration() >= newest.GetGeneration() {
			newest = c.Group
		}
	}
	for _, v := range newest.GetVolumes() {
		all = append(all, &v1.SurveyedVolume{Name: v.GetName(), Tags: v.GetTags(), Size: v.GetLength(),
			Encrypted: v.GetEncryption() != nil})
	}
	return all
}

// unknownContent is what has no signature, and is not empty either.
const unknownContent = "data of an unknown kind"

// contentOf says what a device holds; "" if it is empty. One that is in use is an error.
func contentOf(path string) (string, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return "", fmt.Errorf("%s is in use: lsblk shows by what", path)
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return "", err
	}
	head, end := make([]byte, min(size, disksig.HeadBytes)), make([]byte, min(size, disksig.TailBytes))
	_, headErr := f.ReadAt(head, 0)
	_, endErr := f.ReadAt(end, size-int64(len(end)))
	if err := errors.Join(headErr, endErr); err != nil {
		return "", err
	}
	content := cmp.Or(disksig.Find(head), disksig.FindEnd(end, size))
	if content == "" && bytes.Count(head, []byte{0}) < len(head) {
		content = unknownContent
	}
	return content, nil
}

// diskGroups finds those with the service's name.
func (s survey) diskGroups(ctx context.Context, v vold) {
	list, err := call(ctx, v.groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ECONNREFUSED) {
		s.problem("%v", err)
	}
	for _, g := range list.GetGroups() {
		if g.GetName() == s.q.GetService() && !g.GetDestroyed() {
			s.DiskGroups = append(s.DiskGroups, g.GetId())
			s.Imported = s.Imported || g.GetImported()
			s.LacksDisk = s.LacksDisk || g.GetImported() && g.GetDisksMissing() > 0
		}
	}
	if err == nil && len(s.DiskGroups) == 0 {
		s.lostDiskGroup(ctx, v)
	}
	if !s.Imported {
		s.recordedVolumes(ctx, v)
		return
	}
	if s.Volumes, err = v.volumesOf(ctx, s.q.GetService()); err != nil {
		s.problem("%v", err)
	}
}

// recordedVolumes lets a plan judge a disk group that no node has imported.
func (s survey) recordedVolumes(ctx context.Context, v vold) {
	if len(s.DiskGroups) == 0 {
		return
	}
	records, _ := call(ctx, v.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}) // its erasure looks again
	for _, volume := range named.Find(records.GetGroups(), s.q.GetService()).GetVolumes() {
		if !servesSnapshots(volume.GetName(), volume.GetRole()) {
			s.Volumes = append(s.Volumes, &v1.SurveyedVolume{Name: volume.GetName(), Tags: volume.GetTags(),
				Size: volume.GetSize(), Source: volume.GetSource(), Encrypted: volume.GetEncryption() != nil})
		}
	}
}

func servesSnapshots(name, role string) bool {
	return role == states.VolumeCache || role == states.VolumeLog && strings.HasSuffix(name, ".snaplog")
}

// lostDiskGroup reports one with the service's name that only the cluster's records still have.
func (s survey) lostDiskGroup(ctx context.Context, v vold) {
	records, _ := call(ctx, v.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}) // its creation looks again
	for _, g := range records.GetGroups() {
		switch {
		case g.GetName() != s.q.GetService():
		case g.GetMaster() != "": // another node serves it, so only this node's scan has missed its disks
			s.DiskGroups = append(s.DiskGroups, g.GetId())
		default:
			s.problem("it sees no disk of the cluster's disk group %s: bring one back, or give its data up with "+
				"holdfast dg destroy %[1]s --force", g.GetName())
		}
	}
}

// volumesOf a disk group, without the caches and logs of snapshots, which hold nothing by themselves.
func (v vold) volumesOf(ctx context.Context, group string) (all []*v1.SurveyedVolume, _ error) {
	list, err := call(ctx, v.volumes.List, &v1.ListVolumesRequest{Group: group})
	if err != nil {
		return nil, err
	}
	records, _ := call(ctx, v.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}) // then snapshots count as foreign
	recorded := named.Find(records.GetGroups(), group).GetVolumes()
	for _, volume := range list.GetVolumes() {
		if !servesSnapshots(volume.GetName(), volume.GetRole()) {
			all = append(all, &v1.SurveyedVolume{Name: volume.GetName(), Tags: volume.GetTags(),
				Size: volume.GetSize(), Source: named.Find(recorded, volume.GetName()).GetSource(),
				Encrypted: volume.GetEncryption() != nil})
		}
	}
	return all, nil
}

func (j *job) prepareDisk(ctx context.Context, step *v1.WorkRequest_Disk) error {
	d, err := lookAtDisk(ctx, step.GetPath())
	if err != nil {
		return err
	}
	if d.GetGroup() != "" || d.GetContent() != step.GetContent() { // H1
		return fmt.Errorf("%s has changed since the plan was made", d.GetPath())
	}
	paths := []string{d.GetPath()}
	if err := commit(ctx, j.disks.Init, &v1.InitDiskRequest{Paths: paths, Force: d.GetContent() != ""}); err != nil {
		return err
	}
	return commit(ctx, j.disks.Share, &v1.ShareDisksRequest{Paths: paths})
}

// release clears this node's disks of a destroyed disk group, so that they count as empty.
func (j *job) release(ctx context.Context, id string) error {
	list, err := call(ctx, j.disks.List, &v1.ListDisksRequest{})
	for _, d := range list.GetDisks() {
		if !filepath.IsAbs(d.GetPath()) { // it is missing, or another node's
			continue
		}
		found, _, lookErr := disks.Inspect(ctx, d.GetPath())
		if lookErr == nil && found.Err == nil && found.View.GroupID().String() == id && isDestroyed(found.View) {
			err = errors.Join(err, commit(ctx, j.disks.Clear, &v1.ClearDiskRequest{Path: d.GetPath()}))
		}
	}
	return err
}
