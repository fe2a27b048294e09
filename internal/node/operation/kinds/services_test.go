package kinds

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

var serviceScenarios = []scenario{
	{"service grow", &v1.ChangeServiceRequest{Name: "shop", Size: "+1G"},
		shopFor(running, func(s *shop) bool {
			return s.size == 2<<30 && s.data.size == s.size && len(s.snapshots) == 1
		})},
	{"service apply, stopped", &v1.ApplyServiceRequest{Service: &v1.Service{Name: "shop", Address: "10.0.0.8/24"}},
		shopFor(stopped, func(s *shop) bool { return s.group.Resources[3].Attributes["Address"] == "10.0.0.8/24" })},
	{"service replace a node", &v1.ChangeServiceRequest{
		Name: "shop", AddNodes: []string{"n3"}, RemoveNodes: []string{"n1"}, Disks: []string{"n3:/dev/sdb"},
	}, shopFor(running, func(s *shop) bool {
		return strings.Join(slices.Concat(s.group.SystemList, s.copies, s.disks), "") == "n2n3n2n3n2n3" &&
			s.node != "n1"
	})},
	{"service replace a node in the pool", &v1.ChangeServiceRequest{
		Name: "shop", AddNodes: []string{"n3"}, RemoveNodes: []string{"n1"},
	}, newPooledShop},
	{"service replace a node by one without a copy", &v1.ChangeServiceRequest{
		Name: "shop", AddNodes: []string{"n3"}, RemoveNodes: []string{"n1"},
	}, func(t *testing.T) model {
		s := newPooledShop(t).(pooledShop)
		s.group.SystemList = append(s.group.SystemList, "n3")
		return s
	}},
	{"service restore with a full cache", restoreMonday,
		crampedFor(9<<30, func(s *shop) bool { return s.data.isOld })},
	{"service upgrade with a full cache", &v1.UpgradeServiceRequest{Name: "shop", To: "2"},
		crampedFor(9<<30, func(s *shop) bool { return s.data.version == "2.0" })},
	{"service grow with a full cache", &v1.ChangeServiceRequest{Name: "shop", Size: "+100M"},
		crampedFor(9<<30, func(s *shop) bool { return s.data.size > 1<<30 })},
	{"service refill", refill, newRefilledShop},
	{"service restart", &v1.RestartServiceRequest{Name: "shop"},
		shopFor(running, func(s *shop) bool { return s.starts == 1 })},
	{"service snapshot", &v1.SnapshotServiceRequest{Name: "shop"},
		shopFor(running, func(s *shop) bool { return len(s.snapshots) == 2 })},
	{"service restore", &v1.RestoreServiceRequest{Name: "shop", Snapshot: "monday"},
		shopFor(running, func(s *shop) bool { return s.data.isOld && len(s.snapshots) == 2 })},
	{"service password", &v1.RenewServicePasswordRequest{Name: "shop"},
		shopFor(running, func(s *shop) bool { return s.renewed })},
	{"service upgrade", &v1.UpgradeServiceRequest{Name: "shop", To: "2"},
		shopFor(running, func(s *shop) bool { return s.data.version == "2.0" && len(s.snapshots) == 2 })},
}

// How many layers of the service are online.
const (
	stopped = iota
	imported
	mounted
	running
)

// content is what a volume or a snapshot has.
type content struct {
	size    int64
	version string
	// lastWrite is the number of the last write of a client.
	lastWrite       int
	isOld, isSpoilt bool
}

// shop is a cluster with that service, whose client writes all the time. Each node's disk has the node's name.
type shop struct {
	t             *testing.T
	goal          func(*shop) bool
	group         *v1.Group
	layers, began int
	node          string
	held, renewed bool
	starts        int
	size          int64
	data          content
	snapshots     map[string]content
	copies, disks []string
	// space is that of its file system; nil: it is not known.
	space *v1.FileSpace
	// isCut: the power fails during this call.
	isCut bool
	// badMounts is how many of the next mounts fail. The file system is then faulted until somebody clears it.
	badMounts int
	isFaulted bool
}

var shopRecipe = sync.OnceValue(func() *v1.Recipe {
	r, _ := recipe.Parse("", []byte(`{kind: Recipe, name: db, storage: files, address: required, secrets: [password],
		setPassword: set, upgrade: {running: running, installed: installed, convert: convert},
		groups: [{name: "${name}"}]}`))
	return r
})

var shopNodes = []*v1.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}

func shopFor(layers int, goal func(*shop) bool) func(*testing.T) model {
	return func(t *testing.T) model {
		q := &v1.CreateServiceRequest{Name: "shop", Address: "10.0.0.9/24", Disks: []string{"n1:/a", "n2:/a"}}
		g := recipe.Read(shopRecipe(), q, shopNodes).Groups(nil, "")[0]
		g.DependsOn = nil
		return &shop{t: t, goal: goal, group: g, layers: layers, began: layers, held: layers == stopped, node: "n1",
			size: 1 << 30, data: content{size: 1 << 30, version: "1.0"}, copies: []string{"n1", "n2"},
			disks: []string{"n1", "n2"}, snapshots: map[string]content{"data.monday": {size: 1 << 30, isOld: true}}}
	}
}

func (s *shop) reached() bool          { return s.goal(s) }
func (s *shop) endanger() bool         { return false }
func (s *shop) cutNextCall(isCut bool) { s.isCut = isCut }

// leftover holds for a run that was cancelled, too.
func (s *shop) leftover() string {
	if s.layers != s.began || s.data.isSpoilt {
		return "the service is not left as it was found"
	}
	return ""
}

// hasOtherData than before the run.
func (s *shop) hasOtherData() bool { return s.data.isOld || s.data.version != "1.0" }

func (s *shop) demand(holds bool, what string) {
	if !holds {
		s.t.Fatal(what)
	}
}

func (s *shop) shown() *v1.ShowGroupResponse {
	shown := &v1.ShowGroupResponse{Group: &v1.GroupInfo{State: v1.GroupState_GROUP_STATE_OFFLINE, HeldOffline: s.held}}
	if s.layers > stopped {
		shown.Group.Node, shown.Group.ActiveOn = s.node, []string{s.node}
	}
	if s.layers == running {
		shown.Group.State = v1.GroupState_GROUP_STATE_ONLINE
	}
	for _, node := range s.group.SystemList {
		shown.Group.Nodes = append(shown.Group.Nodes, &v1.GroupOnNodeInfo{Node: node, Probed: true})
	}
	for i, r := range s.group.Resources[:mounted] {
		on := &v1.ResourceOnNode{Node: s.node}
		if i < s.layers {
			on.Status = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE, Space: s.space}
		}
		if i == imported && s.isFaulted {
			on.Status = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED}
		}
		shown.Resources = append(shown.Resources,
			&v1.ResourceInfo{Resource: &v1.Resource{Name: r.Name}, Nodes: []*v1.ResourceOnNode{on}})
	}
	return shown
}

func (s *shop) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	if s.layers == running {
		s.data.lastWrite++
	}
	if to.Volumes {
		return s.vold(request)
	}
	switch q := request.(type) {
	case *v1.StatusRequest:
		status := &v1.StatusResponse{Source: &v1.Source{Quorum: true}}
		for _, n := range shopNodes {
			status.Nodes = append(status.Nodes, &v1.NodeInfo{Name: n.Name, Phase: v1.NodePhase_NODE_PHASE_RUNNING})
		}
		return status, nil
	case *v1.ExportRequest:
		return &v1.ExportResponse{Configuration: &v1.Configuration{Nodes: shopNodes, Groups: []*v1.Group{s.group}}}, nil
	case *v1.ShowGroupRequest:
		return s.shown(), nil
	case *v1.ListRecipesRequest:
		return &v1.ListRecipesResponse{Recipes: []*v1.Recipe{shopRecipe()}}, nil
	case *v1.ListPoolRequest:
	case *v1.DrillGroupRequest:
		return &v1.DrillGroupResponse{Would: true}, nil
	case *v1.ApplyRequest:
		s.group = proto.CloneOf(q.Documents.Groups[0])
		s.demand(slices.Contains(s.group.SystemList, s.node), "the active node is removed")
	case *v1.EquipRequest:
		if len(q.Disks) > 0 && !slices.Contains(s.disks, "n3") {
			return &v1.EquipResponse{Disks: map[string]int64{q.Disks[0]: 9 << 30}}, nil
		}
	case *v1.SurveyNodeRequest:
		versions, found := map[string]string{"running": s.data.version, "installed": "2.0"}, map[string]string{}
		for _, check := range q.Survey.Checks {
			found[check.Name] = versions[check.Script]
		}
		return &v1.SurveyResponse{Values: found}, nil
	case *v1.WorkOnNodeRequest:
		if s.renewed = q.Work.GetTend().Renew != ""; !s.renewed {
			s.demand(s.layers == mounted && s.data.version == "1.0", "data are converted in use, or twice")
			s.data.version, s.data.isSpoilt = "2.0", s.isCut
		}
	default:
		return s.order(request)
	}
	return emptyAnswer(request)
}

func (s *shop) mountFails() bool {
	if !s.isFaulted && s.badMounts > 0 {
		s.badMounts--
		s.isFaulted = true
	}
	return s.isFaulted
}

func (s *shop) order(request proto.Message) (proto.Message, error) {
	done := &v1.Operation{State: v1.OperationState_OPERATION_STATE_DONE}
	failed := &v1.Operation{State: v1.OperationState_OPERATION_STATE_FAILED, Message: "it can't be mounted"}
	switch q := request.(type) {
	case *v1.ClearGroupRequest:
		s.isFaulted = false
		return &v1.ClearGroupResponse{}, nil
	case *v1.OfflineGroupRequest:
		s.layers, s.held = stopped, true
		return &v1.OfflineGroupResponse{Operation: done}, nil
	case *v1.OnlineGroupRequest:
		s.demand(s.began == running, "a service that was stopped is started")
		s.demand(!s.data.isSpoilt, "the service starts on spoilt data")
		if s.layers < mounted && s.mountFails() {
			return &v1.OnlineGroupResponse{Operation: failed}, nil
		}
		s.layers, s.held, s.starts = running, false, s.starts+1
		return &v1.OnlineGroupResponse{Operation: done}, nil
	case *v1.SwitchGroupRequest:
		s.node = q.Node
		return &v1.SwitchGroupResponse{Operation: done}, nil
	case *v1.OnlineResourceRequest:
		if s.layers == imported && s.mountFails() {
			return &v1.OnlineResourceResponse{Operation: failed}, nil
		}
		s.layers++
		s.demand(s.layers < mounted || !s.data.isSpoilt, "spoilt data are mounted")
		return &v1.OnlineResourceResponse{Operation: done}, nil
	case *v1.OfflineResourceRequest:
		s.layers = imported
		return &v1.OfflineResourceResponse{Operation: done}, nil
	}
	return nil, errRefused
}

func (s *shop) records() *v1.SharedGroup {
	data := &v1.SharedVolume{Name: "data", Size: s.size, Tags: map[string]string{recipe.TagService: "shop"},
		Copies: map[string]bool{}}
	g := &v1.SharedGroup{Name: "shop", Id: "ours", Volumes: []*v1.SharedVolume{data}, Free: map[string]int64{}}
	for _, node := range s.copies {
		data.Copies[node], g.Free[node] = true, 9<<30
	}
	for name, c := range s.snapshots {
		g.Volumes = append(g.Volumes, &v1.SharedVolume{Name: name, Size: c.size, Source: "data"})
	}
	if s.layers > stopped {
		g.Master = s.node
	}
	return g
}

func (s *shop) layout() *v1.ShowDiskGroupResponse {
	data := &v1.VolumeInfo{Name: "data", Size: s.size}
	for i, node := range s.copies {
		data.Plexes = append(data.Plexes, &v1.PlexInfo{Number: uint32(i), State: states.PlexActive,
			Disks: []string{node}})
	}
	shown := &v1.ShowDiskGroupResponse{Volumes: []*v1.VolumeInfo{data}}
	for _, node := range s.disks {
		shown.Disks = append(shown.Disks, &v1.DiskInfo{Name: node, Domains: []string{"host=" + node}})
	}
	return shown
}

func (s *shop) vold(request proto.Message) (proto.Message, error) {
	if _, is := request.(*v1.ShowVolumeClusterRequest); is {
		return &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{s.records()}}, nil
	}
	if s.layers == stopped {
		return nil, errRefused
	}
	switch q := request.(type) {
	case *v1.ShowDiskGroupRequest:
		return s.layout(), nil
	case *v1.ShowVolumeRequest:
		return &v1.ShowVolumeResponse{Volume: s.layout().Volumes[0]}, nil
	case *v1.ListSnapshotsRequest:
		list := &v1.ListSnapshotsResponse{}
		for _, name := range slices.Sorted(maps.Keys(s.snapshots)) {
			list.Snapshots = append(list.Snapshots, &v1.SnapshotInfo{Name: name, State: states.SnapshotReady})
		}
		return list, nil
	case *v1.CreateSnapshotsRequest:
		s.snapshot("data." + q.Label)
	case *v1.DeleteSnapshotsRequest:
		s.demand(!s.data.isSpoilt, "the only good data are deleted")
		delete(s.snapshots, q.Snapshots[0])
	case *v1.RestoreSnapshotsRequest:
		if !q.NoUndo {
			s.snapshot("data.undo-1")
		}
		keeps := func(c content) bool { return c.lastWrite == s.data.lastWrite }
		s.demand(slices.ContainsFunc(slices.Collect(maps.Values(s.snapshots)), keeps), "a client's writes are lost")
		s.demand(s.layers == imported, "data are restored in use")
		s.data = s.snapshots[q.Snapshots[0]]
	case *v1.ResizeFileSystemRequest:
		s.size, s.data.size, s.data.isSpoilt = q.Size, q.Size, s.data.isSpoilt || s.isCut
	case *v1.AddDiskRequest:
		s.disks = append(s.disks, "n3")
	case *v1.AddMirrorRequest:
		s.copies = append(s.copies, strings.TrimPrefix(q.Disks[0], "host="))
	case *v1.RemoveMirrorRequest:
		s.copies = slices.Delete(s.copies, int(q.Plex), int(q.Plex)+1)
		s.demand(len(s.copies) > 1, "one copy is left")
	case *v1.RemoveDiskRequest:
		s.disks = slices.DeleteFunc(s.disks, func(node string) bool { return node == q.Disk })
	}
	return emptyAnswer(request)
}

func (s *shop) snapshot(name string) {
	_, exists := s.snapshots[name]
	s.demand(!exists, "a snapshot is taken twice")
	s.snapshots[name] = s.data
}

// failingOver is a shop that the cluster takes off its node. For a few calls the records still name that as the master.
type failingOver struct {
	*shop
	calls int
}

func (f *failingOver) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	if f.calls == 0 {
		return f.shop.answer(to, request)
	}
	f.calls--
	switch request.(type) {
	case *v1.ShowGroupRequest:
		shown := f.shown()
		shown.Group.State = v1.GroupState_GROUP_STATE_STOPPING
		return shown, nil
	case *v1.ShowVolumeClusterRequest:
		g := f.records()
		g.Volumes = append(g.Volumes, &v1.SharedVolume{Name: "cache", Role: states.VolumeCache, Size: cacheSize})
		return &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{g}}, nil
	}
	if to.Volumes {
		return nil, errRefused
	}
	return f.shop.answer(to, request)
}

func TestPlanOutlastsAFailover(t *testing.T) {
	for calls := range 30 {
		s, request := newSimulation(t, serviceScenarios[0])
		s.model = &failingOver{shop: s.model.(*shop), calls: calls}
		if err := s.command(request); err != nil || !s.model.reached() {
			t.Errorf("a failover of %d calls: %v", calls, err)
		}
	}
}

// TestPauseOutlastsAFailedMount: the fault of a single resource is no fault of its group, and must be cleared, too.
func TestPauseOutlastsAFailedMount(t *testing.T) {
	upgrade := &v1.UpgradeServiceRequest{Name: "shop", To: "2"}
	s, request := newSimulation(t, scenario{request: upgrade, model: shopFor(running, nil)})
	shop := s.model.(*shop)
	shop.badMounts = 1
	if err := s.command(request); err != nil || shop.data.version != "2.0" || shop.leftover() != "" {
		t.Errorf("%v, %s: %v", err, shop.leftover(), s.record().GetRun())
	}
}
