package servicemap

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// sharedShop has the database's files on a cluster file system, which another group mounts.
func sharedShop() Facts {
	f := shop()
	app := &f.Groups[0]
	mount := app.Resources[0]
	app.Resources, mount.Resource.Type = app.Resources[1:], "CFSMount"
	f.Groups = append(f.Groups,
		Group{Config: &v1.Group{Name: "z"}, Info: app.Info, Resources: []*v1.ResourceInfo{mount}})
	f.ClusterFileSystems = []*v1.ClusterFS{{Volume: "data/db", Server: "n2",
		Mounts: []*v1.ClusterFSMount{{Resource: "files", MountPoint: "/srv/db"}}}}
	return f
}

func TestGuestStandsOnAClusterFS(t *testing.T) {
	f := sharedShop()
	files := func() *v1.MapPart {
		parts := build(t, f, "/srv/db/pg").Parts
		return parts[slices.IndexFunc(parts, func(p *v1.MapPart) bool { return p.Id == "filesystem:files" })]
	}
	if p := files(); strings.Join(lossOf(p), "; ") != "stops shop, z" || !strings.HasSuffix(p.Detail, "served by n2") {
		t.Error(p)
	}
	f.Storage.Groups[0].Volumes[0].State = v1.VolumeState_VOLUME_STATE_FAILED
	if p := files(); p.State != degraded || !strings.HasPrefix(p.Condition, "programs wait") {
		t.Errorf("on a failed volume: %v", p)
	}
}

func TestVolumesLostWithSeveralNodes(t *testing.T) {
	for nodes, want := range map[string]string{"n1": "", "n2 n3": "", "n1 n2": "data/db"} {
		if got := strings.Join(VolumesLostWith(shop(), strings.Fields(nodes)), " "); got != want {
			t.Errorf("%s take %q, want %q", nodes, got, want)
		}
	}
}

func TestVolumesLostWithTheDisksOfASite(t *testing.T) {
	for second, want := range map[string]string{"east": "data/db", "west": ""} {
		f := shop()
		disks := f.Storage.Groups[0].Disks
		disks[0].Domains, disks[1].Domains = []string{"site=east"}, []string{"site=" + second} // in a SAN
		if got := strings.Join(VolumesLostWith(f, nil, "east"), " "); got != want {
			t.Errorf("with the second copy at %s, east takes %q", second, got)
		}
	}
}
