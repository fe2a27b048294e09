package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/config"
)

func clusterCommand(a *kit.App) *cobra.Command {
	show := a.WithOutput(&cobra.Command{
		Use: "show", Short: "Show the cluster's settings and members", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Show, &v1.ShowClusterRequest{})
			if err != nil {
				return err
			}
			return a.Show("cluster/1", m, func(w io.Writer) { writeCluster(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "cluster", Short: "Create, configure, back up and secure the cluster"},
		append(lifeCommands(a), clusterInitCommand(a), show, clusterSetCommand(a), clusterClientCommand(a))...)
}

func writeCluster(w io.Writer, m *v1.ShowClusterResponse) {
	kit.Heading(w, m.GetSource())
	c := m.GetCluster()
	kit.Pairs(w, [2]string{"Cluster", c.GetName()}, [2]string{"UUID", c.GetUuid()},
		[2]string{"Leader", m.GetSource().GetLeader()},
		[2]string{"View", fmt.Sprintf("%d: %s", m.GetEpoch(), strings.Join(m.GetMembers(), ", "))},
		[2]string{"May fail at once", fmt.Sprint(m.GetTolerates())},
		[2]string{"Configuration", fmt.Sprintf("revision %d", m.GetConfigRevision())})
	set := func(isSet bool) string {
		if isSet {
			return "set"
		}
		return "default"
	}
	t, e := c.GetTimers(), m.GetEffectiveTimers()
	inact := set(t.GetPeerinact() != nil)
	if t.GetPeerinactAuto() {
		inact = "auto: holdfast explain peerinact"
	}
	kit.Section(w, "Settings",
		[]string{"NAME", "VALUE", "FROM"},
		[]string{"heartbeat", kit.Span(e.GetHeartbeat()), set(t.GetHeartbeat() != nil)},
		[]string{"peertrouble", kit.Span(e.GetPeertrouble()), set(t.GetPeertrouble() != nil)},
		[]string{"peerinact", kit.Span(e.GetPeerinact()), inact},
		[]string{"seed-nodes", fmt.Sprint(m.GetEffectiveSeedNodes()), set(c.GetSeedNodes() != 0)},
		[]string{"engine-down-limit", kit.Span(m.GetEffectiveEngineDownLimit()), set(c.GetEngineDownLimit() != nil)},
		[]string{"preferred-fencing", preferredName(c), set(c.GetPreferredFencing() != 0)})
	fmt.Fprintf(w,
		"\nA node that nobody acknowledges ends its lease after %s and has stopped its groups after %s more;\n"+
			"the others start them elsewhere after %s.\n", kit.Span(m.GetLease()), kit.Span(m.GetStop()),
		kit.Span(e.GetPeerinact()))
}

func clusterInitCommand(a *kit.App) *cobra.Command {
	var files []string
	var out string
	c := &cobra.Command{
		Use: "init -f FILE --out DIR", Short: "Create a cluster, with one state directory per node",
		Args: kit.Args(0, 0),
		Long: `Make a new cluster from a complete configuration. DIR/NODE becomes the state
directory of that node (/var/lib/holdfast there): copy it over a safe path, for
it has the node's key and the cluster's secrets. DIR/` + statedir.AuthorityDir + ` is the authority that
signs certificates, for you to keep; the nodes have it too.`,
		Example: "  holdfast cluster init -f cluster.yaml --out new\n  scp -r new/n1 n1:/var/lib/holdfast",
		RunE: func(*cobra.Command, []string) error {
			if out == "" {
				return kit.Usage("name a directory for the new cluster with --out")
			}
			cfg, err := groupcmd.NewCluster(a, files)
			if err != nil {
				return err
			}
			return statedir.Init(a.Session(nil, nil), cfg, out)
		},
	}
	kit.FileFlag(c, &files)
	c.Flags().StringVar(&out, "out", "", "output directory")
	kit.Must(c.MarkFlagDirname("out"))
	return c
}

func clusterClientCommand(a *kit.App) *cobra.Command {
	var authority, out string
	c := &cobra.Command{
		Use: "client NAME --authority DIR --out DIR", Short: "Make a client certificate for the API over https, " +
			"without asking the cluster", Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Issue a client certificate offline, with the authority from cluster init. The
certificate identifies a user; holdfast user add grants the roles. To issue one through
the cluster, use holdfast user cert.`,
		RunE: func(_ *cobra.Command, args []string) error {
			if authority == "" || out == "" {
				return kit.Usage("name the authority's directory with --authority, and a new directory for the " +
					"certificate with --out")
			}
			au, err := identity.LoadAuthority(authority)
			if err != nil {
				return err
			}
			if err := au.WriteClient(args[0], out); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "made %s: use it with --client-dir %s --api https://NODE:%d\n", out, out,
				link.DefaultPort)
			return err
		},
	}
	c.Flags().StringVar(&authority, "authority", "", "directory of the authority that cluster init made")
	c.Flags().StringVar(&out, "out", "", "directory for the certificate and its key")
	return c
}

// setting is a duration flag that also takes "default", and "auto" where the cluster can choose.
type setting struct {
	d    *durationpb.Duration
	auto *bool
}

func (s *setting) String() string { return "" }
func (s *setting) Type() string   { return "duration" }

func (s *setting) Set(text string) error {
	if text == "default" {
		s.d = durationpb.New(0)
		return nil
	}
	if text == "auto" && s.auto != nil {
		s.d, *s.auto = nil, true
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return fmt.Errorf("write a number with a unit such as 300ms or 1s, or default")
	}
	s.d = durationpb.New(d)
	return nil
}

func clusterSetCommand(a *kit.App) *cobra.Command {
	var heartbeat, trouble, engine setting
	auto := false
	inact := setting{auto: &auto}
	var seed string
	var base uint64
	preferred := &preferredFlags{}
	c := a.WithOutput(&cobra.Command{
		Use: "set", Short: "Change settings of the cluster, at run time and on all nodes", Args: kit.Args(0, 0),
		Example: "  holdfast cluster set --peerinact auto\n  holdfast cluster set --heartbeat default",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			q := &v1.SetClusterRequest{Heartbeat: heartbeat.d, Peertrouble: trouble.d, Peerinact: inact.d,
				PeerinactAuto: auto && inact.d == nil, EngineDownLimit: engine.d, BaseRevision: base}
			if seed != "" {
				var n uint32
				if _, err := fmt.Sscanf(seed+"\n", "%d\n", &n); err != nil && seed != "default" {
					return kit.Usage("--seed-nodes %s: write a number of nodes, or default", seed)
				}
				q.SeedNodes = &n
			}
			if err := preferred.into(q); err != nil {
				return err
			}
			m, err := kit.Call(ctx, c, c.Cluster.Set, q)
			if err != nil {
				return err
			}
			for _, n := range m.GetNotes() {
				fmt.Fprintln(a.Err, kit.LocalFault(n))
			}
			return a.Show("applied/1", m, func(w io.Writer) {
				fmt.Fprint(w, config.Render(m.GetChanges()))
				if len(m.GetChanges()) == 0 {
					fmt.Fprintln(w, "nothing to change")
				}
			})
		}),
	})
	f := c.Flags()
	f.Var(&heartbeat, "heartbeat", "interval between heartbeats, at most peerinact/8")
	f.Var(&trouble, "peertrouble", "silence after which a link is in trouble")
	f.Var(&inact, "peerinact", "silence after which a link is down; "+protoyaml.Duration(200*time.Millisecond)+
		" to 1m, or auto: the cluster chooses")
	f.Var(&engine, "engine-down-limit", "a node whose engine is down for longer stops its groups")
	f.StringVar(&seed, "seed-nodes", "", "start groups only after this many nodes have seen each other")
	preferred.flags(c)
	f.Uint64Var(&base, "base-revision", 0, "refuse if the configuration is not at this revision any more")
	return c
}
