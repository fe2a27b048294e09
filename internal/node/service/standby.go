package service

import (
	"context"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A site that is to stand by for a service gets a creation without data and groups. The operation at the other site
// adds those.

// checkOriginal follows the other checks.
func (c *creation) checkOriginal(ctx context.Context) {
	if c.original == nil {
		return
	}
	if c.existing != nil {
		c.fail("", "it has a service %s of its own: delete that first", c.Name)
		return
	}
	// The other site judges whose copy they are.
	if tags := c.volume.GetTags(); tags[recipe.TagFill] != "" && tags[recipe.TagCopyOf] == "" {
		c.fail("", "it has kept data of another service %s: if nobody needs them, erase them with "+
			"holdfast site run %s service delete %[1]s --erase", c.Name, c.cfg.GetCluster().GetName())
	}
	if c.original.GetRecipeDigest() != recipe.Digest(c.Recipe) {
		c.fail("", "the sites have different recipes %s: give both the same release, or the same file", c.recipe)
	}
	for _, user := range slices.Sorted(maps.Keys(c.original.GetUsers())) {
		here, _ := c.compare(func(r *v1.SurveyResponse) string { return r.GetUsers()[user] })
		if there := c.original.Users[user]; here != "" && here != there {
			c.fail("", "user %s has the numbers %s (uid:gid), and the data have %s: change them with usermod and "+
				"groupmod", user, here, there)
		}
	}
	needed := c.Size + c.original.GetLogSize()
	if room := c.mirrorRoom(); room > 0 && room < needed && c.volume == nil { // the other site judges kept data
		c.fail("", "the disks hold %s, and the data and the replica's log need %s: take larger ones",
			human.Size(room), human.Size(needed))
	}
	c.checkVersion(ctx)
}

func (c *creation) checkVersion(ctx context.Context) {
	if c.original.GetVersion() == "" || len(c.Failures()) > 0 {
		return
	}
	values := maps.Clone(c.Values)
	values["to"] = c.original.GetVersion()
	check := &v1.RecipeCheck{Name: "found", Title: "it has a version", Script: c.Recipe.GetUpgrade().GetInstalled()}
	found := c.survey(ctx, c.Nodes, func(string) *v1.SurveyRequest {
		return &v1.SurveyRequest{Service: c.Name, Checks: []*v1.RecipeCheck{check}, Values: values}
	})
	for _, node := range c.Nodes {
		if !strings.HasPrefix(found[node].GetValues()[check.Name]+".", values["to"]+".") {
			c.fail(node, "it lacks version %s, which the data have: install that", values["to"])
		}
	}
}

func (c *creation) concludeStandby() {
	if c.volume.GetTags()[recipe.TagFill] != "" {
		c.ask("OVERWRITE the earlier copy of this service in the volume %s (%s)", c.volumeName(), c.diskGroup)
	}
	c.run.Standby = c.mainGroup()
	c.run.Message = "this site is prepared for a copy of " + c.Name
}
