package replicacmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// secondaryFlags say how new Secondaries begin.
func secondaryFlags(c *cobra.Command) (secondary func(site string) *v1.NewSecondary) {
	s, rules, f := &v1.NewSecondary{Settings: settingsFlags(c)}, &v1.VolumeRules{}, c.Flags()
	f.BoolVar(&s.Existing, "existing", false, "overwrite volumes of the same names there, and send only what differs")
	f.BoolVar(&s.Equal, "equal", false,
		"such volumes equal these as they were when the replica was created; compare nothing")
	f.BoolVar(&s.Stopped, "stopped", false, "send nothing until holdfast replica resume")
	f.Uint32Var(&rules.Mirrors, "remote-mirrors", 0, "copies of each volume there (default: as here)")
	f.StringSliceVar(&rules.Disks, "remote-disk", nil, `there only on these disks or domains; "!NAME": not on that`)
	logRules := &v1.VolumeRules{}
	f.Uint32Var(&logRules.Mirrors, "remote-log-mirrors", 0, "copies of the log there (default: as the volumes there)")
	f.StringSliceVar(&logRules.Disks, "remote-log-disk", nil,
		`the log there only on these disks or domains; "!NAME": not on that`)
	return func(site string) *v1.NewSecondary {
		one := proto.CloneOf(s)
		one.Site, one.Rules = site, unlessEmpty(rules)
		one.LogRules = unlessEmpty(logRules)
		return one
	}
}

func unlessEmpty(r *v1.VolumeRules) *v1.VolumeRules {
	if proto.Size(r) == 0 {
		return nil
	}
	return r
}

// A beginning is the answer to a command that makes Secondaries.
type beginning interface {
	proto.Message
	GetReplica() *v1.ReplicaInfo
	GetActions() []string
	GetNotes() []string
}

// begun prints what was done, perhaps after the first copy.
func begun(ctx context.Context, a *kit.App, v *kit.VolumeClient, m beginning, site string, wait bool) error {
	r := m.GetReplica()
	if wait && r != nil {
		now, err := awaitReplica(ctx, a, v, volumecmd.RefOf(r), site, 0)
		if err != nil {
			return err
		}
		proto.Reset(r)
		proto.Merge(r, now)
	}
	return a.Show("new-replica/1", m, func(w io.Writer) {
		a.WriteNotes(w, m.GetActions()...)
		if a.WriteNotes(w, m.GetNotes()...); r != nil {
			fmt.Fprintln(w)
			writeReplicaStatus(a, w, r)
		}
	})
}

const waitHelp = "wait until the copies are usable and have caught up"

func replicaCreate(a *kit.App) *cobra.Command {
	q, logRules := &v1.CreateReplicaRequest{}, &v1.VolumeRules{}
	c := a.WithOutput(&cobra.Command{
		Use: "create GROUP/VOLUME... --to SITE", Short: "Begin to copy volumes to other sites",
		Args:              kit.Args(0, volumecmd.MaxNamed),
		ValidArgsFunction: anywhere(a, kit.VolumeNames),
		Long: `Begin to copy volumes to other sites. They stay in use. The command creates a log here,
and volumes and a log at each site. Name all volumes whose writes must keep one order.`,
		Example: `  holdfast replica create data/db data/log --to west
  holdfast replica create --set data/shop --to west --synchronous override --log-size 4G`,
	})
	f, secondary := c.Flags(), secondaryFlags(c)
	sites := f.StringSlice("to", nil, "paired sites that get a copy")
	kit.Must(c.RegisterFlagCompletionFunc("to", anywhere(a, siteNames)))
	set := f.String("set", "", "all volumes of this volume set, GROUP/SET")
	f.StringVar(&q.Replica, "name", "", "name of the replica (default: the first volume's, or the set's)")
	f.Var((*kit.SizeValue)(&q.LogSize), "log-size", "size of the log (default: a tenth of the volumes, 64M to 16G)")
	f.Uint32Var(&logRules.Mirrors, "log-mirrors", 0, "copies of the log (default: as many as the volumes have)")
	f.StringSliceVar(&logRules.Disks, "log-disk", nil, `the log only on these disks or domains; "!NAME": not there`)
	f.StringVar(&q.Log, "log", "", "unused volume that becomes the log, and loses its content")
	f.BoolVar(&q.DryRun, "dry-run", false, "only show what would be made")
	wait := f.Bool("wait", false, waitHelp)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) (err error) {
		switch {
		case (*set == "") == (len(args) == 0):
			return kit.Usage("name either volumes, or a volume set with --set").Hint(c)
		case len(*sites) == 0 && (proto.Size(secondary("")) > proto.Size(noSettings) || *wait):
			return kit.Usage("--to is missing: the settings are those of a link to a site; " +
				"holdfast replica sites lists them")
		case f.Changed("log-size") && q.LogSize == 0:
			return kit.Usage("--log-size 0: a log needs room; holdfast replica advise says how much")
		case *set != "":
			args = []string{*set}
		}
		if q.Group, q.Volumes, err = volumecmd.InOneGroup(args...); err != nil {
			return err
		}
		if *set != "" {
			q.VolumeSet, q.Volumes = q.Volumes[0], nil
		}
		q.Log, q.LogRules = strings.TrimPrefix(q.Log, q.Group+"/"), unlessEmpty(logRules)
		for _, site := range *sites {
			q.Secondaries = append(q.Secondaries, secondary(site))
		}
		warnOfSecondReplica(ctx, a, v, q.Group)
		m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.Create, q)
		if err != nil {
			return err
		}
		return begun(ctx, a, v, m, "", *wait && !q.DryRun)
	})
	return c
}

var noSettings = &v1.NewSecondary{Settings: &v1.ReplicaSettings{}}

// onlyFlags refuses the flags of another form of a command.
func onlyFlags(c *cobra.Command, form, allowed string) (err error) {
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !strings.Contains(" output "+allowed+" ", " "+f.Name+" ") {
			err = kit.Usage("--%s does not go with %s", f.Name, form).Hint(c)
		}
	})
	return err
}

func replicaAdd(a *kit.App) *cobra.Command {
	var c *cobra.Command
	var secondary func(string) *v1.NewSecondary
	var site, checkpoint string
	var force, dry, wait, bunker bool
	c = onReplica(a, "add REPLICA (VOLUME... | --to SITE)", "Add volumes or a Secondary while the replica runs",
		0, volumecmd.MaxNamed,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error {
			if (site == "") == (len(args) == 0) || site != "" && force {
				return kit.Usage("name either volumes, perhaps with --force, or a site with --to").Hint(c)
			}
			s := secondary(site)
			s.Bunker = bunker
			if s.Checkpoint = checkpoint; site != "" {
				m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.AddSecondary,
					&v1.AddSecondaryRequest{Group: r.Group, Replica: r.Name, Secondary: s, DryRun: dry})
				if err != nil {
					return err
				}
				return begun(ctx, a, v, m, site, wait && !dry)
			}
			names, err := r.Volumes(args...)
			if err == nil {
				err = onlyFlags(c, "volumes", "existing force wait")
			}
			if err != nil {
				return err
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.AddVolumes, &v1.AddReplicaVolumesRequest{
				Group: r.Group, Replica: r.Name, Volumes: names, Existing: s.Existing, Force: force,
			})
			if err == nil && wait {
				info, err := awaitReplica(ctx, a, v, r, "", 0)
				return changed(a, info, err)
			}
			return changed(a, m.GetReplica(), err)
		})
	c.Example = `  holdfast replica add data/db data/index
  holdfast replica add data/db --to north --bandwidth 50Mbit
  holdfast replica add data/db --to north --checkpoint tape
  holdfast replica add data/db --to vault --bunker`
	secondary = secondaryFlags(c)
	siteFlag(a, c, &site, "to", "paired site that gets a copy")
	f := c.Flags()
	f.StringVar(&checkpoint, "checkpoint", "",
		"its volumes were restored from a backup that began after this checkpoint")
	f.BoolVar(&bunker, "bunker", false, "with --to: that site keeps only the log, and flushes here wait for it")
	f.BoolVar(&force, "force", false, "add volumes even if a Secondary does not answer")
	f.BoolVar(&dry, "dry-run", false, "with --to: only show what would be made")
	f.BoolVar(&wait, "wait", false, waitHelp)
	return thenComplete(a, c, kit.VolumeNames)
}

func replicaRemove(a *kit.App) *cobra.Command {
	var site string
	var force bool
	c := onReplica(a, "remove REPLICA (VOLUME... | --site SITE)", "Take volumes or a Secondary out; all data stays",
		0, volumecmd.MaxNamed,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error {
			if (site == "") == (len(args) == 0) || site == "" && force {
				return kit.Usage("name either volumes, or a site with --site and perhaps --force")
			}
			if site != "" {
				m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.RemoveSecondary,
					&v1.RemoveSecondaryRequest{Group: r.Group, Replica: r.Name, Site: site, Force: force})
				if err != nil {
					return err
				}
				return didWith(a, r.String(), "site "+site+" has left replica "+r.String(), m.GetNotes())
			}
			names, err := r.Volumes(args...)
			if err != nil {
				return err
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.RemoveVolumes,
				&v1.RemoveReplicaVolumesRequest{Group: r.Group, Replica: r.Name, Volumes: names})
			return changed(a, m.GetReplica(), err)
		})
	siteFlag(a, c, &site, "site", "the Secondary that leaves")
	c.Flags().BoolVar(&force, "force", false, "even if that site does not answer")
	return thenComplete(a, c, kit.VolumeNames)
}

func replicaSet(a *kit.App) *cobra.Command {
	q := &v1.SetReplicaRequest{}
	c := onReplica(a, "set REPLICA", "Change the mode, protections and limits of links", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			if q.Group, q.Replica = r.Group, r.Name; proto.Size(q.Settings) == 0 {
				return kit.Usage("nothing to change; holdfast replica set --help lists the settings")
			}
			m, err := kit.Call(ctx, v.Client, v.Replicas.Set, q)
			return changed(a, m.GetReplica(), err)
		})
	c.Example = `  holdfast replica set data/db --synchronous override
  holdfast replica set data/db --site west --bandwidth 200Mbit --window 08:00-18:00=50Mbit
  holdfast replica set data/db --latency-protection override --high-lag 30s`
	q.Settings = settingsFlags(c)
	siteFlag(a, c, &q.Site, "site",
		"only the link to this site (default: all but bunkers, also after a change of roles)")
	return c
}

func replicaGrow(a *kit.App) *cobra.Command {
	var log string
	c := onReplica(a, "grow REPLICA (VOLUME SIZE | --log SIZE)", "Grow a volume or the log at all sites", 0, 2,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) (err error) {
			q, length := &v1.ResizeReplicaRequest{Group: r.Group, Replica: r.Name}, log
			switch {
			case log == "" && len(args) == 2:
				names, err := r.Volumes(args[0])
				if err != nil {
					return err
				}
				q.Volume, length = names[0], args[1]
			case log == "" || len(args) > 0:
				return kit.Usage("name either a volume and its size, or the log's size with --log")
			}
			length, q.Relative = strings.CutPrefix(length, "+")
			if q.Size, err = kit.ParseSize(length); err != nil {
				return err
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.Resize, q)
			return changed(a, m.GetReplica(), err)
		})
	c.Example = "  holdfast replica grow data/db db +10G\n  holdfast replica grow data/db --log 8G"
	c.Flags().StringVar(&log, "log", "", "new size of the log; +SIZE adds to it")
	return thenComplete(a, c, kit.VolumeNames)
}

// onLinks makes a command for the link to one site, or for all.
func onLinks(
	a *kit.App, verb, short, long string,
	do func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, site string) (*v1.ReplicaInfo,
		error),
) *cobra.Command {
	var site string
	c := onReplica(a, verb+" REPLICA", short, 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			info, err := do(ctx, v, r, site)
			if a.Rehearses {
				return err
			}
			return changed(a, info, err)
		})
	c.Long = long
	siteFlag(a, c, &site, "site", "only the link to this Secondary (default: all)")
	return c
}

func replicaPause(a *kit.App) *cobra.Command {
	c := onLinks(a, "pause", "Send nothing for a while",
		`Send nothing for a while, at either site. The log keeps the writes.
Protections count the link as disconnected: one that is set to fail refuses writes.`,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, site string) (*v1.ReplicaInfo, error) {
			q := &v1.PauseReplicaRequest{Group: r.Group, Replica: r.Name, Site: site}
			if a.Rehearses {
				return nil, a.Rehearse(ctx, v, q)
			}
			m, err := kit.Call(ctx, v.Client, v.Replicas.Pause, q)
			return m.GetReplica(), err
		})
	return a.WithRehearsal(c)
}

func replicaStop(a *kit.App) *cobra.Command {
	return onLinks(a, "stop", "Send nothing, and lift the link's protections",
		`Send nothing, and lift the link's protections. The change map keeps what the Secondary
lacks, so holdfast replica resume copies only that.`,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, site string) (*v1.ReplicaInfo, error) {
			m, err := kit.Call(ctx, v.Client, v.Replicas.Stop,
				&v1.StopReplicaRequest{Group: r.Group, Replica: r.Name, Site: site})
			return m.GetReplica(), err
		})
}

func replicaResume(a *kit.App) *cobra.Command {
	var wait bool
	c := onLinks(a, "resume", "Go on with a link that is paused, stopped or stale", "",
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, site string) (*v1.ReplicaInfo, error) {
			q := &v1.ResumeReplicaRequest{Group: r.Group, Replica: r.Name, Site: site}
			if a.Rehearses {
				return nil, a.Rehearse(ctx, v, q)
			}
			m, err := kit.Call(ctx, v.Client, v.Replicas.Resume, q)
			if err == nil && wait {
				return awaitReplica(ctx, a, v, r, site, 0)
			}
			return m.GetReplica(), err
		})
	c.Flags().BoolVar(&wait, "wait", false, waitHelp)
	a.WithRehearsal(c)
	return c
}

func replicaDelete(a *kit.App) *cobra.Command {
	q := &v1.DeleteReplicaRequest{}
	c := onReplica(a, "delete REPLICA", "End replication and delete the logs; all sites keep their volumes", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			if q.Group, q.Replica = r.Group, r.Name; q.Abandon && !q.Force {
				return kit.Usage("--abandon loses the writes that only the log has; it needs --force")
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.Delete, q)
			if err != nil {
				return err
			}
			return didWith(a, r.String(), "replica "+r.String()+" is deleted; its volumes stay", m.GetNotes())
		})
	c.Long = `End replication and delete the logs. All sites keep their volumes. In a cluster, first take
the Replica and ReplicaPrimary resources out of their groups: without their replica they
fault, and stop the service.`
	c.Flags().BoolVar(&q.Force, "force", false, "only this site's part: on a Secondary, or while others do not answer")
	c.Flags().BoolVar(&q.Abandon, "abandon", false,
		"with --force: even if the log can't be applied; its writes are lost")
	return c
}
