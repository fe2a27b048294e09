package serviceops

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A service is what the daemons have last said of one.
type service struct {
	name          string
	cluster, vold operation.Daemon
	hidesSecrets  bool

	cfg       *v1.Configuration
	main      *v1.Group
	info      *v1.GroupInfo
	resources []*v1.ResourceInfo
	// sites may be nil unless the service is protected.
	sites *v1.ListGlobalResponse
}

func (s *service) status(ctx context.Context) (*v1.StatusResponse, error) {
	return operation.Ask[v1.StatusResponse](ctx, s.cluster, &v1.StatusRequest{})
}

// read asks for secrets only if it needs them, since that leaves an event.
func (s *service) read(ctx context.Context) error {
	err := s.readConfiguration(ctx, true)
	if err == nil && !s.hidesSecrets && bytes.Contains(state.Marshal(s.main), []byte(secret.Hidden)) {
		err = s.readConfiguration(ctx, false)
	}
	if err == nil && s.otherSite() != "" {
		err = s.readSites(ctx)
	}
	if err != nil {
		return err
	}
	return s.readState(ctx)
}

func (s *service) readConfiguration(ctx context.Context, hideSecrets bool) error {
	exported, err := operation.Ask[v1.ExportResponse](ctx, s.cluster, &v1.ExportRequest{HideSecrets: hideSecrets})
	if err != nil {
		return err
	}
	s.cfg = exported.GetConfiguration()
	all := slices.DeleteFunc(slices.Clone(s.cfg.GetGroups()), func(g *v1.Group) bool { return !recipe.IsService(g) })
	if s.main = named.Find(all, s.name); s.main == nil {
		return failure.NotThere("service", s.name, named.Names(all))
	}
	return nil
}

func (s *service) readState(ctx context.Context) error {
	shown, err := operation.Ask[v1.ShowGroupResponse](ctx, s.cluster, &v1.ShowGroupRequest{Group: s.name})
	if err == nil {
		s.info, s.resources = shown.GetGroup(), shown.GetResources()
	}
	return err
}

func (s *service) isOnline() bool { return s.info.GetState() == v1.GroupState_GROUP_STATE_ONLINE }

func (s *service) requireOnline() error {
	if !s.isOnline() {
		return failure.Conflict("%s does not run", s.name).Then("see holdfast explain group " + s.name)
	}
	return nil
}

func (s *service) storage() v1.RecipeStorage { return recipe.StorageOf(s.main.GetService()) }

func (s *service) volume() volumeops.Volume {
	return volumeops.Volume{Vold: s.vold, Name: s.name + "/" + recipe.VolumeName}
}

// A mirror is a service's disk group as the cluster's records have it. They are there while the service is stopped too.
type mirror struct {
	*v1.SharedGroup
	data *v1.SharedVolume
}

func (s *service) mirror(ctx context.Context) (m mirror, err error) {
	if !recipe.OnMirror(s.storage()) {
		return m, failure.Conflict("%s keeps no data on a mirror, so it has no size, copies or snapshots", s.name)
	}
	if m.SharedGroup, err = s.volume().Group(ctx); err != nil {
		return m, err
	}
	if m.data = named.Find(m.GetVolumes(), recipe.VolumeName); m.data.GetTags()[recipe.TagService] != s.name {
		return m, failure.Conflict("%s is not known as the volume of the service", s.volume().Name).
			Then("finish an upgrade of Holdfast, or see holdfast volume list")
	}
	return m, nil
}

// snapshots of the data, oldest first, without the volume's name before theirs.
func (m mirror) snapshots() (names []string) {
	all := slices.Clone(m.GetVolumes())
	slices.SortStableFunc(all, func(a, b *v1.SharedVolume) int { return cmp.Compare(a.TakenMs, b.TakenMs) })
	for _, v := range all {
		if name, is := strings.CutPrefix(v.GetName(), snapshotVolume("")); is && v.GetSource() == recipe.VolumeName {
			names = append(names, name)
		}
	}
	return names
}

func snapshotVolume(name string) string { return recipe.VolumeName + "." + name }

// recipe returns this node's, and says whether it differs from the one that has made the service.
func (s *service) recipe(ctx context.Context) (r *v1.Recipe, changed bool, _ error) {
	book, err := operation.Ask[v1.ListRecipesResponse](ctx, s.cluster, &v1.ListRecipesRequest{})
	if err != nil {
		return nil, false, err
	}
	origin := s.main.GetService()
	if r = named.Find(book.GetRecipes(), origin.GetRecipe()); r == nil {
		return nil, false, operation.Refuse(errcode.NotFound, "put it in "+recipe.Dir+" on each node",
			"this node lacks the recipe %s", origin.GetRecipe())
	}
	return r, origin.GetRecipeDigest() != "" && origin.GetRecipeDigest() != recipe.Digest(r), nil
}

// acceptedRecipe refuses one that has changed, unless a person has accepted that.
func (r *run) acceptedRecipe(ctx context.Context, accepted bool) (*v1.Recipe, error) {
	found, changed, err := r.recipe(ctx)
	switch {
	case err != nil:
		return nil, err
	case changed && !accepted:
		return nil, failure.Conflict("the recipe %s has changed since %s was made", found.GetName(), r.name).
			Then("read it with holdfast service recipes " + found.GetName() + " --export, and add --accept-recipe")
	case r.Remember("recipe", recipe.Digest(found)) != recipe.Digest(found):
		return nil, failure.Conflict("the recipe %s is not the one with which this has begun", found.GetName())
	}
	return found, nil
}

// edit the main group. Its carrier gets the same nodes.
func (s *service) edit(ctx context.Context, change func(main *v1.Group) error) error {
	var refusal error
	err := s.applyGroups(ctx, func() []*v1.Group {
		g := proto.CloneOf(s.main)
		if refusal = change(g); refusal != nil || proto.Equal(g, s.main) {
			return nil
		}
		if s.carrier() == nil || slices.Equal(g.SystemList, s.main.SystemList) {
			return []*v1.Group{g}
		}
		carrier := proto.CloneOf(s.carrier())
		carrier.SystemList, carrier.AutoStartList = g.SystemList, g.SystemList
		return []*v1.Group{g, carrier}
	})
	return cmp.Or(refusal, err)
}

// applyGroups asks for them again if the configuration has changed since it was read.
func (s *service) applyGroups(ctx context.Context, wanted func() []*v1.Group) error {
	for {
		q := &v1.ApplyRequest{Documents: &v1.Configuration{Groups: wanted()}, BaseRevision: s.cfg.GetRevision()}
		if len(q.Documents.Groups) == 0 {
			return nil
		}
		if err := operation.Tell(ctx, s.cluster, q); !operation.HasCode(err, errcode.Stale) {
			return err
		}
		if err := s.read(ctx); err != nil {
			return err
		}
	}
}

// values for the recipe's scripts.
func (s *service) values(r *v1.Recipe) (recipe.Values, error) {
	o := recipe.Reread(r, s.main, s.cfg.GetNodes())
	if len(o.Problems) > 0 {
		return nil, failure.Conflict("the values of %s do not fit its recipe: %s", s.name, o.Problems[0])
	}
	return o.Values, nil
}

// survey asks a node; without a name, this one. It fails until all nodes run this release.
func (s *service) survey(ctx context.Context, node string, q *v1.SurveyRequest) (*v1.SurveyResponse, error) {
	q.Service = s.name
	return operation.Ask[v1.SurveyResponse](ctx, s.cluster, &v1.SurveyNodeRequest{Node: node, Survey: q})
}

// tend runs a script on the node that has mounted the data.
func (s *service) tend(ctx context.Context, node string, r *v1.Recipe, v recipe.Values, t *v1.WorkRequest_Tend) error {
	t.Dir, t.Secrets = v["dir"], r.GetSecrets()
	work := &v1.WorkRequest{Service: s.name, Recipe: r.GetName(), Values: v, Step: &v1.WorkRequest_Tend_{Tend: t}}
	return operation.Tell(ctx, s.cluster, &v1.WorkOnNodeRequest{Node: node, Work: work})
}
