package service

import (
	"context"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func (c *creation) withSELinux() (nodes []string) {
	for _, node := range c.Nodes {
		if c.found[node].GetSelinux() {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// checkLabels finds what would keep SELinux from labelling the service's files.
func (c *creation) checkLabels() {
	nodes := c.withSELinux()
	if len(nodes) == 0 || c.Dir == "" {
		return
	}
	for dir, path := range recipe.LabelLike(c.Recipe, c.Values) {
		for _, err := range []error{selinux.CheckPath(dir), selinux.CheckPath(path)} {
			if err != nil {
				c.fail("", "%v", err)
				return
			}
		}
	}
	if len(nodes) < len(c.Nodes) && recipe.OnMirror(c.Storage) {
		c.warn("", "SELinux runs only on %s. Files that another node makes have no label, and a confined service "+
			"can't use them: turn it on everywhere", human.List(nodes))
	}
}

func (c *creation) addLabels() {
	c.addLabelStep(c.withSELinux(), &v1.WorkRequest_Label{LabelLike: recipe.LabelLike(c.Recipe, c.Values)})
}

// addUnlabelling needs the values of the deletion.
func (d *deletion) addUnlabelling(ctx context.Context, r *v1.Recipe, dir string, running []string) {
	// A deletion names no disks, so its values lack the directory if the recipe also works without them.
	values := maps.Clone(d.values)
	if dir != "" {
		values["dir"], values["data"] = dir, dir+"/"+recipe.DataDir
	}
	label := &v1.WorkRequest_Label{LabelLike: recipe.LabelLike(r, values), Remove: true}
	if len(label.LabelLike) == 0 {
		return
	}
	var nodes []string
	for _, node := range running {
		// A node that does not answer keeps lines that do no harm.
		if found, err := d.surveyOne(ctx, node, &v1.SurveyRequest{}); err == nil && found.GetSelinux() {
			nodes = append(nodes, node)
		}
	}
	d.addLabelStep(nodes, label)
}

func (s *site) addLabelStep(nodes []string, label *v1.WorkRequest_Label) {
	if len(nodes) == 0 || len(label.LabelLike) == 0 {
		return
	}
	title, option := "tell SELinux on "+human.List(nodes)+" how to label the data", "--add"
	if label.Remove {
		title, option = "take back those rules of SELinux that Holdfast has added on "+human.List(nodes), "--delete"
	}
	var commands []string
	for _, node := range nodes {
		for _, dir := range slices.Sorted(maps.Keys(label.LabelLike)) {
			commands = append(commands,
				command(node, "semanage", "fcontext", option, "--equal", label.LabelLike[dir], dir))
		}
	}
	s.add(title, s.onEach(nodes, &v1.WorkRequest{Step: &v1.WorkRequest_Label_{Label: label}}, nil), commands...)
}
