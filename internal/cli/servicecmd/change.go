package servicecmd

import (
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func diskFlag(c *cobra.Command, q *v1.ChangeServiceRequest) {
	c.Flags().StringArrayVar(&q.Disks, "disk", nil, "an empty disk to add, as NODE:PATH; repeat it for each")
}

func setCommand(a *kit.App) *cobra.Command {
	q := &v1.ChangeServiceRequest{Parameters: map[string]string{}}
	c := &cobra.Command{
		Use: "set SERVICE [NAME=VALUE]...", Short: "Change a service's address, parameters or copies",
		Long: `Change a service's address, parameters or copies.

The service restarts if it has to. NAME= gives a parameter its default.`,
		Example: "  holdfast service set shop --address 10.0.1.110/24\n" +
			"  holdfast service set shop port=5433 clients=10.0.0.0/16",
		Args: kit.Args(1, math.MaxInt),
	}
	c.Flags().StringVar(&q.Address, "address", "", "a free address for clients, with its prefix length")
	c.Flags().Uint32Var(&q.Copies, "copies", 0, "how many nodes keep a copy of its data")
	diskFlag(c, q)
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		for _, setting := range args[1:] {
			name, value, ok := strings.Cut(setting, "=")
			if _, twice := q.Parameters[name]; !ok || twice {
				return nil, kit.Usage("%q: write NAME=VALUE, once for each parameter", setting)
			}
			q.Parameters[name] = value
		}
		if proto.Size(q) == 0 {
			return nil, kit.Usage("say what to change, as in --address 10.0.1.110/24")
		}
		q.Name = args[0]
		return q, nil
	})
}

func growCommand(a *kit.App) *cobra.Command {
	q := &v1.ChangeServiceRequest{}
	c := &cobra.Command{
		Use: "grow SERVICE [SIZE]", Short: "Give a service's data more room, now or whenever they need it",
		Long: `Give a service's data more room. "+10G" adds to the size.

The service goes on meanwhile. One that has failed because it was full is started
afterwards. With --limit it grows by a quarter whenever it is 80% full.`,
		Example: "  holdfast service grow shop +50G\n  holdfast service grow shop --limit 1T\n" +
			"  holdfast service grow shop 2T --disk n1:/dev/sdc --disk n2:/dev/sdc",
		Args: kit.Args(1, 2),
	}
	c.Flags().StringVar(&q.GrowLimit, "limit", "", `the size up to which it grows by itself, or "off"`)
	diskFlag(c, q)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		if q.Size = kit.ArgAt(args, 1); proto.Size(q) == 0 {
			return nil, kit.Usage("give a size, as in +10G, or --limit")
		}
		q.Name = args[0]
		return q, nil
	})
}

func addNodeCommand(a *kit.App) *cobra.Command {
	q := &v1.ChangeServiceRequest{}
	c := &cobra.Command{
		Use: "add-node SERVICE NODE", Short: "Let another node run a service", Args: kit.Args(2, 2),
		Long:    "Let another node run a service. It keeps a copy of the data with --disk, or if\nboth use the pool.",
		Example: "  holdfast service add-node shop n3 --disk n3:/dev/sdb --replace n1",
	}
	c.Flags().StringSliceVar(&q.RemoveNodes, "replace", nil,
		"a node to remove in its place, which may be down; NODE itself, for a lost disk")
	diskFlag(c, q)
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name, q.AddNodes = args[0], args[1:]
		return q, nil
	})
}

func removeNodeCommand(a *kit.App) *cobra.Command {
	q := &v1.ChangeServiceRequest{}
	c := &cobra.Command{
		Use: "remove-node SERVICE NODE", Short: "Take a service and its copy of the data off a node",
		Long: "Take a service and its copy of the data off a node. Two complete copies must remain.",
		Args: kit.Args(2, 2),
	}
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name, q.RemoveNodes = args[0], args[1:]
		return q, nil
	})
}

func scheduleCommand(a *kit.App) *cobra.Command {
	s := &v1.ServiceSchedule{}
	var every time.Duration
	var ends bool
	c := &cobra.Command{
		Use: "schedule SERVICE NAME", Short: "Take snapshots of a service regularly", Args: kit.Args(2, 2),
		Long: "Take snapshots of a service regularly, and delete the oldest. The first is taken at once.",
		Example: "  holdfast service schedule shop nightly --at 02:30 --time-zone Europe/Berlin --keep 7\n" +
			"  holdfast service schedule shop hourly --every 1h --keep 24",
	}
	c.Flags().DurationVar(&every, "every", 0, "the interval (default a day)")
	c.Flags().StringVar(&s.At, "at", "", "the time of day, as HH:MM")
	c.Flags().StringVar(&s.TimeZone, "time-zone", "", "the zone of that time (default UTC)")
	c.Flags().Uint32Var(&s.Keep, "keep", 0, "how many snapshots stay")
	c.Flags().BoolVar(&ends, "delete", false, "end the schedule; its snapshots stay")
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		if ends {
			return &v1.ChangeServiceRequest{Name: args[0], RemoveSchedules: args[1:]}, nil
		}
		s.Name, s.Every = args[1], durationpb.New(every)
		return &v1.ChangeServiceRequest{Name: args[0], Schedules: []*v1.ServiceSchedule{s}}, nil
	})
}
