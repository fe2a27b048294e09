package cli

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// VCS builds an object one attribute at a time, and the cluster accepts only complete ones. So a new group or resource
// is a draft in this node's run directory until the cluster accepts it. The file is a Configuration in JSON.
const draftFile = "haconf.json"

// An haEdit is one change of the configuration.
type haEdit struct {
	*compatCall
	// cfg is the cluster's. drafts has new groups, and for existing groups only their new resources.
	cfg, drafts *v1.Configuration
	// stored: the drafts have come from their file.
	stored bool
}

// edits makes a form that changes the configuration. It starts again if somebody else has changed that meanwhile.
func edits(change func(*haEdit) error) func(*compatCall) error {
	return func(x *compatCall) (err error) {
		if path, remote := x.beside(draftFile); remote == nil {
			if dir, err := os.Open(filepath.Dir(path)); err == nil { // who can't open it has no drafts
				defer dir.Close()
				if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
					return err
				}
			}
		}
		for range 5 {
			e := &haEdit{compatCall: x}
			if err = e.load(); err == nil {
				err = change(e)
			}
			if !hasCode(err, errcode.Stale) {
				break
			}
		}
		return err
	}
}

func (e *haEdit) load() error {
	m, err := call(e.ctx, e.c, e.c.config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return err
	}
	e.cfg, e.drafts = m.GetConfiguration(), &v1.Configuration{}
	path, remote := e.beside(draftFile)
	text, err := os.ReadFile(path)
	if e.stored = err == nil; remote != nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err == nil {
		err = protojson.Unmarshal(text, e.drafts)
	}
	if err != nil {
		return &failure{message: fmt.Sprintf("%s: %v", path, err), next: "remove that file to discard the drafts"}
	}
	return nil
}

func (e *haEdit) saveDrafts() error {
	e.drafts.Groups = slices.DeleteFunc(e.drafts.Groups, func(g *v1.Group) bool {
		return len(g.Resources) == 0 && byName(e.cfg.Groups, g.Name) != nil
	})
	path, remote := e.beside(draftFile)
	switch {
	case len(e.drafts.Groups) == 0 && e.stored:
		return os.Remove(path)
	case len(e.drafts.Groups) == 0:
		return nil
	case remote != nil:
		return usage("a new group or resource is a draft on a node until it is complete").then(
			"run the command on a node, or use holdfast apply")
	}
	text, err := protojson.Marshal(e.drafts)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}

func (e *haEdit) apply(documents *v1.Configuration, prune bool) error {
	_, err := call(e.ctx, e.c, e.c.config.Apply,
		&v1.ApplyRequest{Documents: documents, BaseRevision: e.cfg.GetRevision(), Prune: prune})
	return err
}

// group is the one of that name in the cluster, or else its draft.
func (e *haEdit) group(name string) (*v1.Group, error) {
	all := slices.Concat(e.cfg.Groups, e.drafts.Groups)
	g := byName(all, name)
	if g.GetPackage() != nil {
		return nil, usage("%s is a package, and changes only as a whole", name).then(
			"use cmgetconf and cmapplyconf, or holdfast export and holdfast apply")
	}
	return g, allThere("group", all, name)
}

// resource is the one of that name, with the group or draft that has it.
func (e *haEdit) resource(name string) (*v1.Group, *v1.Resource, error) {
	var names []string
	for _, g := range slices.Concat(e.cfg.Groups, e.drafts.Groups) {
		if r := byName(g.Resources, name); r != nil {
			_, err := e.group(g.Name)
			return g, r, err
		}
		names = append(names, namesOf(g.Resources)...)
	}
	return nil, nil, notThere("resource", name, names)
}

// whole is a draft together with what the cluster has of its group.
func (e *haEdit) whole(draft *v1.Group) *v1.Configuration {
	g := draft
	if live := byName(e.cfg.Groups, draft.Name); live != nil {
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
	if !hasCode(refused, errcode.BadConfig) {
		return refused
	}
	if err := e.saveDrafts(); err != nil {
		return err
	}
	for _, fault := range explain(refused).faults {
		fmt.Fprintln(e.Err, "still a draft:", fault)
	}
	return nil
}

// submit offers a draft to the cluster. A new group is held offline, as in VCS: else it would start with its first
// resource.
func (e *haEdit) submit(draft *v1.Group) error {
	// An incomplete draft is no failed change for the audit trail, so it asks first.
	_, err := call(e.ctx, e.c, e.c.config.Diff, &v1.DiffRequest{Documents: e.whole(draft)})
	if err == nil {
		err = e.apply(e.whole(draft), false)
	}
	if err != nil {
		return err
	}
	e.drafts.Groups = slices.DeleteFunc(e.drafts.Groups, func(d *v1.Group) bool { return d == draft })
	if err := e.saveDrafts(); err != nil || byName(e.cfg.Groups, draft.Name) != nil {
		return err
	}
	return e.begin("group offline", nil, draft.Name)
}

// dump fails while a draft is not in the cluster: a script that ends with it must not lose anything unnoticed.
func (e *haEdit) dump() error {
	f := &failure{code: errcode.BadConfig, message: "drafts are not in the cluster yet",
		next: "complete them with hagrp -modify and hares -modify, or discard them with -delete"}
	for _, name := range namesOf(e.drafts.Groups) {
		err := e.submit(byName(e.drafts.Groups, name))
		if hasCode(err, errcode.BadConfig) {
			f.faults = append(f.faults, explain(err).faults...)
		} else if err = cmp.Or(err, e.load()); err != nil {
			return err
		}
	}
	if len(e.drafts.Groups) > 0 {
		return f
	}
	return nil
}

func haconf() compatTool {
	return compatTool{name: "haconf", short: "Open and save the configuration", native: "apply", forms: []compatForm{
		{"-makerw", "apply", func(x *compatCall) error { // the configuration is always writable
			_, err := x.status()
			return err
		}},
		{"-dump [-makero]", "apply", edits((*haEdit).dump)},
	}}
}
