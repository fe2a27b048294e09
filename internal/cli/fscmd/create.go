package fscmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

// minSize is that of the smallest XFS.
const minSize = 300 << 20

type creation struct {
	run
	volume, point, options string
	nodes                  []string
	size                   kit.SizeValue
	fsType                 string
	mirrors, journals      uint32
	adopt, dryRun          bool
}

func create(a *kit.App) *cobra.Command {
	k := creation{run: run{App: a}}
	c := a.WithOutput(&cobra.Command{
		Use:   "create GROUP/VOLUME --size SIZE --mount DIRECTORY",
		Short: "Make a file system, and mount it on all nodes",
		Long: `Make a volume in a shared disk group, XFS on it, and a group that mounts it on all nodes.
With --adopt the command takes a volume that has XFS already, and keeps its files.
With --type gfs2 it makes or adopts a GFS2. That may also be on a disk: write its path in place of GROUP/VOLUME.`,
		Example: `  holdfast fs create data/home --size 10G --mirrors 2 --mount /srv/home
  holdfast fs create data/old --adopt --mount /srv/old --nodes n1,n2
  holdfast fs create data/shared --type gfs2 --size 10G --mirrors 2 --mount /srv/shared`,
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, cluster *kit.Client, args []string) error {
			k.cluster, k.volume = cluster, args[0]
			if err := k.checkFlags(); err != nil {
				return err
			}
			return k.create(ctx)
		}),
	})
	f := c.Flags()
	f.Var(&k.size, "size", "size of the volume, at least 300M")
	f.Uint32Var(&k.mirrors, "mirrors", 0, "copies of the volume, each on another node where possible (default 1)")
	f.StringVar(&k.point, "mount", "", "directory to mount it at; it must be empty or missing")
	f.StringVar(&k.options, "options", "",
		"mount options: ro, nosuid, nodev, noexec, nosymfollow, sync, and context=LABEL for SELinux")
	f.StringSliceVar(&k.nodes, "nodes", nil, "nodes that mount it (default: all)")
	f.BoolVar(&k.adopt, "adopt", false, "use an existing file system")
	f.BoolVar(&k.dryRun, "dry-run", false, "only check a new served file system, and show what would be made")
	f.StringVar(&k.fsType, "type", servedType, "served, or gfs2")
	f.Uint32Var(&k.journals, "journals", 0, "journals of a new GFS2; each mount needs one (default: one for each node)")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	return c
}

func (k *creation) checkFlags() error {
	if err := k.checkType(); err != nil {
		return err
	}
	_, named := clusterfs.VolumeOf(clusterfs.DeviceDir + k.volume)
	switch {
	case !named && !isDisk(k.volume):
		return kit.Usage("%q is no name of a volume: write GROUP/VOLUME", k.volume)
	case !filepath.IsAbs(k.point):
		return kit.Usage("--mount needs the full path of a directory, such as /srv/home")
	case k.dryRun && (k.adopt || k.fsType == gfs2.Type):
		return kit.Usage("--dry-run works neither with --adopt nor with --type gfs2")
	case k.adopt && (k.size != 0 || k.mirrors != 0):
		return kit.Usage("--adopt takes the volume as it is: leave --size and --mirrors out")
	case k.adopt || isDisk(k.volume) || k.size >= minSize:
	case k.fsType == gfs2.Type:
		return kit.Usage("--size must be at least %s", kit.Size(minSize))
	default:
		return kit.Usage("--size must be at least %s, which is the smallest XFS", kit.Size(minSize))
	}
	k.point = filepath.Clean(k.point)
	return nil
}

// create checks all that it can before it makes anything.
func (k *creation) create(ctx context.Context) error {
	change, err := k.plan(ctx)
	if err != nil {
		return err
	}
	if err := k.checkMountPoint(ctx); err != nil {
		return err
	}
	if k.dryRun {
		return k.rehearse(ctx)
	}
	if err := k.prepare(ctx); err != nil {
		return err
	}
	if _, err := kit.Call(ctx, k.cluster, k.cluster.Config.Apply, change); err != nil {
		if !k.adopt {
			return kit.FailureOf(err).Then("the file system is made; finish with --adopt, without --size and --mirrors")
		}
		return err
	}
	if isDisk(k.volume) {
		fmt.Fprintln(k.Err, "When a node is lost, the others wait until it is fenced: see holdfast fence list.")
	}
	if err := k.find(ctx, k.volume); err != nil {
		return err
	}
	return k.mount(ctx, nil)
}

// rehearse has the volume manager judge the volume, and says what the command would make.
func (k *creation) rehearse(ctx context.Context) error {
	if _, err := xfsProgram("mkfs.xfs"); err != nil {
		return err
	}
	v, err := k.openVolume(k.volume)
	if err != nil {
		return err
	}
	group, name, _ := strings.Cut(k.volume, "/")
	if _, err := v.sharedGroup(ctx); err != nil {
		return err
	}
	m, err := kit.Call(ctx, v.Client, v.Volumes.Create, &v1.CreateVolumeRequest{
		Group: group, Name: name, Size: int64(k.size), Rules: &v1.VolumeRules{Mirrors: k.mirrors}, DryRun: true,
	})
	if err != nil {
		return err
	}
	return k.Did(k.volume, fmt.Sprintf("%s would be a %s volume of %s with XFS, mounted at %s on %s", k.volume,
		m.GetVolume().GetLayout(), kit.Size(m.GetVolume().GetSize()), k.point, strings.Join(k.nodes, ", ")))
}

// prepare makes the file system, or checks the one to adopt.
func (k *creation) prepare(ctx context.Context) error {
	if k.fsType == gfs2.Type {
		return k.prepareGFS2(ctx)
	}
	v, err := k.openVolume(k.volume)
	if err != nil {
		return err
	}
	if k.adopt {
		return v.use(ctx, requireXFS)
	}
	return v.make(ctx, int64(k.size), k.mirrors)
}

// plan returns the change of the configuration, which the cluster has checked.
func (k *creation) plan(ctx context.Context) (*v1.ApplyRequest, error) {
	config, err := k.configuration(ctx)
	if err != nil {
		return nil, err
	}
	if len(k.nodes) == 0 {
		k.nodes = kit.NodeNames(config)
	}
	name := "fs-" + strings.Replace(k.volume, "/", "-", 1)
	if isDisk(k.volume) {
		name = "fs-" + shortName(k.volume, 40)
	}
	if err := k.checkFree(ctx, config, name); err != nil {
		return nil, err
	}
	mountType := clusterfs.MountType
	if k.fsType == gfs2.Type {
		mountType = state.GFS2MountType
		if err := k.countJournals(config); err != nil {
			return nil, err
		}
	}
	attributes := map[string]string{"MountPoint": k.point, "BlockDevice": gfs2.DeviceOf(k.volume)}
	if k.options != "" {
		attributes["MountOpt"] = k.options
	}
	group := &v1.Group{
		Name: name, Parallel: true, SystemList: k.nodes, AutoStartList: k.nodes,
		Resources: []*v1.Resource{{Name: name, Type: mountType, Attributes: attributes}},
	}
	documents := &v1.Configuration{Groups: []*v1.Group{group}}
	if !isDisk(k.volume) {
		base := volumeGroup(config, k.nodes)
		group.DependsOn = []*v1.GroupDependency{{
			Group: base.GetName(), Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT,
		}}
		documents.Groups = []*v1.Group{base, group}
	}
	_, err = kit.Call(ctx, k.cluster, k.cluster.Config.Apply, &v1.ApplyRequest{Documents: documents, DryRun: true})
	return &v1.ApplyRequest{Documents: documents}, err
}

// checkFree refuses names and places that something else has.
func (k *creation) checkFree(ctx context.Context, config *v1.Configuration, group string) error {
	if other := k.run; other.find(ctx, k.volume) == nil {
		return conflict("%s is a cluster file system already", k.volume).Then("see holdfast fs show " + k.volume)
	}
	for _, g := range config.GetGroups() {
		if g.GetName() == group || g.GetName() == volumeGroupName && !hasVolumes(g) {
			return conflict("the file system needs a group named %s, and there is another of that name", g.GetName())
		}
		for _, r := range g.GetResources() {
			a := r.GetAttributes()
			shared := slices.ContainsFunc(g.GetSystemList(), func(n string) bool { return slices.Contains(k.nodes, n) })
			if a["BlockDevice"] == gfs2.DeviceOf(k.volume) {
				return conflict("resource %s mounts %s as a plain volume: remove that first", r.GetName(), k.volume)
			}
			// Nothing would order the two mounts, and the outer one could hide the inner.
			if other := a["MountPoint"]; other != "" && shared && (within(other, k.point) || within(k.point, other)) {
				return conflict("resource %s mounts something else at %s: choose a directory outside of it",
					r.GetName(), other)
			}
		}
	}
	return nil
}

func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

func (r run) configuration(ctx context.Context) (*v1.Configuration, error) {
	m, err := kit.Call(ctx, r.cluster, r.cluster.Config.Export, &v1.ExportRequest{})
	return m.GetConfiguration(), err
}

// volumeGroupName is the usual name of the group that runs the volume daemons.
const volumeGroupName = "cvm"

func hasVolumes(g *v1.Group) bool {
	isCluster := func(r *v1.Resource) bool { return r.GetType() == "CVMCluster" }
	return g.GetParallel() && slices.ContainsFunc(g.GetResources(), isCluster)
}

// volumeGroup returns the group that runs the volume daemons, as it has to be for these nodes.
func volumeGroup(config *v1.Configuration, nodes []string) *v1.Group {
	g := &v1.Group{Name: volumeGroupName, Parallel: true, Resources: []*v1.Resource{
		{Name: "vold", Type: "VolumeDaemon"}, {Name: "cluster", Type: "CVMCluster", Requires: []string{"vold"}},
	}}
	if i := slices.IndexFunc(config.GetGroups(), hasVolumes); i >= 0 {
		g = config.Groups[i]
	}
	addNodes(g, nodes)
	return g
}

func addNodes(g *v1.Group, nodes []string) {
	// A group on a replica must not start by itself.
	autoStarts := len(g.GetAutoStartList()) > 0 || len(g.GetSystemList()) == 0
	for _, node := range nodes {
		if slices.Contains(g.GetSystemList(), node) {
			continue
		}
		g.SystemList = append(g.SystemList, node)
		if autoStarts {
			g.AutoStartList = append(g.AutoStartList, node)
		}
	}
}

func remove(a *kit.App) *cobra.Command {
	var keep bool
	c := &cobra.Command{
		Use: "delete FS", Short: "Delete an unmounted file system with all its files", Args: kit.Args(1, 1),
		Long: `Delete an unmounted file system: its resources, its group, and its volume with all files.
With --keep-volume the volume stays as a plain XFS, which one node at a time can mount.
A GFS2 stays as it is. The command never erases a GFS2 on a disk.`,
	}
	c.Flags().BoolVar(&keep, "keep-volume", false, "keep the volume and its files")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error { return r.remove(ctx, keep) })
}

func (r run) remove(ctx context.Context, keepVolume bool) error {
	name := r.fs.GetVolume()
	if err := r.requireUnmounted(); err != nil {
		return err
	}
	if isGFS2(r.fs) && (keepVolume || isDisk(name)) {
		if err := r.removeResources(ctx); err != nil {
			return err
		}
		return r.Did(name, "the cluster no longer mounts "+name+", which keeps its GFS2 and its files")
	}
	v, err := r.openVolume(name)
	if err != nil {
		return err
	}
	if !keepVolume {
		if err := v.requireNoSnapshots(ctx); err != nil {
			return err
		}
	}
	if err := r.removeResources(ctx); err != nil {
		return err
	}
	if keepVolume {
		if err := v.use(ctx, makePlain); err != nil {
			fmt.Fprintf(r.Err, "The volume keeps its directory %s, which you may delete: %v\n",
				clusterfs.HiddenName, err)
		}
		return r.Did(name, name+" is a plain volume with XFS now")
	}
	if err := v.delete(ctx); err != nil {
		return kit.FailureOf(err).Then("the file system's group is gone; finish with holdfast volume delete " + name)
	}
	return r.Did(name, "file system "+name+" is deleted")
}

// removeResources removes those that mount the file system, and the groups that have no others.
func (r run) removeResources(ctx context.Context) error {
	config, err := r.configuration(ctx)
	if err != nil {
		return err
	}
	mountsIt := func(x *v1.Resource) bool {
		return slices.ContainsFunc(r.fs.GetMounts(), func(m *v1.ClusterFSMount) bool { return m.Resource == x.Name })
	}
	config.Groups = slices.DeleteFunc(config.Groups, func(g *v1.Group) bool {
		before := len(g.GetResources())
		g.Resources = slices.DeleteFunc(g.Resources, mountsIt)
		return before > 0 && len(g.Resources) == 0
	})
	change := &v1.ApplyRequest{Documents: config, BaseRevision: config.GetRevision(), Prune: true}
	_, err = kit.Call(ctx, r.cluster, r.cluster.Config.Apply, change)
	return err
}
