package service

import (
	"context"
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// surveyed is what its node has said of a disk; nil if that has not answered.
func (c *creation) surveyed(d recipe.Disk) *v1.SurveyedDisk {
	for _, found := range c.found[d.Node].GetDisks() {
		if found.GetPath() == d.Path {
			return found
		}
	}
	return nil
}

func (c *creation) checkDisks() {
	before := len(c.Failures())
	var fresh []recipe.Disk
	devices := map[string]string{}
	for _, d := range c.Disks {
		found := c.surveyed(d)
		device := d.Node + ":" + found.GetDevice()
		switch {
		case found.GetSize() == 0: // its node has said why
		case devices[device] != "":
			c.fail(d.Node, "%s and %s are the same disk", devices[device], d.Path)
		case found.GetGroup() != "":
			c.checkMember(d, found)
		case found.GetContent() != "" && !d.Erase:
			c.fail(d.Node, "%s holds %s: choose an empty disk, or add --erase %s", d.Path, found.GetContent(), d)
		default:
			fresh = append(fresh, d)
		}
		devices[device] = d.Path
	}
	if len(fresh) > 0 && (c.diskGroup != "" || c.existing != nil) {
		c.fail(fresh[0].Node, "%s is no disk of the disk group %s, which exists: name that group's disks",
			fresh[0].Path, c.Name)
	}
	for _, node := range c.Nodes {
		other := func(id string) bool { return id != c.diskGroup }
		if c.existing == nil && slices.ContainsFunc(c.found[node].GetDiskGroups(), other) {
			c.fail("", "there is a disk group %s already, on other disks: name those, or choose another name", c.Name)
		}
	}
	if len(fresh) == len(c.Disks) && len(fresh) > 0 && len(c.Failures()) == before {
		c.pass("the disks can be used")
	}
}

// checkMember accepts a disk of the group that an earlier run has made.
func (c *creation) checkMember(d recipe.Disk, found *v1.SurveyedDisk) {
	made, err := recipe.Owns(c.Name, c.recipe, found.GetVolumes())
	switch {
	case found.GetGroup() != c.Name:
		c.fail(d.Node, "%s belongs to the disk group %s: choose an empty disk", d.Path, found.GetGroup())
		return
	case !found.GetShared():
		c.fail(d.Node, "%s belongs to the disk group %s, which is not the cluster's: choose an empty disk", d.Path,
			c.Name)
	case c.diskGroup != "" && c.diskGroup != found.GetGroupId():
		c.fail(d.Node, "%s belongs to another disk group with the name %s", d.Path, c.Name)
		return
	case err != nil:
		c.fail("", "%v: choose another name and other disks", err)
	case made:
		isOwn := func(v *v1.SurveyedVolume) bool { return v.GetName() == recipe.VolumeName }
		c.volume = found.GetVolumes()[slices.IndexFunc(found.GetVolumes(), isOwn)]
	}
	c.diskGroup = found.GetGroupId()
}

// mirrorRoom is the largest mirror that the disks hold; 0 if that is not known.
func (c *creation) mirrorRoom() (room int64) {
	of := map[string]int64{}
	for _, d := range c.Disks {
		if c.surveyed(d).GetSize() == 0 {
			return 0
		}
		of[d.Node] += c.surveyed(d).GetSize()
	}
	for _, bytes := range of {
		if room == 0 || bytes < room {
			room = bytes
		}
	}
	if c.Values[recipe.GuestState] != "" {
		room -= nvram.VolumeSize + mapRoom
	}
	const mib = 1 << 20
	return max(room-room/checksumShare-mapRoom, 0) / mib * mib
}

// What a volume needs beside its data, generously: a share for checksums, and bytes for its maps.
const (
	checksumShare = 200
	mapRoom       = 8 << 20
)

// checkData checks the room for the data, and what is copied in.
func (c *creation) checkData() {
	if len(c.Nodes) == 0 {
		return
	}
	first := c.Nodes[0]
	room := c.mirrorRoom()
	switch {
	case c.volume != nil:
		c.pass("the service goes on with the volume %s/%s of an earlier run, as it is", c.Name, recipe.VolumeName)
		room = c.volume.GetSize()
		c.checkKeptSize()
	case c.Size > room && room > 0 && c.original == nil: // checkOriginal counts the log too
		c.fail("", "the disks hold a mirror of at most %dM: lower --size", room>>20)
	case c.Size > 0:
		room = c.Size
	case room > 0:
		room = c.chooseSize(room)
	}
	for _, node := range c.Nodes {
		switch found := c.found[node]; {
		case found.GetImported() && node != first:
			c.fail(node, "it has the disk group %s, which %s needs: run holdfast dg deport %[1]s", c.Name, first)
		case found.GetDataRecipe() != "" && found.GetDataRecipe() != c.recipe:
			c.fail(node, "%s belongs to a service of the recipe %s", c.Dir, found.GetDataRecipe())
		case found.GetHasData() && !c.found[first].GetHasData():
			c.fail(node, "%s has data of this service already: leave out --from, or remove them", c.Dir)
		case found.GetHasData():
			c.pass("the service goes on with the data in %s", c.Dir)
		case found != nil && c.Storage == recipe.Local && (room == 0 || found.GetRoom() < room):
			room = found.GetRoom()
		}
	}
	c.checkSource(first, room)
}

// chooseSize leaves a quarter of the disks to snapshots and a replica's log, unless the data need it.
func (c *creation) chooseSize(room int64) int64 {
	const mib = 1 << 20
	size, source := (room-max(room/4, leastSpare))/mib*mib, c.found[c.first()]
	if max(c.sourceSize(source), source.GetFromFiles()*bytesPerFile) > size/4*3 || size < leastDefault {
		return room
	}
	c.Size = size
	return size
}

// leastDefault holds an empty database, and leastSpare the smallest cache of snapshots with its log.
const leastDefault, leastSpare = 96 << 20, 64 << 20

func (c *creation) sourceSize(found *v1.SurveyResponse) int64 {
	if told, err := strconv.ParseInt(c.Values["from_size"], 10, 64); err == nil { // an image may be compressed
		return told
	}
	return found.GetFromSize()
}

// checkOtherCopies refuses to leave out a node that has kept its own copy of the data. That may be the newest one.
func (c *creation) checkOtherCopies(ctx context.Context) {
	if c.Storage != recipe.Local || c.Name == "" || c.Dir == "" {
		return
	}
	keepsData := slices.ContainsFunc(c.Nodes, func(node string) bool { return c.found[node].GetHasData() })
	for _, n := range c.cfg.GetNodes() {
		node := n.GetName()
		if slices.Contains(c.Nodes, node) {
			continue
		}
		found, err := c.surveyOne(ctx, node, &v1.SurveyRequest{Service: c.Name, Storage: c.Storage, Dir: c.Dir})
		switch {
		case found.GetHasData():
			c.fail(node, "it has kept data of this service, which may be the newest: add --node %s, or remove %s there",
				node, c.Dir)
		case err != nil && keepsData:
			c.fail(node, "it does not answer, and may have newer data of this service: start it, or remove it "+
				"from the cluster")
		case err != nil:
			c.warn(node, "it does not answer. If it has kept data of an earlier service %s, this one starts "+
				"without them", c.Name)
		}
	}
}

// checkKeptSize compares --size with the volume of an earlier run. A volume is a little larger than was asked for.
func (c *creation) checkKeptSize() {
	const rounding = 1 << 20
	switch have := c.volume.GetSize(); {
	case c.original != nil: // the other site grows it
	case c.Size > have:
		c.fail("", "the volume %s of an earlier run has only %s: leave out --size and grow it later, or erase it "+
			"with holdfast service delete %s --erase", c.volumeName(), human.Size(have), c.Name)
	case c.Size > 0 && have-c.Size > rounding:
		c.warn("", "the volume keeps its %s", human.Size(have))
	}
}

// bytesPerFile is what mkfs.ext4 expects. Smaller files use up the inodes before the space.
const bytesPerFile = 16 << 10

// checkSource checks what --from names. room 0 is not known.
func (c *creation) checkSource(node string, room int64) {
	found := c.found[node]
	if c.From == "" || found == nil || found.GetFromSize() < 0 {
		return
	}
	size := c.sourceSize(found)
	if c.Storage == recipe.Files {
		room -= room / 10 // for the file system itself
	}
	if link := found.GetFromLink(); link != "" {
		c.warn(node, "%s is a link to a place outside the copy: what is there does not move with the service", link)
	}
	moreRoom := "raise --size, or take larger disks"
	if c.volume != nil {
		moreRoom = "erase the earlier run's volume with holdfast service delete " + c.Name + " --erase"
	}
	switch {
	case found.GetFromIsDirectory() != (c.Storage != recipe.Volume):
		c.fail(node, "--from %s is not %s", c.From, c.Recipe.GetFrom())
	case found.GetFromUser() != "" && len(found.GetUnits()) == 0:
		c.fail(node, "%s uses %s: stop it", found.GetFromUser(), c.From)
	case size > room && room > 0:
		c.fail(node, "%s has %s, and there is room for %s: %s", c.From, human.Size(size), human.Size(room), moreRoom)
	case c.Storage == recipe.Files && found.GetFromFiles() > room/bytesPerFile && room > 0:
		c.fail(node, "%s has %d files, and there is room for %d: %s", c.From, found.GetFromFiles(), room/bytesPerFile,
			moreRoom)
	default:
		c.pass("%s has %s", c.From, human.Size(size))
	}
}
