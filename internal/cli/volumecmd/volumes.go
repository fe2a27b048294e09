package volumecmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func (r ReplicaRef) String() string { return strings.TrimSuffix(r.Group+"/"+r.Name, "/") }

// Volumes of the replica's group, which may be written with or without it.
func (r ReplicaRef) Volumes(args ...string) ([]string, error) {
	var names []string
	for _, arg := range args {
		name := strings.TrimPrefix(arg, r.Group+"/")
		if name == "" || strings.Contains(name, "/") {
			return nil, kit.Usage("%q is not a volume of disk group %s; all volumes of a replica must be in one group",
				arg, r.Group)
		}
		names = append(names, name)
	}
	return names, nil
}

func volumeCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "volume", Short: "Manage mirrored, striped and checksummed volumes"},
		volumeSnapshot(a), volumeDiff(a),
		volumeList(a), volumeShow(a), volumeCreate(a), volumeDelete(a), volumeStart(a), volumeStop(a), volumeResize(a),
		volumeSet(a), volumeUndelete(a), volumePurge(a),
		volumeRelayout(a), volumeMove(a), volumeTiers(a).show(a), volumeTiers(a).set(a),
		volumeAttach(a), volumeDetach(a), volumeExport(a), volumeUnexport(a), volumeScrub(a), volumeLargest(a),
		volumeClusterCommand(a), volumeKeyCommand(a), volumeEncrypt(a))
}

func plexCommand(a *kit.App) *cobra.Command {
	add := &v1.AddMirrorRequest{}
	addCommand := a.WithOutput(&cobra.Command{
		Use: "add VOLUME", Short: "Add a mirror to a volume", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			add.Volume = args[0]
			if a.Rehearses {
				return a.Rehearse(ctx, v, add)
			}
			m, err := kit.Call(ctx, v.Client, v.Volumes.AddMirror, add)
			if err != nil {
				return err
			}
			return volume(a, m.GetVolume())
		}),
	})
	a.WithRehearsal(addCommand)
	addCommand.Flags().StringSliceVar(&add.Disks, "disk", nil, `only on these disks or domains; "!NAME": not there`)
	addCommand.Flags().StringSliceVar(&add.Apart, "apart", nil,
		"kinds of domains that no two mirrors share: host, rack; disk: none (default host and site, where there are "+
			"enough)")
	remove := a.WithOutput(&cobra.Command{
		Use: "remove VOLUME PLEX", Short: "Remove a mirror and free its space", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			plex, err := plexNumber(args[1])
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, v.Client, v.Volumes.RemoveMirror,
				&v1.RemoveMirrorRequest{Volume: args[0], Plex: plex})
			if err != nil {
				return err
			}
			return volume(a, m.GetVolume())
		}),
	})
	set := func(use, short string, online bool) *cobra.Command {
		return a.WithOutput(&cobra.Command{
			Use: use + " VOLUME PLEX", Short: short, Args: kit.Args(2, 2),
			ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
			RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
				plex, err := plexNumber(args[1])
				if err != nil {
					return err
				}
				m, err := kit.Call(ctx, v.Client, v.Volumes.SetPlex,
					&v1.SetPlexRequest{Volume: args[0], Plex: plex, Online: online})
				if err != nil {
					return err
				}
				return volume(a, m.GetVolume())
			}),
		})
	}
	return kit.Grouped(&cobra.Command{Use: "plex", Short: "Attach and detach the copies of a volume"}, addCommand,
		remove,
		set("attach", "Return a copy to service and resynchronize it", true),
		set("detach", "Take a copy out of service and track what it misses", false))
}

func plexNumber(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 5)
	if err != nil {
		return 0, kit.Usage("%q is not a plex number; holdfast volume show lists them", s)
	}
	return uint32(n), nil
}

func volume(a *kit.App, v *v1.VolumeInfo) error {
	return a.Show("volume/1", v, func(w io.Writer) { writeVolume(w, v) })
}

func volumeList(a *kit.App) *cobra.Command {
	var deleted bool
	c := a.WithOutput(&cobra.Command{
		Use: "list [GROUP]", Short: "List volumes", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if deleted {
				return listDeleted(ctx, a, v, strings.Join(args, ""))
			}
			q := &v1.ListVolumesRequest{Group: strings.Join(args, ""), Used: true}
			m, err := kit.Call(ctx, v.Client, v.Volumes.List, q)
			if err != nil {
				return err
			}
			return a.Show("volumes/1", m, func(w io.Writer) { writeVolumes(w, m.GetVolumes()) })
		}),
	})
	c.Flags().BoolVar(&deleted, "deleted", false, "list the deleted volumes that can be brought back")
	return c
}

func writeVolumes(w io.Writer, list []*v1.VolumeInfo) {
	rows := [][]string{{"VOLUME", "STATE", "SIZE", "LAYOUT", "DEVICE", "USED", "NOTE"}}
	for _, v := range list {
		if v.GetRole() == states.VolumeLog && len(v.GetConditions()) == 0 {
			continue
		}
		rows = append(rows, []string{v.GetGroup() + "/" + v.GetName(), kit.Word(v.GetState()), kit.Size(v.GetSize()),
			v.GetLayout(), BlockDevice(v), used(v), strings.Join(v.GetConditions(), "; ")})
	}
	kit.Table(w, rows...)
}

// used is what a volume uses, or empty if that is not known.
func used(v *v1.VolumeInfo) string {
	if v == nil || v.Used == nil {
		return ""
	}
	return kit.Size(*v.Used)
}

// BlockDevice by which machines see a volume, if it is attached.
func BlockDevice(v *v1.VolumeInfo) string {
	for _, e := range v.GetExports() {
		if strings.HasPrefix(e.GetAddress(), "/dev/") {
			return e.GetAddress()
		}
	}
	var nodes []string
	for _, u := range v.GetUsers() {
		nodes = append(nodes, u.GetNode())
	}
	if len(nodes) == 0 {
		return ""
	}
	return "/dev/holdfast/" + v.GetGroup() + "/" + v.GetName() + " on " + strings.Join(nodes, ", ")
}

func volumeShow(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "show VOLUME", Short: "Show a volume with its copies and ways to reach it", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: args[0], Used: true})
			if err != nil {
				return err
			}
			defer noteSecondary(ctx, a, v, args[0])
			return volume(a, m.GetVolume())
		}),
	})
}

func writeVolume(w io.Writer, v *v1.VolumeInfo) {
	var tags []string
	for _, k := range slices.Sorted(maps.Keys(v.GetTags())) {
		tags = append(tags, k+"="+v.GetTags()[k])
	}
	checksums := "off"
	if v.GetChecksums() {
		checksums = fmt.Sprintf("on; %s mended, %d beyond repair", human.Count(int(v.GetHealed()), "block"),
			v.GetLost())
	}
	var limits []string
	if n := v.GetLimits().GetIops(); n > 0 {
		limits = append(limits, fmt.Sprintf("%d requests/s", n))
	}
	if n := v.GetLimits().GetBandwidth(); n > 0 {
		limits = append(limits, kit.Size(n)+"/s")
	}
	if n := v.GetDirtyLimit(); n > 0 {
		limits = append(limits, kit.Size(n)+" dirty")
	}
	kit.Pairs(w, [2]string{"Volume", v.GetGroup() + "/" + v.GetName()}, [2]string{"State", kit.Word(v.GetState())},
		[2]string{"Size", kit.Size(v.GetSize())}, [2]string{"Used", used(v)},
		[2]string{"Layout", v.GetLayout()}, [2]string{"Checksums", checksums}, [2]string{"Reads", v.GetReadPolicy()},
		[2]string{"Scrubbed", scrubText(v.GetScrub())}, [2]string{"Encrypted", kit.EncryptionText(v.GetEncryption())},
		[2]string{"Read-only", kit.Yes(v.GetReadOnly())}, [2]string{"Limits", strings.Join(limits, ", ")},
		[2]string{"Priority", v.GetPriority()},
		[2]string{"Used by", usedBy(v.GetUsers())}, [2]string{"Comment", v.GetComment()}, [2]string{"Tags",
			strings.Join(tags, " ")}, [2]string{"Conditions", strings.Join(v.GetConditions(), "\n\t")})
	rows := [][]string{{"PLEX", "PART", "STATE", "DISKS", "MISSING", "NOTE"}}
	for _, p := range v.GetPlexes() {
		missing, part := "", ""
		if p.GetMissing() > 0 {
			missing = kit.Size(p.GetMissing())
		}
		if p.GetVolume() != v.GetName() {
			part = p.GetVolume()
		}
		rows = append(rows, []string{strconv.Itoa(int(p.GetNumber())), part, p.GetState(),
			strings.Join(p.GetDisks(), ","), missing, p.GetReason()})
	}
	kit.Section(w, "Copies", rows...)
	rows = [][]string{{"KIND", "ADDRESS", "CLIENTS"}}
	for _, e := range v.GetExports() {
		rows = append(rows, []string{e.GetKind(), e.GetAddress(), strconv.Itoa(int(e.GetClients()))})
	}
	kit.Section(w, "Reached by", rows...)
}

// rulesFlags are those of commands that choose disks.
func rulesFlags(c *cobra.Command, r *v1.VolumeRules, unit *kit.SizeValue) {
	f := c.Flags()
	f.StringVar(&r.Layout, "layout", "",
		"concat, stripe, mirror, mirror-stripe or stripe-mirror (default: what --mirrors and --columns say)")
	f.Uint32Var(&r.Mirrors, "mirrors", 0, "copies, 1 to 8")
	f.Uint32Var(&r.Columns, "columns", 0, "disks that a copy is striped over")
	f.Var(unit, "stripe-unit", "data on one column before the next one follows (default 256K)")
	f.StringSliceVar(&r.Disks, "disk", nil, `only on these disks or domains; "!NAME": not there`)
	f.StringSliceVar(&r.Apart, "apart", nil, "kinds of domains that no two mirrors share: host, rack; disk: none "+
		"(default host and site, where there are enough)")
	kit.Must(c.RegisterFlagCompletionFunc("layout", cobra.FixedCompletions([]string{"concat", "stripe", "mirror",
		"mirror-stripe", "stripe-mirror"}, cobra.ShellCompDirectiveNoFileComp)))
}

func volumeCreate(a *kit.App) *cobra.Command {
	q := &v1.CreateVolumeRequest{Rules: &v1.VolumeRules{}}
	var length string
	var unit kit.SizeValue
	var tags map[string]string
	var encrypting kit.Encrypting
	c := a.WithOutput(&cobra.Command{
		Use: "create GROUP/VOLUME --size SIZE", Short: "Make a volume", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Example: `  holdfast volume create data/web --size 10G --mirrors 2
  holdfast volume create data/db --size 200G --mirrors 2 --columns 4 --apart host
  holdfast volume create data/patients --size 50G --mirrors 2 --encrypt
  holdfast volume create data/scratch --size max --disk '!slow1' --dry-run`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			group, name, ok := strings.Cut(args[0], "/")
			if !ok {
				return kit.Usage("%q lacks its group: write GROUP/%s", args[0], args[0])
			}
			switch length {
			case "":
				return kit.Usage("--size is missing: a size such as 10G, or max")
			case "max":
			default:
				n, err := kit.ParseSize(length)
				if err != nil {
					return err
				}
				if n == 0 {
					return kit.Usage("--size 0: a volume has at least one block")
				}
				q.Size = n
			}
			q.Group, q.Name, q.Tags, q.Rules.StripeUnit = group, name, tags, uint32(unit)
			ways, err := encrypting.Ways()
			if len(ways) > 0 {
				q.Encryption = &v1.NewEncryption{Unlock: ways, Recovery: true}
				err = checkEncrypts(ctx, v, q)
			}
			if err != nil {
				return err
			}
			stop := a.WhileZeroing(ctx, v, args[0])
			m, err := kit.CallUnlimited(ctx, v.Client, v.Volumes.Create, q)
			stop()
			if err != nil {
				return err
			}
			if q.Encryption != nil {
				return showEncrypted(a, m)
			}
			return volume(a, m.GetVolume())
		}),
	})
	rulesFlags(c, q.Rules, &unit)
	encrypting.Flags(c)
	f := c.Flags()
	f.StringVar(&length, "size", "", "length, such as 10G; max: all that the rules allow")
	f.BoolVar(&q.NoChecksums, "no-checksums", false, "do not keep checksums: silently damaged blocks are not found")
	f.Var(intervalValue{&q.ScrubEvery}, "scrub-every", scrubEveryHelp+" (default 30d)")
	f.BoolVar(&q.NoZero, "no-zero", false, kit.NoZeroHelp)
	f.StringVar(&q.ReadPolicy, "read-policy", "", "which copy is read: select, round or prefer:PLEX")
	f.StringVar(&q.Comment, "comment", "", "for people")
	f.StringToStringVar(&tags, "tag", nil, "NAME=VALUE for programs")
	f.BoolVar(&q.DryRun, "dry-run", false, "only show what would be made")
	return c
}

// forced is a command on one volume with --force.
func forced(
	a *kit.App, use, short, force, done string,
	do func(ctx context.Context, v *kit.VolumeClient, volume string, force bool) error,
) *cobra.Command {
	var forced bool
	c := a.WithOutput(&cobra.Command{
		Use: use + " VOLUME", Short: short, Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if err := do(ctx, v, args[0], forced); err != nil {
				return err
			}
			return a.Did(args[0], "volume "+args[0]+" "+done)
		}),
	})
	c.Flags().BoolVar(&forced, "force", false, force)
	return c
}

func volumeStart(a *kit.App) *cobra.Command {
	return forced(a, "start", "Serve a volume that was stopped",
		"use the best available copy; writes that it lacks are lost", "is started",
		func(ctx context.Context, v *kit.VolumeClient, volume string, force bool) error {
			m, err := kit.Call(ctx, v.Client, v.Volumes.Start, &v1.StartVolumeRequest{Volume: volume, Force: force})
			if force {
				for _, condition := range m.GetVolume().GetConditions() {
					fmt.Fprintln(a.Err, "warning:", condition)
				}
			}
			return err
		})
}

func volumeStop(a *kit.App) *cobra.Command {
	return forced(a, "stop", "Stop serving a volume, until it is started again",
		"even if it is in use; its users get errors", "is stopped",
		func(ctx context.Context, v *kit.VolumeClient, volume string, force bool) error {
			_, err := kit.Call(ctx, v.Client, v.Volumes.Stop, &v1.StopVolumeRequest{Volume: volume, Force: force})
			return err
		})
}

func volumeDetach(a *kit.App) *cobra.Command {
	here := false
	c := forced(a, "detach", "Remove a volume's block device", "even if it is mounted or open",
		"has no block device any more",
		func(ctx context.Context, v *kit.VolumeClient, volume string, force bool) error {
			_, err := kit.Call(ctx, v.Client, v.Volumes.Detach,
				&v1.DetachVolumeRequest{Volume: volume, Force: force, Here: here})
			if err != nil || here {
				return err
			}
			return requireNoDeviceHere(ctx, v, volume)
		})
	c.Flags().BoolVar(&here, "here", false, "detach this node's device of a shared volume")
	return c
}

// requireNoDeviceHere fails if this node has attached a shared volume with --here.
func requireNoDeviceHere(ctx context.Context, v *kit.VolumeClient, volume string) error {
	cluster, _ := kit.Call(ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{}) // there may be none
	group, name, _ := strings.Cut(volume, "/")
	for _, user := range kit.ByName(kit.ByName(cluster.GetGroups(), group).GetVolumes(), name).GetUsers() {
		if user.GetNode() == cluster.GetNode() {
			return &kit.Failure{Code: errcode.Conflict, Next: "unmount it, and repeat the command with --here",
				Message: fmt.Sprintf("%s keeps the block device that was attached for this node", volume)}
		}
	}
	return nil
}

func volumeAttach(a *kit.App) *cobra.Command {
	q := &v1.AttachVolumeRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "attach VOLUME", Short: "Make a block device of a volume, now and after each start", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Long: `Make a block device of a volume, now and after each start, on the machine that has its disk group.

With --here this node of the cluster has it until it leaves the cluster, whichever node serves the
group: alone (exclusive-write), beside other writers (--shared, for a cluster file system), only reading while nobody writes
(--read-only), or reading while others write (both).`,
		Example: "  holdfast volume attach data/web\n  mkfs.ext4 /dev/holdfast/data/web",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Volume = args[0]
			m, err := kit.Call(ctx, v.Client, v.Volumes.Attach, q)
			if err != nil {
				return err
			}
			defer noteSecondary(ctx, a, v, args[0])
			return a.Show("attached/1", m, func(w io.Writer) { fmt.Fprintln(w, m.GetDevice()) })
		}),
	})
	c.Flags().BoolVar(&q.ReadOnly, "read-only", false, "the device takes no writes")
	c.Flags().BoolVar(&q.Here, "here", false, "on this node of the cluster, whichever serves the volume's group")
	c.Flags().BoolVar(&q.Shared, "shared", false, "with --here: other nodes may write, too")
	return c
}

func volumeSet(a *kit.App) *cobra.Command {
	var name, comment, policy, priority string
	var readOnly bool
	var rate, bandwidth, dirtyLimit kit.SizeValue
	var iops int64
	var burst time.Duration
	var scrubEvery *durationpb.Duration
	var tags map[string]string
	c := a.WithOutput(&cobra.Command{Use: "set VOLUME", Short: "Change a volume's name, comment, tags and policies",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames)})
	f := c.Flags()
	f.StringVar(&name, "name", "", "another name in its group")
	f.StringVar(&comment, "comment", "", "for people")
	f.StringVar(&policy, "read-policy", "", "which copy is read: select, round or prefer:PLEX")
	f.BoolVar(&readOnly, "read-only", false, "take no writes")
	f.Var((*kit.BandwidthValue)(&rate), "copy-rate", "bytes per second for background copies; 0: use idle bandwidth")
	f.Int64Var(&iops, "iops", 0, "requests that its users get in a second; 0: no limit")
	f.Var((*kit.BandwidthValue)(&bandwidth), "bandwidth",
		"bytes that its users read and write in a second; 0: no limit")
	f.StringVar(&priority, "priority", "", "its share of disks that other volumes use, too: low, normal or high")
	_ = c.RegisterFlagCompletionFunc("priority",
		cobra.FixedCompletions([]string{"low", "normal", "high"}, cobra.ShellCompDirectiveNoFileComp))
	f.DurationVar(&burst, "burst", 0, "how long unused allowance accumulates; 0: 100 ms")
	f.Var(intervalValue{&scrubEvery}, "scrub-every", scrubEveryHelp)
	f.Var(&dirtyLimit, "dirty-limit", "bytes that fast random writes may leave to recover after a crash; 0: no limit")
	f.StringToStringVar(&tags, "tag", nil, "NAME=VALUE for programs; NAME= removes it")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q := &v1.SetVolumeRequest{Volume: args[0], Tags: tags, ScrubEvery: scrubEvery}
		if f.Changed("name") {
			q.NewName = &name
		}
		if f.Changed("comment") {
			q.Comment = &comment
		}
		if f.Changed("read-policy") {
			q.ReadPolicy = &policy
		}
		if f.Changed("read-only") {
			q.ReadOnly = &readOnly
		}
		if f.Changed("copy-rate") {
			q.CopyRate = (*int64)(&rate)
		}
		if f.Changed("iops") {
			q.Iops = &iops
		}
		if f.Changed("bandwidth") {
			q.Bandwidth = (*int64)(&bandwidth)
		}
		if f.Changed("dirty-limit") {
			q.DirtyLimit = (*int64)(&dirtyLimit)
		}
		if f.Changed("priority") {
			q.Priority = &priority
		}
		if f.Changed("burst") {
			q.Burst = durationpb.New(burst)
		}
		m, err := kit.Call(ctx, v.Client, v.Volumes.Set, q)
		if err != nil {
			return err
		}
		if scrubEvery.AsDuration() > 0 && m.GetVolume().GetScrub() == nil {
			return &kit.Failure{Code: errcode.Conflict, Next: "finish the upgrade",
				Message: "the volume's vold is of an older release, which has no schedule of scrubs"}
		}
		if q.Priority != nil && m.GetVolume().GetPriority() == "" {
			return &kit.Failure{Code: errcode.Conflict, Next: "finish the upgrade",
				Message: "the volume's vold is of an older release, which has no priorities"}
		}
		return volume(a, m.GetVolume())
	})
	return c
}

func volumeScrub(a *kit.App) *cobra.Command {
	c := a.WithOutput(&cobra.Command{
		Use: "scrub VOLUME", Short: "Read and compare all copies of a volume, and repair bad blocks",
		Args:              kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q := &v1.ScrubVolumeRequest{Volume: args[0]}
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			if _, err := kit.Call(ctx, v.Client, v.Volumes.Scrub, q); err != nil {
				return err
			}
			return a.Did(args[0], "volume "+args[0]+" is being scrubbed; holdfast task watch shows its progress")
		}),
	})
	return a.WithRehearsal(c)
}

func volumeLargest(a *kit.App) *cobra.Command {
	q := &v1.LargestVolumeRequest{Rules: &v1.VolumeRules{}}
	var unit kit.SizeValue
	c := a.WithOutput(&cobra.Command{
		Use: "largest GROUP", Short: "Show the largest volume that would fit", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Group, q.Rules.StripeUnit = args[0], uint32(unit)
			m, err := kit.Call(ctx, v.Client, v.Volumes.Largest, q)
			if err != nil {
				return err
			}
			return a.Show("largest/1", m, func(w io.Writer) { fmt.Fprintln(w, kit.Size(m.GetSize())) })
		}),
	})
	rulesFlags(c, q.Rules, &unit)
	c.Flags().BoolVar(&q.NoChecksums, "no-checksums", false, "without checksums")
	return c
}

// A ReplicaRef names a replica. Without a name it is the group's only one.
type ReplicaRef struct{ Group, Name string }

func RefOf(r *v1.ReplicaInfo) ReplicaRef { return ReplicaRef{r.GetGroup(), r.GetName()} }

// noteSecondary warns people of a volume that refuses writes: the kernel will only say that they have failed.
func noteSecondary(ctx context.Context, a *kit.App, v *kit.VolumeClient, volume string) {
	if a.Output != "table" {
		return
	}
	group, name, full := strings.Cut(volume, "/")
	if !full {
		group, name = "", volume
	}
	ctx, cancel := context.WithTimeout(ctx, kit.CompleteLimit)
	defer cancel()
	m, _ := kit.Call(ctx, v.Client, v.Replicas.List, &v1.ListReplicasRequest{Group: group})
	for _, r := range m.GetReplicas() {
		if r.GetRole() == states.RoleSecondary && slices.Contains(kit.NamesOf(r.GetVolumes()), name) {
			a.WriteNotes(a.Err,
				fmt.Sprintf("%s refuses writes, since this site is a Secondary. holdfast replica snapshot "+
					"%s gives a writable copy, and holdfast replica migrate %[2]s makes this site the Primary.", volume,
					RefOf(r)))
		}
	}
}
