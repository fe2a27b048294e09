package backup

import (
	"context"
	"fmt"
	"os/user"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// The documents of a manifest.
const (
	configurationDocument = "cluster.yaml"
	serviceDocument       = "service.json"
	originalDocument      = "original.json"
)

// documents returns the cluster's configuration, if there is a cluster, and the definition of a service.
func (n Node) documents(ctx context.Context, service string) (map[string][]byte, error) {
	exported, err := operation.Ask[v1.ExportResponse](ctx, n.Cluster, &v1.ExportRequest{})
	if service == "" && hasCode(err, errcode.Unreachable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	cfg := exported.GetConfiguration()
	documents := map[string][]byte{configurationDocument: config.Export(cfg)}
	if service == "" {
		return documents, nil
	}
	shown, err := operation.Ask[v1.ShowServiceResponse](ctx, n.Cluster, &v1.ShowServiceRequest{Name: service})
	if err != nil {
		return nil, err
	}
	origin := named.Find(cfg.GetGroups(), service).GetService()
	definition := shown.GetDocument()
	definition.Parameters = recipe.ParametersOf(origin) // with its secrets
	if documents[serviceDocument], err = protojson.Marshal(definition); err != nil {
		return nil, err
	}
	documents[originalDocument], err = protojson.Marshal(&v1.ServiceOriginal{Users: n.usersOf(ctx, origin)})
	return documents, err
}

// usersOf returns the numbers that own a service's files. Without its recipe, a restore can't check them.
func (n Node) usersOf(ctx context.Context, origin *v1.ServiceOrigin) map[string]string {
	r, _ := n.findRecipe(ctx, origin.GetRecipe())
	users := map[string]string{}
	for _, name := range recipe.Values(origin.GetParameters()).ExpandAll(r.GetUsers()) {
		if u, err := user.Lookup(name); err == nil {
			users[name] = u.Uid + ":" + u.Gid
		}
	}
	return users
}

func (n Node) findRecipe(ctx context.Context, name string) (*v1.Recipe, error) {
	list, err := operation.Ask[v1.ListRecipesResponse](ctx, n.Cluster, &v1.ListRecipesRequest{})
	r := named.Find(list.GetRecipes(), name)
	if err == nil && r == nil {
		err = failure.Conflict("this node lacks the recipe %s", name).
			Then(fmt.Sprintf("put it into %s on each node", recipe.Dir))
	}
	return r, err
}

// TakeConfiguration makes a backup of the cluster's configuration alone.
func (n Node) TakeConfiguration(ctx context.Context, r *repo.Repository) (repo.Backup, error) {
	exported, err := operation.Ask[v1.ExportResponse](ctx, n.Cluster, &v1.ExportRequest{})
	if err != nil {
		return repo.Backup{}, err
	}
	cfg := exported.GetConfiguration()
	q := repo.Request{Documents: map[string][]byte{configurationDocument: config.Export(cfg)}}
	q.Name, q.Taken = "cluster:"+cfg.GetCluster().GetName(), n.Now()
	q.Series = schedule.Series(q.Name)
	return r.Backup(ctx, q)
}

// Configuration returns that of the cluster at the time of a backup, as holdfast apply takes it.
func Configuration(m *repo.Manifest) ([]byte, error) {
	if m.Documents[configurationDocument] == nil {
		return nil, failure.Usage("the backup has no configuration, since its machine had no cluster")
	}
	return m.Documents[configurationDocument], nil
}
