package cfs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// This file has cfsmntadm modify, which changes the options and the nodes of a file system.

func (s *site) modifyMount() error {
	fs, err := s.find(s.Operand(0))
	if err != nil {
		return err
	}
	verb, rest := s.Operand(1), s.Operands[2:]
	switch {
	case verb == "vol":
		return kit.Usage("cfsmntadm: modify vol is not supported").
			Then("run cfsmntadm delete, and cfsmntadm add with the other volume")
	case verb != "add" && verb != "delete":
		return s.changeOptions(fs, s.Operands[1:])
	case len(rest) == 0:
		return kit.Usage("cfsmntadm: modify %s needs a node", verb)
	case slices.ContainsFunc(fs.GetMounts(), s.sharesGroup):
		return conflict("%s shares its group with other resources, which have the same nodes", s.Operand(0)).
			Then("change the group's SystemList with hagrp -modify")
	case verb == "add":
		return s.addNodes(fs, rest)
	}
	return s.deleteNodes(fs, rest)
}

// splitOptions leaves out those that always hold here: all nodes mount it, and any of them may write.
func splitOptions(text string) []string {
	implied := func(option string) bool { return option == "" || option == "cluster" || option == "crw" }
	return slices.DeleteFunc(strings.Split(text, ","), implied)
}

// setOptions gives a node its own options. Without any it needs rw, if all others have some.
func setOptions(r *v1.Resource, node, options string) {
	options = strings.Join(splitOptions(options), ",")
	if options == "" && r.GetAttributes()["MountOpt"] == "" && r.GetNodeAttributes()[node] == nil {
		return
	}
	if r.NodeAttributes == nil {
		r.NodeAttributes = map[string]*v1.Values{}
	}
	if r.NodeAttributes[node].GetValues() == nil {
		r.NodeAttributes[node] = &v1.Values{Values: map[string]string{}}
	}
	r.NodeAttributes[node].Values["MountOpt"] = cmp.Or(options, "rw")
}

// changedOptions applies =, += or -= to a list of options.
func changedOptions(before, operator, given string) string {
	if operator == "" {
		return strings.Join(splitOptions(given), ",")
	}
	named := splitOptions(given)
	options := slices.DeleteFunc(splitOptions(before), func(o string) bool { return slices.Contains(named, o) })
	if operator == "+" {
		options = append(options, named...)
	}
	return strings.Join(options, ",")
}

// changeOptions takes words such as n1=ro, n2+=nosuid and all-=sync.
func (s *site) changeOptions(fs *v1.ClusterFS, words []string) error {
	for _, word := range words {
		target, given, assigns := strings.Cut(word, "=")
		node := strings.TrimRight(target, "+-")
		if !assigns || len(target) > len(node)+1 {
			return kit.Usage("%q: write NODE=OPTIONS, NODE+=OPTIONS or NODE-=OPTIONS; NODE may be all", word)
		}
		only := []string{node}
		if node == "all" {
			only = nil
		}
		mounts, err := mountsOn(fs, only)
		if err != nil {
			return err
		}
		for _, m := range mounts {
			options := changedOptions(m.GetOptions(), target[len(node):], given)
			if cmp.Or(options, "rw") == cmp.Or(m.GetOptions(), "rw") {
				continue
			}
			if err := requireUnmounted(m); err != nil {
				return err
			}
			m.Options = options
			setOptions(kit.ByName(s.groupOf(m).GetResources(), m.GetResource()), m.GetNode(), options)
		}
	}
	return s.apply(s.groupsOf(fs)...)
}

func requireUnmounted(m *v1.ClusterFSMount) error {
	if m.GetSession() == 0 {
		return nil
	}
	return conflict("%s is mounted on %s", m.GetMountPoint(), m.GetNode()).
		Then(fmt.Sprintf("unmount it there first: cfsumount %s %s", m.GetMountPoint(), m.GetNode()))
}

func (s *site) groupsOf(fs *v1.ClusterFS) (groups []*v1.Group) {
	for _, m := range fs.GetMounts() {
		if g := s.groupOf(m); !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

func (s *site) addNodes(fs *v1.ClusterFS, words []string) error {
	nodes, options, err := s.assignments(words, s.nodes())
	if err != nil {
		return err
	}
	for _, m := range fs.GetMounts() {
		if slices.Contains(nodes, m.GetNode()) {
			return conflict("%s is a node of %s already", m.GetNode(), m.GetMountPoint())
		}
	}
	for _, node := range nodes {
		flags := []string{"--nodes=" + node, "--options=" + strings.Join(splitOptions(options[node]), ",")}
		if err := s.Native("fs mount", flags, fs.GetVolume()); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) deleteNodes(fs *v1.ClusterFS, nodes []string) error {
	mounts, err := mountsOn(fs, nodes)
	if err != nil {
		return err
	}
	if len(mounts) == len(fs.GetMounts()) {
		return conflict("no node of %s would be left", s.Operand(0)).Then("run cfsmntadm delete " + s.Operand(0))
	}
	for _, m := range mounts {
		if err := requireUnmounted(m); err != nil {
			return err
		}
		g, gone := s.groupOf(m), func(node string) bool { return node == m.GetNode() }
		g.SystemList = slices.DeleteFunc(g.SystemList, gone)
		g.AutoStartList = slices.DeleteFunc(g.AutoStartList, gone)
		g.DisabledNodes = slices.DeleteFunc(g.DisabledNodes, gone)
		delete(g.Resources[0].NodeAttributes, m.GetNode())
	}
	return s.apply(s.groupsOf(fs)...)
}
