package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// addSteps needs checks that have all passed.
func (c *creation) addSteps() {
	if c.existing != nil {
		c.addGuards()
		c.addPortsToGroup()
	} else {
		if recipe.OnMirror(c.Storage) {
			c.addVolumeDaemons()
			c.addDisks()
			c.addMirror()
		}
		c.addLabels()
		c.addGuards()
		c.addComparison() // before the original is stopped for nothing
		c.addUnits()
		c.addPreparation()
		if c.original != nil {
			c.concludeStandby()
			return
		}
		c.addData()
		c.addGroups()
	}
	c.addStart()
}

func (c *creation) first() string { return c.Nodes[0] }

func (c *creation) volumeName() string { return c.Name + "/" + recipe.VolumeName }

func applyCommand(node string, groups ...*v1.Group) string {
	return fmt.Sprintf("%s# holdfast apply -f - <<'EOF'\n%sEOF", node, documents(groups...))
}

func documents(groups ...*v1.Group) string {
	return string(config.Export(&v1.Configuration{Groups: groups}))
}

func (c *creation) addVolumeDaemons() {
	title, start := "run the volume daemons on "+human.List(c.Nodes), c.start([]*v1.Group{c.cvm}, c.Nodes)
	if proto.Equal(c.cvm, runsVolumes(c.cfg)) {
		c.add(title, start)
		return
	}
	c.run.Documents = documents(c.cvm) + "---\n"
	c.add(title, inTurn(c.change(c.putVolumeDaemons), start), applyCommand(c.first(), c.cvm))
}

func (c *creation) addDisks() {
	if c.diskGroup != "" {
		return
	}
	for _, d := range c.Disks {
		found := c.surveyed(d)
		init := []string{"holdfast", "disk", "init", d.Path}
		if found.GetContent() == "" {
			c.ask("erase %s on %s, which looks empty", d.Path, d.Node)
		} else {
			c.ask("erase %s on %s, WHICH HOLDS %s", d.Path, d.Node, found.GetContent())
			init = append(init, "--force")
		}
		step := &v1.WorkRequest_Disk_{Disk: &v1.WorkRequest_Disk{Path: d.Path, Content: found.GetContent()}}
		c.add(fmt.Sprintf("erase %s on %s, and share it", d.Path, d.Node),
			c.on(d.Node, &v1.WorkRequest{Step: step}, nil),
			command(d.Node, init...), command(d.Node, "holdfast", "disk", "share", d.Path))
	}
}

func (c *creation) addMirror() {
	m := &v1.WorkRequest_Mirror{GroupId: c.diskGroup, Size: c.Size, Unlock: c.unlock}
	addDisk := func(disk string) { m.Disks = append(m.Disks, strings.TrimPrefix(disk, c.first()+":")) }
	nodes := map[string]bool{}
	for _, d := range c.Disks {
		nodes[d.Node] = true
		addDisk(d.String())
	}
	shown := m.Disks
	if c.placement != nil {
		c.addSlices(recipe.RoomFor(c.Size), addDisk)
		for _, node := range c.placement.holders {
			nodes[node] = true
			shown = append(shown, node+":SLICE")
		}
	}
	m.Mirrors = uint32(len(nodes))
	var commands []string
	switch {
	case c.diskGroup == "":
		create := slices.Concat([]string{"holdfast", "dg", "create", c.Name, "--shared"}, c.levelFlags(), shown)
		commands = append(commands, command(c.first(), create...))
	case !c.found[c.first()].GetImported():
		commands = append(commands, command(c.first(), "holdfast", "dg", "import", c.Name))
	}
	title := "import the disk group " + c.Name
	if c.volume == nil {
		size, words := "max", "as large as the disks allow"
		if c.Size > 0 {
			size, words = human.ExactSize(c.Size), "of "+human.Size(c.Size)
		}
		title = fmt.Sprintf("make the mirror %s, %s", c.volumeName(), words)
		commands = append(commands, c.guestStateCommands(len(nodes))...)
		create := []string{"holdfast", "volume", "create", c.volumeName(), "--size", size,
			"--mirrors", strconv.Itoa(len(nodes)), "--apart", "host",
			"--tag", recipe.TagService + "=" + c.Name, "--tag", recipe.TagRecipe + "=" + c.recipe}
		commands = append(commands, command(c.first(), append(create, encryptionFlags(c.unlock)...)...))
	}
	c.add(title, c.on(c.first(), &v1.WorkRequest{Step: &v1.WorkRequest_Mirror_{Mirror: m}}, nil), commands...)
}

// script makes the data.
func (c *creation) script() string {
	if c.From != "" {
		return c.Recipe.GetAdopt()
	}
	return c.Recipe.GetInitialize()
}

func (c *creation) fill(compare bool) work {
	fill := &v1.WorkRequest_Fill{Storage: c.Storage, Dir: c.Dir, From: c.From, Script: c.script(),
		Secrets: c.Recipe.GetSecrets(), Compare: compare}
	return c.on(c.first(), &v1.WorkRequest{Step: &v1.WorkRequest_Fill_{Fill: fill}}, nil)
}

// resumes says whether an earlier run may have made the data.
func (c *creation) resumes() bool { return c.volume != nil || c.found[c.first()].GetHasData() }

func (c *creation) addComparison() {
	if c.From != "" && c.resumes() {
		c.add("compare the data of the earlier run with "+c.From, c.fill(true))
	}
}

func (c *creation) addUnits() {
	for _, node := range c.Nodes {
		units := c.found[node].GetUnits()
		if len(units) == 0 {
			continue
		}
		words := append([]string{"systemctl", "disable", "--now"}, units...)
		title := fmt.Sprintf("stop and disable %s on %s", human.List(units), node)
		c.ask("%s", title)
		c.add(title, c.on(node, scriptWork(shellwords.Join(words...)), nil), command(node, words...))
	}
}

// secretCommands make the mark and the secrets in the service's directory.
func (c *creation) secretCommands() []string {
	own := c.Dir + "/" + recipe.OwnDir
	commands := []string{
		command(c.first(), "install", "-d", "-m", "700", own),
		fmt.Sprintf("%s# echo %s %s >%s/name", c.first(), c.Name, c.recipe, own),
	}
	for _, name := range c.Recipe.GetSecrets() {
		commands = append(commands,
			fmt.Sprintf("%s# tr -dc a-z0-9 </dev/urandom | head -c 26 >%s/%s", c.first(), own, name))
	}
	return commands
}

func (c *creation) keep(create bool) *v1.WorkRequest {
	keep := &v1.WorkRequest_Keep{Dir: c.Dir, Secrets: c.Recipe.GetSecrets(), Create: create}
	return &v1.WorkRequest{Step: &v1.WorkRequest_Keep_{Keep: keep}}
}

func (c *creation) addPreparation() {
	if c.Storage == recipe.Local {
		c.add(fmt.Sprintf("make %s on %s", c.Dir, human.List(c.Nodes)), c.shareSecrets,
			append(c.secretCommands(), c.copyCommands()...)...)
	}
	if script := c.Recipe.GetPrepare(); script != "" {
		c.add("prepare "+human.List(c.Nodes), c.onEach(c.Nodes, scriptWork(script), nil),
			scriptCommand(c.Nodes, script, c.Values, c.Recipe.GetSecrets()))
	}
}

func (c *creation) copyCommands() (commands []string) {
	for _, node := range c.Nodes[1:] {
		commands = append(commands, command(c.first(), "scp", "-pr", c.Dir, node+":"+c.Dir))
	}
	return commands
}

// shareSecrets gives each node those of the first one.
func (c *creation) shareSecrets(ctx context.Context, report func(*v1.WorkResponse)) error {
	kept := recipe.Values{}
	if err := c.on(c.first(), c.keep(true), kept)(ctx, report); err != nil {
		return err
	}
	for _, name := range c.Recipe.GetSecrets() {
		c.values[name] = kept[name]
	}
	return c.onEach(c.Nodes[1:], c.keep(true), nil)(ctx, report)
}

func (c *creation) addData() {
	if c.Storage == recipe.None {
		return
	}
	title := "make the data"
	switch {
	case c.From != "":
		title = fmt.Sprintf("copy %s from %s, and keep the original", c.From, c.first())
	case c.Storage == recipe.Files:
		title = "make the file system and the data"
	case c.Storage == recipe.Volume && c.script() == "":
		title = "leave the volume as it is"
	}
	if c.resumes() {
		title += ", unless an earlier run has"
	}
	if c.Storage == recipe.Volume && c.volume.GetTags()[recipe.TagFill] == recipe.FillBegun {
		c.ask("overwrite the unfinished copy in the volume %s", c.volumeName())
	}
	c.add(title, c.fill(false), c.dataCommands()...)
}

// dataCommands are none if the data may be there: typed by hand, they would overwrite them.
func (c *creation) dataCommands() (commands []string) {
	add := func(words ...string) { commands = append(commands, command(c.first(), words...)) }
	values, device := maps.Clone(c.Values), recipe.Device(c.Name)
	values["new"] = c.Dir + "/" + recipe.NewDir
	addScript := func() {
		if c.script() != "" {
			commands = append(commands, scriptCommand(c.Nodes[:1], c.script(), values, c.Recipe.GetSecrets()))
		}
	}
	if c.resumes() || c.Storage == recipe.Volume && c.script() == "" {
		return nil
	}
	if recipe.OnMirror(c.Storage) {
		add("holdfast", "volume", "attach", c.volumeName())
	}
	if c.Storage == recipe.Volume {
		addScript()
		add("holdfast", "volume", "detach", c.volumeName())
		return commands
	}
	if c.Storage == recipe.Files {
		add("mkfs.ext4", "-q", device)
		add("mkdir", "-p", c.Dir)
		add("mount", device, c.Dir)
		commands = append(commands, c.secretCommands()...)
	}
	add("mkdir", values["new"])
	if c.From != "" {
		add("cp", "-a", c.From+"/.", values["new"])
	}
	addScript()
	add("sync", "-f", c.Dir)
	add("mv", "-T", values["new"], values["data"])
	if c.Storage == recipe.Files {
		add("umount", c.Dir)
	}
	return commands
}

func (c *creation) addGroups() {
	if recipe.OnMirror(c.Storage) {
		deport := &v1.WorkRequest{Step: &v1.WorkRequest_Deport{Deport: true}}
		c.add("hand the disks to the cluster", c.on(c.first(), deport, nil),
			command(c.first(), "holdfast", "dg", "deport", c.Name))
	}
	c.run.Documents += documents(c.groups...)
	c.add("apply "+groupWords(c.groups), c.change(c.putGroups), applyCommand(c.first(), c.groups...))
}

func groupWords(groups []*v1.Group) string {
	var names []string
	for _, g := range groups {
		names = append(names, g.GetName())
	}
	if len(names) == 1 {
		return "the group " + names[0]
	}
	return "the groups " + human.List(names)
}

func (c *creation) mainGroup() *v1.Group {
	return c.groups[slices.IndexFunc(c.groups, func(g *v1.Group) bool { return g.GetName() == c.Name })]
}

// addStart adds the steps that make the service ready (V6).
func (c *creation) addStart() {
	main := c.mainGroup()
	c.add("start "+c.Name, c.start(c.groups, c.Nodes))
	if hasType(main, "Leader") {
		c.add("wait until all copies follow", c.awaitFollowers(main, c.Nodes))
	}
	if recipe.OnMirror(c.Storage) {
		c.add("wait until the mirror is complete",
			c.onActive(&v1.WorkRequest{Step: &v1.WorkRequest_AwaitMirror{AwaitMirror: true}}, nil))
	}
	var drills []string
	for _, node := range c.Nodes[1:] {
		drills = append(drills, command(c.first(), "holdfast", "group", "drill", c.Name, "--node", node))
	}
	c.add("check that the other nodes could take it over", inTurn(c.drillStandbys, c.conclude), drills...)
	c.addConnection()
}

// active is the node on which the service is online.
func (c *creation) active(ctx context.Context) (string, error) {
	info, err := c.show(ctx, c.Name)
	if err == nil && info.GetState() != online {
		err = fmt.Errorf("%s is no longer online; holdfast explain group %[1]s says why", c.Name)
	}
	return info.GetNode(), err
}

func (c *creation) onActive(q *v1.WorkRequest, results recipe.Values) work {
	return func(ctx context.Context, report func(*v1.WorkResponse)) error {
		node, err := c.active(ctx)
		if err != nil {
			return err
		}
		return c.on(node, q, results)(ctx, report)
	}
}

func (c *creation) standbys(active string) []string {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(node string) bool { return node == active })
}

func (c *creation) drillStandbys(ctx context.Context, _ func(*v1.WorkResponse)) error {
	active, err := c.active(ctx)
	if err != nil {
		return err
	}
	for _, node := range c.standbys(active) {
		err = errors.Join(err, c.drill(ctx, c.mainWithPorts(), node))
	}
	return err
}

// conclude says where the service runs, and what a client needs.
func (c *creation) conclude(ctx context.Context, report func(*v1.WorkResponse)) error {
	kept := recipe.Values{}
	if c.Dir != "" {
		reader := c.onActive(c.keep(false), kept)
		if c.Storage == recipe.Local { // only the first node knows whether the data were copied in
			reader = c.onEach(c.Nodes, c.keep(false), kept)
		}
		if err := reader(ctx, report); err != nil {
			return err
		}
	}
	client, values := c.Recipe.GetClient(), maps.Clone(c.Values)
	if kept["from"] != "" && c.Recipe.GetAdoptedClient() != "" {
		client = c.Recipe.GetAdoptedClient()
	}
	for _, name := range c.Recipe.GetSecrets() {
		values[name] = cmp.Or(kept[name], strings.ToUpper(name))
	}
	values["name"] = cmp.Or(kept[recipe.MadeWith+"name"], c.Name) // a restored copy keeps its original's login
	active, err := c.active(ctx)
	c.run.Message = fmt.Sprintf("%s runs on %s, and %s can take it over", c.Name, active,
		human.List(c.standbys(active)))
	if old := c.oldSettings(kept); len(old) > 0 {
		c.run.Message += printable.Line(". Its data were made with " + human.List(old) +
			", and their own settings still say so. Change those, or clients may be refused")
	}
	c.run.Client = printable.Line(values.Expand(client))
	return err
}

// oldSettings are the values that kept data were made with, where this order has others.
func (c *creation) oldSettings(kept recipe.Values) (old []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		mayDiffer := name == "from" || name == "name"
		if was, used := kept[recipe.MadeWith+name]; used && was != c.Values[name] && !mayDiffer {
			old = append(old, name+"="+shellwords.Quote(was))
		}
	}
	return old
}
