package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// tagUnstarted marks restored volumes until their service runs. Later they may have newer data than their backup.
const tagUnstarted = "backup.unstarted"

// A ServiceRestore makes a service from a backup, in three steps. A creation without data prepares the nodes and the
// disk group. Restored volumes replace its empty ones. A second creation finds those, as it would find kept data.
//
// After an interruption the same command goes on. Until the volume "data" has its name, no creation accepts the group.
type ServiceRestore struct {
	Node
	Chosen Chosen
	// Request has what differs from the original: name, directory, disks, nodes, address.
	Request *v1.CreateServiceRequest
	// Create carries a creation out, with its checks and questions. It prints the result unless it has an original.
	Create func(context.Context, *v1.CreateServiceRequest) error
	// AddressMove replaces the original's way to move its address, which belongs to its network.
	AddressMove string
	// Resumed: the caller has begun this very restore, so a service with the backup's data is its result.
	Resumed bool

	definition v1.Service
	original   v1.ServiceOriginal
	// login is the name that the data were made with, if the service has had another one since.
	login string
}

// Run returns the change that gives the service its schedules of snapshots and its limit of growth; nil: it had none.
func (s *ServiceRestore) Run(ctx context.Context) (*v1.ChangeServiceRequest, error) {
	if err := s.completeRequest(ctx); err != nil {
		return nil, err
	}
	hasData, err := s.resume(ctx)
	if err != nil {
		return nil, err
	}
	if !hasData {
		if err := s.Create(ctx, s.preparation()); err != nil {
			return nil, err
		}
		if err := s.asMaster(ctx, s.replaceVolumes); err != nil {
			return nil, failure.WithNext(err, "the same command begins the data again")
		}
	}
	if err := s.Create(ctx, s.Request); err != nil {
		return nil, err
	}
	for _, v := range s.Chosen.Volumes {
		q := &v1.SetVolumeRequest{Volume: s.Request.Name + "/" + v.Name, Tags: map[string]string{tagUnstarted: ""}}
		if err := operation.Tell(ctx, s.Volumes, q); err != nil {
			fmt.Fprintf(s.Err, "warning: %s keeps the tag %s: %v\n", q.Volume, tagUnstarted, err)
		}
	}
	if s.definition.GetGrowLimit() == "" && len(s.definition.GetSchedules()) == 0 {
		return nil, nil
	}
	return &v1.ChangeServiceRequest{
		Name: s.Request.Name, GrowLimit: s.definition.GetGrowLimit(), Schedules: s.definition.GetSchedules(),
	}, nil
}

// preparation is the creation without data.
func (s *ServiceRestore) preparation() *v1.CreateServiceRequest {
	q := proto.CloneOf(s.Request)
	q.Original = &s.original
	return q
}

func (s *ServiceRestore) completeRequest(ctx context.Context) error {
	documents, lenient := s.Chosen.Manifest.Documents, protojson.UnmarshalOptions{DiscardUnknown: true}
	if s.Chosen.Service == "" {
		return failure.Usage("backup %s has no service", s.Chosen.ShortID()).
			Then("restore it with --to-volume or --to-file")
	}
	err := errors.Join(lenient.Unmarshal(documents[serviceDocument], &s.definition),
		lenient.Unmarshal(documents[originalDocument], &s.original))
	if err != nil {
		return fmt.Errorf("the service's definition can't be read: %w", err)
	}
	r, err := s.findRecipe(ctx, s.definition.GetRecipe())
	if err != nil {
		return err
	}
	s.original.RecipeDigest = recipe.Digest(r) // a backup outlives releases
	q, d := s.Request, &s.definition
	q.Recipe, q.Parameters = d.GetRecipe(), map[string]string{}
	maps.Copy(q.Parameters, d.GetParameters())
	if s.AddressMove != "" {
		q.Parameters[recipe.AddressMove] = s.AddressMove
	}
	if q.Dir != "" && q.Dir != d.GetDir() && namesItsDirectory(r) {
		return failure.Conflict("the data of %s name their directory", d.GetName()).Then("leave out --dir")
	}
	q.Name = cmp.Or(q.Name, d.GetName())
	q.Address = cmp.Or(q.Address, d.GetAddress())
	q.Size = fmt.Sprint(s.Chosen.Volumes[0].Size)
	q.Unlock = s.Chosen.encryptionOf(s.Chosen.Volumes[0]).GetUnlock()
	if len(q.Disks) == 0 {
		q.Copies = d.GetCopies()
	}
	s.login = s.Chosen.Volumes[0].Properties[recipe.TagLogin]
	if q.Name != d.GetName() {
		return s.rename(ctx, r)
	}
	q.Dir = cmp.Or(q.Dir, d.GetDir())
	return nil
}

// leftovers are what an interrupted restore has made.
type leftovers struct {
	// hasData: the volumes are complete, and only the start is missing.
	hasData bool
	// volumes must go.
	volumes []string
}

// findLeftovers fails if anything else has the service's name.
func (s *ServiceRestore) findLeftovers(ctx context.Context) (left leftovers, _ error) {
	name := s.Request.Name
	g, _, err := sharedGroup(ctx, s.Session, name)
	if err != nil && !hasCode(err, errcode.Unreachable) { // a new cluster runs no volume manager yet
		return left, err
	}
	data := named.Find(g.GetVolumes(), recipe.VolumeName)
	exported, err := operation.Ask[v1.ExportResponse](ctx, s.Cluster, &v1.ExportRequest{HideSecrets: true})
	switch {
	case err != nil:
		return left, err
	case data.GetTags()[tagRestored] == s.Chosen.ID && (data.GetTags()[tagUnstarted] != "" || s.Resumed):
		return leftovers{hasData: true}, nil
	case named.Find(exported.GetConfiguration().GetGroups(), name) != nil:
		return left, failure.Conflict("there is a service or group %s already, and a restore overwrites nothing", name).
			Then("give the copy another name, or fetch files with holdfast backup mount")
	case data.GetTags()[recipe.TagFill] != "":
		return left, failure.Conflict("the cluster has kept data of %s, and a restore overwrites nothing", name).
			Then("if nobody needs them, run holdfast service delete " + name + " --erase")
	}
	for _, v := range g.GetVolumes() {
		if v.GetTags()[tagRestoring] != "" || data == nil && v.GetTags()[tagUnstarted] != "" {
			left.volumes = append(left.volumes, name+"/"+v.GetName())
		}
	}
	return left, nil
}

// resume removes what an interrupted restore has left, unless its data are complete.
func (s *ServiceRestore) resume(ctx context.Context) (hasData bool, _ error) {
	left, err := s.findLeftovers(ctx)
	if err != nil {
		return false, err
	}
	if len(left.volumes) > 0 {
		// After a crash the records still name a master that has lost the group. If this fails, the deletion says why.
		_ = operation.Tell(ctx, s.Volumes, &v1.ImportDiskGroupRequest{Group: s.Request.Name})
	}
	for _, volume := range left.volumes {
		if err := s.purge(ctx, volume); err != nil {
			return false, err
		}
	}
	return left.hasData, nil
}

// asMaster lends the disk group to this node.
func (s *ServiceRestore) asMaster(ctx context.Context, do func(context.Context) error) error {
	name := s.Request.Name
	g, self, err := sharedGroup(ctx, s.Session, name)
	if err != nil {
		return failure.WithNext(err, "run this command on a node that gets one of the service's disks")
	}
	if g.GetMaster() == self {
		return do(ctx)
	}
	if err := operation.Tell(ctx, s.Volumes, &v1.SetMasterRequest{Group: name, Node: self}); err != nil {
		return err
	}
	if err := do(ctx); err != nil {
		return err
	}
	return operation.Tell(ctx, s.Volumes, &v1.SetMasterRequest{Group: name, Node: g.GetMaster()})
}

// replaceVolumes removes "data" first, and brings it back last.
func (s *ServiceRestore) replaceVolumes(ctx context.Context) error {
	name := s.Request.Name
	empty, err := findSubject(ctx, s.Session, []string{name})
	if err != nil {
		return err
	}
	if empty.volumes[0].GetTags()[recipe.TagFill] != "" {
		return failure.Conflict("somebody has put data into %s/%s meanwhile", name, recipe.VolumeName)
	}
	for _, v := range empty.volumes {
		if err := s.purge(ctx, name+"/"+v.GetName()); err != nil {
			return err
		}
	}
	for _, v := range slices.Backward(s.Chosen.Volumes) {
		image, err := s.Chosen.Image(v.Name)
		if err != nil {
			return err
		}
		err = s.toVolume(ctx, s.Chosen, image, &v1.CreateVolumeRequest{
			Group: name, Name: v.Name,
			Rules: &v1.VolumeRules{Mirrors: uint32(mirrorsOf(empty.volumes[0])), Apart: []string{"host"}},
			Tags: map[string]string{
				recipe.TagService: name, recipe.TagRecipe: s.Request.Recipe, tagUnstarted: "true",
				recipe.TagFill: v.Properties[recipe.TagFill], recipe.TagFrom: v.Properties[recipe.TagFrom],
				recipe.TagLogin: s.login,
			},
		})
		if err != nil {
			return err
		}
	}
	return nil
}
