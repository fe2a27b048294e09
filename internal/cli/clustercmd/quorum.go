package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// changePointsLimit is how long all nodes together may take to try new points.
const changePointsLimit = time.Minute

func quorumCommand(a *kit.App) *cobra.Command {
	show := a.WithOutput(&cobra.Command{
		Use: "show", Short: "Show what breaks ties, and which failures the cluster survives now", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Quorum.Show, &v1.ShowQuorumRequest{})
			if err != nil {
				return err
			}
			return a.Show("quorum/1", m, func(w io.Writer) { writeQuorum(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "quorum",
		Short: "Show quorum and manage coordination points, which break ties"},
		show, quorumAddCommand(a), quorumRemoveCommand(a), quorumReplaceCommand(a), quorumPathCommand(a))
}

func writeQuorum(w io.Writer, m *v1.ShowQuorumResponse) {
	kit.Heading(w, m.GetSource())
	points := "none"
	switch n := len(m.GetPoints()); {
	case n > 0 && m.GetVotes():
		points = fmt.Sprintf("%d, with one vote together", n)
	case n > 0:
		points = fmt.Sprintf("%d, without a vote while the number of members is odd", n)
	}
	wanted := ""
	if m.GetChanging() {
		wanted = "none"
		if len(m.GetWanted()) > 0 {
			wanted = strings.Join(kit.NamesOf(m.GetWanted()), ", ")
		}
	}
	kit.Pairs(w, [2]string{"Members", strings.Join(m.GetMembers(), ", ")},
		[2]string{"Decide", fmt.Sprintf("%d of %d votes", m.GetMajority(), m.GetVoters())},
		[2]string{"Coordination points", points}, [2]string{"Being changed to", wanted},
		[2]string{"Preferred fencing", m.GetPreferredFencingMeans()})
	rows := [][]string{{"POINT", "WHERE", "STATE", "FOR", "ROUND TRIP", "NOTE"}}
	for _, p := range m.GetPoints() {
		rows = append(rows, []string{p.GetPoint().GetName(), p.GetWhere(), pointState(p), kit.Span(p.GetSince()),
			kit.Span(p.GetRoundTrip()), pointNote(p)})
	}
	kit.Section(w, "Coordination points, as "+m.GetSource().GetNode()+" sees them", rows...)
	if len(m.GetSurvives()) > 0 {
		fmt.Fprintln(w, "\nFailures that are survived now")
	}
	for _, line := range slices.Concat(m.GetSurvives(), m.GetJeopardy()) {
		fmt.Fprintf(w, "  %s\n", line)
	}
	if len(m.GetConditions()) > 0 {
		fmt.Fprintln(w, "\nConditions")
	}
	for _, c := range m.GetConditions() {
		fmt.Fprintf(w, "  %s: %s\n", kit.Word(c.GetSeverity()), c.GetMessage())
	}
}

func pointState(p *v1.PointInfo) string {
	switch {
	case p.GetSince() == nil:
		return "not asked yet"
	case p.GetAbstains():
		return "abstains"
	case p.GetReachable():
		return "reachable"
	}
	return "not reachable"
}

func pointNote(p *v1.PointInfo) string {
	var notes []string
	if len(p.GetNotSeen()) > 0 {
		notes = append(notes, "not shared with "+strings.Join(p.GetNotSeen(), ", "))
	}
	if p.GetError() != "" {
		notes = append(notes, p.GetError())
	}
	if len(p.GetElsewhere()) > 0 {
		notes = append(notes, "can't be used by "+strings.Join(slices.Sorted(maps.Keys(p.GetElsewhere())), ", "))
	}
	return strings.Join(notes, "; ")
}

// preferredFlags say which side of a split should win.
type preferredFlags struct{ rule, site, delay string }

func (p *preferredFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.rule, "preferred-fencing", "",
		"which side of an even split should win: none, node-weight, group-priority or site")
	f.StringVar(&p.site, "preferred-site", "", "the site that should win, or none")
	f.StringVar(&p.delay, "preferred-fencing-delay", "",
		"how long the other side holds back, 0s to 1m, or default (half of peerinact)")
	kit.Must(c.RegisterFlagCompletionFunc("preferred-fencing",
		cobra.FixedCompletions(preferredRules, cobra.ShellCompDirectiveNoFileComp)))
}

// preferredRules in the order of their numbers, from 1.
var preferredRules = []string{"none", "node-weight", "group-priority", "site"}

// preferredName is the rule in one or two words.
func preferredName(c *v1.Cluster) string {
	name := preferredRules[max(int(c.GetPreferredFencing()), 1)-1]
	if c.GetPreferredFencing() == v1.PreferredFencing_PREFERRED_FENCING_SITE {
		name += " " + c.GetPreferredSite()
	}
	if d := c.GetPreferredFencingDelay(); d != nil {
		name += ", delay " + kit.Span(d)
	}
	return name
}

func (p *preferredFlags) into(q *v1.SetClusterRequest) error {
	if p.rule != "" {
		i := slices.Index(preferredRules, p.rule)
		if i < 0 {
			return kit.Usage("--preferred-fencing %s: the rules are %s", p.rule, strings.Join(preferredRules, ", "))
		}
		q.PreferredFencing = v1.PreferredFencing(i + 1)
	}
	switch p.site {
	case "":
	case "none":
		q.PreferredSite = new("")
	default:
		q.PreferredSite = &p.site
	}
	switch p.delay {
	case "":
	case "default":
		q.PreferredFencingDelay = durationpb.New(-1)
	default:
		d, err := time.ParseDuration(p.delay)
		if err != nil || d < 0 {
			return kit.Usage("--preferred-fencing-delay %s: write a number with a unit such as 500ms, or default",
				p.delay)
		}
		q.PreferredFencingDelay = durationpb.New(d)
	}
	return nil
}

// newPoint has the flags that describe one point.
type newPoint struct {
	token, disk string
	paths       []string
}

func (p *newPoint) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.token, "arbiter-token", "", "token that holdfast arbiter token has printed, or @FILE with it")
	f.StringVar(&p.disk, "lock-disk", "", "path of a disk that holdfast lockdisk format has prepared")
	f.StringArrayVar(&p.paths, "path", nil,
		"NODE=PATH where the disk has another path on a node; may be given more than once")
	kit.Must(c.MarkFlagFilename("lock-disk"))
}

// spec of the point with that name.
func (p *newPoint) spec(name string) (*v1.PointSpec, error) {
	switch {
	case p.token == "" && p.disk == "":
		return nil, kit.Usage("say what %s is, with --arbiter-token or --lock-disk", name)
	case p.token != "" && p.disk != "":
		return nil, kit.Usage("%s can be an arbiter or a lock disk, not both", name)
	case p.token != "" && len(p.paths) > 0:
		return nil, kit.Usage("--path needs --lock-disk")
	case p.token != "":
		token, err := tokenOf(p.token)
		return &v1.PointSpec{Name: name, Kind: &v1.PointSpec_ArbiterToken{ArbiterToken: token}}, err
	}
	d := &v1.LockDiskSpec{Path: p.disk}
	for _, text := range p.paths {
		if err := addPath(d, text); err != nil {
			return nil, err
		}
	}
	return &v1.PointSpec{Name: name, Kind: &v1.PointSpec_LockDisk{LockDisk: d}}, nil
}

func addPath(d *v1.LockDiskSpec, text string) error {
	node, path, ok := strings.Cut(text, "=")
	if !ok || node == "" || path == "" {
		return kit.Usage("--path %s: write NODE=PATH", text)
	}
	if d.Paths[node] != "" {
		return kit.Usage("--path: node %s is named twice", node)
	}
	if d.Paths == nil {
		d.Paths = map[string]string{}
	}
	d.Paths[node] = path
	return nil
}

// tokenOf an argument: itself, or what a file has, so that it need not stand in a list of processes.
func tokenOf(text string) (string, error) {
	name, ok := strings.CutPrefix(text, "@")
	if !ok {
		return text, nil
	}
	raw, err := os.ReadFile(name)
	if err != nil {
		return "", &kit.Failure{Code: errcode.Usage, Message: err.Error()}
	}
	return strings.TrimSpace(string(raw)), nil
}

// pointSpecs reads --point NAME=arbiter:@FILE and NAME=disk:PATH, and --path POINT:NODE=PATH.
func pointSpecs(points, paths []string) ([]*v1.PointSpec, error) {
	var specs []*v1.PointSpec
	for _, text := range points {
		name, rest, _ := strings.Cut(text, "=")
		kind, value, ok := strings.Cut(rest, ":")
		spec := &v1.PointSpec{Name: name}
		switch {
		case !ok || name == "" || value == "" || kind != "arbiter" && kind != "disk":
			return nil, kit.Usage("--point %s: write NAME=arbiter:@FILE or NAME=disk:PATH", kit.Clipped(name, 40))
		case kind == "arbiter":
			token, err := tokenOf(value)
			if err != nil {
				return nil, err
			}
			spec.Kind = &v1.PointSpec_ArbiterToken{ArbiterToken: token}
		default:
			spec.Kind = &v1.PointSpec_LockDisk{LockDisk: &v1.LockDiskSpec{Path: value}}
		}
		specs = append(specs, spec)
	}
	for _, text := range paths {
		name, rest, ok := strings.Cut(text, ":")
		i := slices.IndexFunc(specs,
			func(s *v1.PointSpec) bool { return s.GetName() == name && s.GetLockDisk() != nil })
		if !ok || i < 0 {
			return nil,
				kit.Usage("--path %s: beside --point write POINT:NODE=PATH, where POINT is one of the lock disks", text)
		}
		if err := addPath(specs[i].GetLockDisk(), rest); err != nil {
			return nil, err
		}
	}
	return specs, nil
}

func quorumAddCommand(a *kit.App) *cobra.Command {
	p, w, q := &newPoint{}, &kit.Waiting{}, &v1.ChangeQuorumRequest{}
	var points []string
	c := a.WithOutput(&cobra.Command{
		Use:   "add NAME --arbiter-token @FILE | --lock-disk PATH",
		Short: "Add a coordination point, or several at once with --point", Args: kit.Args(0, 1),
		Long: `Add a coordination point. A cluster has one or three; use --point to add several at
once.

For an arbiter, get a token first (holdfast arbiter token). For a lock disk, format it
first (holdfast lockdisk format). All nodes test the new points before anything changes.
It is safe to repeat the command.`,
		Example: "  holdfast quorum add arb1 --arbiter-token @/root/token\n" +
			"  holdfast quorum add lock --lock-disk /dev/disk/by-id/wwn-0x5000c500a1b2c3d4 --path " +
			"n3=/dev/disk/by-id/scsi-36001405\n" +
			"  holdfast quorum add --point arb2=arbiter:@/root/token --point lock=disk:/dev/mapper/lock",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			var err error
			switch {
			case len(points) > 0 && (len(args) > 0 || p.token != "" || p.disk != ""):
				return kit.Usage("name points either with --point, or one by itself with --arbiter-token or " +
					"--lock-disk")
			case len(points) > 0:
				q.Add, err = pointSpecs(points, p.paths)
			case len(args) == 0:
				return kit.Usage("an argument is missing: the name of the point, or --point")
			default:
				var one *v1.PointSpec
				one, err = p.spec(args[0])
				q.Add = []*v1.PointSpec{one}
			}
			if err != nil {
				return err
			}
			return ChangePoints(ctx, a, c, q, w)
		}),
	})
	p.flags(c)
	c.Flags().StringArrayVar(&points, "point", nil,
		"NAME=arbiter:@FILE or NAME=disk:PATH; may be given more than once (then --path is POINT:NODE=PATH)")
	changeFlags(a, c, q, w)
	return c
}

func changeFlags(a *kit.App, c *cobra.Command, q *v1.ChangeQuorumRequest, w *kit.Waiting) {
	f := c.Flags()
	f.BoolVar(&q.Force, "force", false,
		"skip nodes that do not answer; a node that can't use the point still blocks it")
	f.BoolVar(&w.No, "no-wait", false, "request the change and return; the cluster completes it")
	f.DurationVar(&w.Timeout, "timeout", 0, "stop waiting after this time; the operation continues (default: no limit)")
}

func quorumRemoveCommand(a *kit.App) *cobra.Command {
	w, q := &kit.Waiting{}, &v1.ChangeQuorumRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "remove NAME...", Short: "Remove coordination points", Args: kit.Args(1, 3),
		ValidArgsFunction: completePoints(a, 3),
		Example:           "  holdfast quorum remove arb2 lock",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q.Remove = args
			return ChangePoints(ctx, a, c, q, w)
		}),
	})
	changeFlags(a, c, q, w)
	return c
}

func quorumReplaceCommand(a *kit.App) *cobra.Command {
	p, w, q := &newPoint{}, &kit.Waiting{}, &v1.ChangeQuorumRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "replace OLD NEW --arbiter-token @FILE | --lock-disk PATH", Short: "Replace a coordination point",
		Args: kit.Args(2, 2), ValidArgsFunction: completePoints(a, 1),
		Long: `Replace a coordination point that is dead or abstains. NEW may equal OLD. While the
nodes see each other, the old point need not answer.`,
		Example: "  holdfast quorum replace arb1 arb9 --arbiter-token @/root/token",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			one, err := p.spec(args[1])
			if err != nil {
				return err
			}
			q.Remove, q.Add = args[:1], []*v1.PointSpec{one}
			return ChangePoints(ctx, a, c, q, w)
		}),
	})
	p.flags(c)
	changeFlags(a, c, q, w)
	return c
}

func quorumPathCommand(a *kit.App) *cobra.Command {
	q := &v1.SetPointPathsRequest{}
	var paths []string
	c := a.WithOutput(&cobra.Command{
		Use: "path NAME [PATH]", Short: "Change the path of a lock disk", Args: kit.Args(1, 2),
		ValidArgsFunction: completePoints(a, 1),
		Long: `Change the path of a lock disk: PATH for all nodes, --path for single or future nodes.
The disk keeps voting. Each affected node must prove that it sees the same disk.`,
		Example: "  holdfast quorum path lock --path n3=/dev/disk/by-id/scsi-36001405",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if len(args) == 1 && len(paths) == 0 {
				return kit.Usage("say where the disk is: a path for all nodes, or --path NODE=PATH")
			}
			q.Point = args[0]
			if len(args) > 1 {
				q.Path = args[1]
			}
			for _, text := range paths {
				node, path, ok := strings.Cut(text, "=")
				if !ok || node == "" {
					return kit.Usage("--path %s: write NODE=PATH", text)
				}
				if q.Paths == nil {
					q.Paths = map[string]string{}
				}
				q.Paths[node] = path
			}
			m, err := kit.Call(ctx, c, c.Quorum.SetPaths, q)
			if err != nil {
				return err
			}
			for _, n := range m.GetNotAsked() {
				fmt.Fprintf(a.Err, "%s was not asked; when it runs, check there with: holdfast quorum show\n", n)
			}
			if m.GetUnchanged() {
				return a.Did(q.GetPoint(), "nothing to change: that is where the nodes look for it")
			}
			return a.Did(q.GetPoint(), "the nodes look for it there from now on")
		}),
	})
	c.Flags().StringArrayVar(&paths, "path", nil,
		"NODE=PATH where the disk has another path on a node; NODE= for the path of all; may be given more than once")
	c.Flags().BoolVar(&q.Force, "force", false,
		"skip nodes that do not answer; a node that can't find the disk still blocks it")
	return c
}

// completePoints offers names of points for the first so many arguments.
func completePoints(a *kit.App, most int) kit.Completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx := cmd.Context()
		if ctx == nil {
			ctx = context.Background()
		}
		ctx, cancel := context.WithTimeout(ctx, kit.CompleteLimit)
		defer cancel()
		c, err := a.Dial()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		m, err := kit.Call(ctx, c, c.Quorum.Show, &v1.ShowQuorumRequest{})
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		var names []string
		for _, p := range m.GetPoints() {
			if name := p.GetPoint().GetName(); !slices.Contains(args, name) {
				names = append(names, name)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// ChangePoints has other points wanted, and follows until they are in use.
func ChangePoints(ctx context.Context, a *kit.App, c *kit.Client, q *v1.ChangeQuorumRequest, w *kit.Waiting) error {
	if w.Timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
	}
	p := &kit.Progress{A: a}
	defer p.End()
	if len(q.GetAdd()) > 0 {
		p.Show("all nodes try the new coordination points")
	}
	limited, cancel := context.WithTimeout(ctx, changePointsLimit)
	defer cancel()
	r, err := c.Quorum.Change(limited, q)
	if err != nil {
		p.End()
		return c.Failed(err)
	}
	m := &v1.WatchQuorumResponse{Points: r.GetPoints(), Done: r.GetUnchanged()}
	if !r.GetUnchanged() && !w.No {
		if m, err = followPoints(ctx, a, c, r, p); err != nil {
			p.End()
			return err
		}
	}
	p.End()
	for _, n := range r.GetNotAsked() {
		fmt.Fprintf(a.Err, "%s was not asked; check there with: holdfast quorum show\n", n)
	}
	return a.Show("quorumchange/1", m, func(out io.Writer) {
		names := strings.Join(kit.NamesOf(m.GetPoints()), ", ")
		switch {
		case r.GetUnchanged() && names == "":
			fmt.Fprintln(out, "nothing to change: there are no coordination points")
		case r.GetUnchanged():
			fmt.Fprintf(out, "nothing to change: the coordination points are %s\n", names)
		case !m.GetDone() && names == "":
			fmt.Fprintln(out, "wanted: no coordination points; holdfast quorum show reports when that is done")
		case !m.GetDone():
			fmt.Fprintf(out, "wanted: %s; holdfast quorum show reports when they are in use\n", names)
		case names == "":
			fmt.Fprintln(out, "there are no coordination points any more")
		case m.GetVotes():
			fmt.Fprintf(out, "in use: %s, with one vote together\n", names)
		default:
			fmt.Fprintf(out, "in use: %s, without a vote while the number of members is odd\n", names)
		}
	})
}

// followPoints until they are in use. A daemon that restarts meanwhile is asked again.
func followPoints(
	ctx context.Context, a *kit.App, c *kit.Client, begun *v1.ChangeQuorumResponse, p *kit.Progress,
) (*v1.WatchQuorumResponse, error) {
	for lost := 0; ; lost++ {
		stream, err := c.Quorum.Watch(ctx,
			&v1.WatchQuorumRequest{BaseRegister: begun.GetBaseRegister()})
		if err == nil {
			for stream.Receive() {
				lost = 0
				m := stream.Msg()
				if m.GetDone() {
					stream.Close()
					return m, nil
				}
				p.Show(m.GetProgress())
			}
			err = stream.Err()
			stream.Close()
		}
		var e *connect.Error
		const next = "the change continues; holdfast quorum show reports its progress"
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded), errors.As(err, &e) &&
			e.Code() == connect.CodeDeadlineExceeded:
			return nil, &kit.Failure{Code: errcode.WaitedTooLong, Message: "the coordination points are not in use yet",
				Next: next}
		case ctx.Err() != nil:
			return nil, &kit.Failure{Message: "interrupted", Next: next}
		case errors.As(err, &e) && kit.DetailOf(e) != nil:
			return nil, c.Failed(err)
		}
		if lost > 1 {
			p.Show("the daemon does not answer; asking again")
		}
		select {
		case <-ctx.Done():
		case <-time.After(kit.Reconnect):
		}
	}
}
