package vcs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
)

// VCS builds an object one attribute at a time, and the cluster accepts only complete ones. So a new group or resource
// is a draft in this node's run directory until the cluster accepts it. The file is a Configuration in JSON.
const draftFile = "haconf.json"

// An haEdit is one change of the configuration.
type haEdit struct {
	*tool.Call
	// cfg is the cluster's. drafts has new groups, and for existing groups only their new resources.
	cfg, drafts *v1.Configuration
	// stored: the drafts have come from their file.
	stored bool
}

// edits makes a form that changes the configuration. It starts again if somebody else has changed that meanwhile.
func edits(change func(*haEdit) error) func(*tool.Call) error {
	return func(x *tool.Call) (err error) {
		if path, remote := x.Beside(draftFile); remote == nil {
			if dir, err := os.Open(filepath.Dir(path)); err == nil { // who can't open it has no drafts
				defer dir.Close()
				if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
					return err
				}
			}
		}
		for range 5 {
			e := &haEdit{Call: x}
			if err = e.load(); err == nil {
				err = change(e)
			}
			if !kit.HasCode(err, errcode.Stale) {
				break
			}
		}
		return err
	}
}

func (e *haEdit) load() error {
	m, err := kit.Call(e.Ctx, e.Client, e.Client.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return err
	}
	e.cfg, e.drafts = m.GetConfiguration(), &v1.Configuration{}
	path, remote := e.Beside(draftFile)
	text, err := os.ReadFile(path)
	if e.stored = err == nil; remote != nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err == nil {
		err = protojson.Unmarshal(text, e.drafts)
	}
	if err != nil {
		return &kit.Failure{Message: fmt.Sprintf("%s: %v", path, err), Next: "remove that file to discard the drafts"}
	}
	return nil
}

func (e *haEdit) saveDrafts() error {
	e.drafts.Groups = slices.DeleteFunc(e.drafts.Groups, func(g *v1.Group) bool {
		return len(g.Resources) == 0 && kit.ByName(e.cfg.Groups, g.Name) != nil
	})
	path, remote := e.Beside(draftFile)
	switch {
	case len(e.drafts.Groups) == 0 && e.stored:
		return os.Remove(path)
	case len(e.drafts.Groups) == 0:
		return nil
	case remote != nil:
		return kit.Usage("a new group or resource is a draft on a node until it is complete").Then(
			"run the command on a node, or use holdfast apply")
	}
	text, err := protojson.Marshal(e.drafts)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}

func (e *haEdit) apply(documents *v1.Configuration, prune bool) error {
	_, err := kit.Call(e.Ctx, e.Client, e.Client.Config.Apply,
		&v1.ApplyRequest{Documents: documents, BaseRevision: e.cfg.GetRevision(), Prune: prune})
	return err
}

// group is the one of that name in the cluster, or else its draft.
func (e *haEdit) group(name string) (*v1.Group, error) {
	all := slices.Concat(e.cfg.Groups, e.drafts.Groups)
	g := kit.ByName(all, name)
	if g.GetPackage() != nil {
		return nil, kit.Usage("%s is a package, and changes only as a whole", name).Then(
			"use cmgetconf and cmapplyconf, or holdfast export and holdfast apply")
	}
	return g, tool.AllThere("group", all, name)
}

// resource is the one of that name, with the group or draft that has it.
func (e *haEdit) resource(name string) (*v1.Group, *v1.Resource, error) {
	var names []string
	for _, g := range slices.Concat(e.cfg.Groups, e.drafts.Groups) {
		if r := kit.ByName(g.Resources, name); r != nil {
			_, err := e.group(g.Name)
			return g, r, err
		}
		names = append(names, kit.NamesOf(g.Resources)...)
	}
	return nil, nil, kit.NotThere("resource", name, names)
}

// whole is a draft together with what the cluster has of its group.
func (e *haEdit) whole(draft *v1.Group) *v1.Configuration {
	g := draft
	if live := kit.ByName(e.cfg.Groups, draft.Name); live != nil {
		g = proto.CloneOf(live)
		g.Resources = append(g.Resources, draft.Resources...)
	}
	return &v1.Configuration{Groups: []*v1.Group{g}}
}

// commit applies a changed group. A draft that the cluster does not accept yet is kept, and the user told why.
func (e *haEdit) commit(g *v1.Group) error {
	if !slices.Contains(e.drafts.Groups, g) {
		return e.apply(&v1.Configuration{Groups: []*v1.Group{g}}, false)
	}
	refused := e.submit(g)
	if !kit.HasCode(refused, errcode.BadConfig) {
		return refused
	}
	if err := e.saveDrafts(); err != nil {
		return err
	}
	for _, fault := range kit.FailureOf(refused).Faults {
		fmt.Fprintln(e.Err, "still a draft:", fault)
	}
	return nil
}

// submit offers a draft to the cluster. A new group is held offline, as in VCS: else it would start with its first
// resource.
func (e *haEdit) submit(draft *v1.Group) error {
	// An incomplete draft is no failed change for the audit trail, so it asks first.
	_, err := kit.Call(e.Ctx, e.Client, e.Client.Config.Diff, &v1.DiffRequest{Documents: e.whole(draft)})
	if err == nil {
		err = e.apply(e.whole(draft), false)
	}
	if err != nil {
		return err
	}
	e.drafts.Groups = slices.DeleteFunc(e.drafts.Groups, func(d *v1.Group) bool { return d == draft })
	if err := e.saveDrafts(); err != nil || kit.ByName(e.cfg.Groups, draft.Name) != nil {
		return err
	}
	return e.Begin("group offline", nil, draft.Name)
}

// dump fails while a draft is not in the cluster: a script that ends with it must not lose anything unnoticed.
func (e *haEdit) dump() error {
	f := &kit.Failure{Code: errcode.BadConfig, Message: "drafts are not in the cluster yet",
		Next: "complete them with hagrp -modify and hares -modify, or discard them with -delete"}
	for _, name := range kit.NamesOf(e.drafts.Groups) {
		err := e.submit(kit.ByName(e.drafts.Groups, name))
		if kit.HasCode(err, errcode.BadConfig) {
			f.Faults = append(f.Faults, kit.FailureOf(err).Faults...)
		} else if err = cmp.Or(err, e.load()); err != nil {
			return err
		}
	}
	if len(e.drafts.Groups) > 0 {
		return f
	}
	return nil
}

func haconf() tool.Command {
	return tool.Command{Name: "haconf", Short: "Open and save the configuration", Native: "apply", Forms: []tool.Form{
		tool.NewForm("-makerw", "apply", func(x *tool.Call) error { // the configuration is always writable
			_, err := x.Status()
			return err
		}),
		tool.NewForm("-dump [-makero]", "apply", edits((*haEdit).dump)),
	}}
}

// The commands that read and write the other products' files, through the importers.

func hacf() tool.Command {
	return tool.Command{Name: "hacf", Short: "Check a main.cf", Native: "import vcs",
		Forms: []tool.Form{tool.NewForm("-verify DIRECTORY", "import vcs", haVerify)},
		Instead: map[string]string{
			"-cftocmd": "holdfast import vcs translates main.cf into documents for holdfast apply",
			"-cmdtocf": "holdfast export --format vcs prints a main.cf",
		}}
}

func haVerify(x *tool.Call) error {
	path := filepath.Join(x.Operand(0), "main.cf")
	files, err := groupcmd.ForeignFiles(x.App, []string{path}, false, "")
	if err != nil {
		return kit.Usage("%v", err)
	}
	r := vcs.Import(files, foreign.Machine(x.Ctx, ""))
	if len(r.Errors) > 0 {
		return admin.BadConfig(r.Errors)
	}
	fmt.Fprintf(x.Err, "the cluster does not read this file: holdfast import vcs %s translates it\n", path)
	return nil
}
