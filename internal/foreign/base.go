package foreign

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// Where the files and the base disagree. The base's fencing may have been tested, so it stays.

var (
	keptFencing = Warning.Topic("The cluster of --base keeps its own fencing here, and that of the files is left out",
		"The old cluster fenced in another way", "To compare the two, import again without --base")
	replacedSetting = Warning.Topic("The value of the files replaces another one of --base",
		"It was a setting of the old cluster", "Run holdfast diff, and correct the result before you apply it")
)

func (d *Draft) keepDevices(base *v1.Cluster) {
	for i, device := range d.Config.Cluster.FenceDevices {
		if own := find(base.GetFenceDevices(), device.Name); own != nil && !proto.Equal(own, device) {
			at := protoyaml.Object("cluster", "").Object("fenceDevice", device.Name)
			d.Report.Add(d.origin(at.String()), "fence device "+device.Name, "", keptFencing)
			d.Config.Cluster.FenceDevices[i] = proto.CloneOf(own)
		}
	}
}

func (d *Draft) keepLevels(base, n *v1.Node) {
	if len(base.GetFenceLevels()) == 0 || len(n.FenceLevels) == 0 {
		return
	}
	if !slices.EqualFunc(base.GetFenceLevels(), n.FenceLevels, func(a, b *v1.FenceLevel) bool {
		return proto.Equal(a, b)
	}) {
		at := protoyaml.Object("node", n.Name).String()
		d.Report.Add(d.origin(at), at, "fenceLevels", keptFencing)
	}
	n.FenceLevels = nil
}

// reportReplaced tells of the settings of base that result has lost.
func (d *Draft) reportReplaced(at protoyaml.Path, base, result proto.Message) {
	base.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !d.NoOldCluster && !holds(f, result.ProtoReflect().Get(f), v) {
			d.Report.Add(d.origin(at.String()), at.String(), f.JSONName(), replacedSetting)
		}
		return true
	})
}

// holds says whether a value is the old one, or a list that has all the old entries.
func holds(f protoreflect.FieldDescriptor, v, old protoreflect.Value) bool {
	if !f.IsList() {
		return v.Equal(old)
	}
	var entries []protoreflect.Value
	for i := range v.List().Len() {
		entries = append(entries, v.List().Get(i))
	}
	for i := range old.List().Len() {
		if !slices.ContainsFunc(entries, old.List().Get(i).Equal) {
			return false
		}
	}
	return true
}
