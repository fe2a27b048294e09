package serviceops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// Describe reads a service's document (L1), its snapshots and its client's line.
func Describe(ctx context.Context, cluster, vold operation.Daemon, q *v1.ShowServiceRequest) (
	*v1.ShowServiceResponse, error,
) {
	s := &service{name: q.GetName(), cluster: cluster, vold: vold, hidesSecrets: true}
	if err := s.read(ctx); err != nil {
		return nil, err
	}
	origin := s.main.GetService()
	shown := &v1.ShowServiceResponse{Notes: s.remarks(ctx), Document: &v1.Service{
		Name: s.name, Recipe: origin.GetRecipe(), Parameters: recipe.ParametersOf(origin),
		Nodes:   s.main.GetSystemList(),
		Address: origin.GetParameters()["address"], Dir: origin.GetParameters()["dir"],
		GrowLimit: origin.GetGrowLimit(),
	}}
	maps.DeleteFunc(shown.Document.Parameters, func(_, value string) bool {
		return strings.Contains(value, secret.Hidden)
	})
	s.describeSite(shown)
	if recipe.OnMirror(s.storage()) {
		if err := s.describeMirror(ctx, shown); err != nil {
			shown.Notes = append(shown.Notes, "Not all is known of its disks now: "+err.Error())
		}
	}
	var err error
	if shown.Client, err = s.client(ctx, q.GetPassword()); q.GetPassword() {
		return shown, err
	}
	return shown, nil
}

// remarks say where the service and its recipe have parted.
func (s *service) remarks(ctx context.Context) (all []string) {
	r, changed, err := s.recipe(ctx)
	if err != nil {
		return []string{"It can't be compared with its recipe: " + err.Error()}
	}
	if changed {
		all = append(all, "The recipe "+r.GetName()+" has changed since "+s.name+" was made.")
	}
	if list := recipe.ChangedByHand(r, s.main, s.cfg.GetNodes()); len(list) > 0 {
		all = append(all, "This differs from the recipe, and stays so: "+human.ShortList(list, 10)+".")
	}
	return all
}

func (s *service) describeMirror(ctx context.Context, shown *v1.ShowServiceResponse) error {
	m, err := s.mirror(ctx)
	if err != nil {
		return err
	}
	doc := shown.Document
	doc.Size, doc.Copies, doc.Schedules = human.ExactSize(m.data.GetSize()), uint32(len(m.holders())), m.schedules()
	doc.Unlock = m.data.GetEncryption().GetUnlock()
	var judged []*v1.SnapshotInfo
	if m.GetMaster() != "" {
		judged, err = s.listSnapshots(ctx)
	}
	for _, name := range m.snapshots() {
		one := named.Find(judged, snapshotVolume(name))
		if v := named.Find(m.GetVolumes(), snapshotVolume(name)); one == nil {
			one = &v1.SnapshotInfo{Size: v.GetSize(), Taken: timestamppb.New(time.UnixMilli(v.GetTakenMs()))}
		}
		one.Name = name
		shown.Snapshots = append(shown.Snapshots, one)
	}
	return err
}

// isAdopted: its data have come with their own users.
func isAdopted(r *v1.Recipe, main *v1.Group) bool {
	return main.GetService().GetParameters()["from"] != "" && r.GetAdoptedClient() != ""
}

// login is the name that its data know it by.
func (s *service) login(ctx context.Context) string {
	m, _ := s.mirror(ctx) // only data on a mirror can have come from a backup
	return cmp.Or(m.data.GetTags()[recipe.TagLogin], s.name)
}

func (s *service) client(ctx context.Context, withSecrets bool) (string, error) {
	r, _, err := s.recipe(ctx)
	if err != nil {
		return "", err
	}
	values, err := s.values(r)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Concat(r.GetSecrets(), named.Names(r.GetChecks())) {
		values[name] = strings.ToUpper(name)
	}
	values["name"] = s.login(ctx)
	if isAdopted(r, s.main) {
		return printable.Line(values.Expand(r.GetAdoptedClient())), nil
	}
	if withSecrets && len(r.GetSecrets()) > 0 {
		if err := s.requireOnline(); err != nil { // they are kept with the data
			return "", err
		}
		keep := &v1.WorkRequest_Keep_{Keep: &v1.WorkRequest_Keep{Dir: values["dir"], Secrets: r.GetSecrets()}}
		q := &v1.WorkOnNodeRequest{Node: s.info.GetNode(), Work: &v1.WorkRequest{Service: s.name, Step: keep}}
		kept, err := operation.Ask[v1.WorkResponse](ctx, s.cluster, q)
		if err != nil {
			return "", err
		}
		maps.Copy(values, kept.GetValues())
	}
	return printable.Line(values.Expand(r.GetClient())), nil
}
