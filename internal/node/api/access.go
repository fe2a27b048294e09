package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Who may do what. This is the only place where that is decided: one row per
// procedure, and a procedure without a row is the administrator's.

// Caller is who is at the other end of a connection, as its listener knows.
type Caller struct {
	// User is the name of the system user or of the certificate's holder.
	User string
	// Trusted is root, the daemon's own user, or a node: an administrator.
	Trusted bool
	// Who, for people: "root", "user alice", "node n2".
	Who string
	// From is where the caller is: "n1" for a socket there, else an address.
	From string
	// Session: the caller has signed in to the console.
	Session bool
	// Node: the caller is another node of the cluster.
	Node bool
	// AtMost limits the role of a caller from another site, even of its root. Unset: there is no limit.
	AtMost v1.Role

	// What door has found out: the caller is a user of the cluster, and an administrator of all of it.
	known, administrator bool
	// again asks the listener anew, since a certificate may be revoked during a call. Nil for the trusted
	// without a session.
	again func() Caller
}

// below says whether the limit of the caller's site withholds a role.
func (c Caller) below(role v1.Role) bool {
	return c.AtMost != v1.Role_ROLE_UNSPECIFIED && c.AtMost < role
}

// Root is a caller on this machine that may do everything.
func Root(*http.Request) Caller { return Caller{Trusted: true, Who: "root", From: "this machine"} }

type callerKey struct{}

func callerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// scope of a procedure: what a role must be given for.
type scope int

const (
	cluster scope = iota // the whole cluster
	group                // the group that the request is about, or the cluster
	someone              // anything at all: every configured user
)

type permission struct {
	role  v1.Role
	scope scope
}

const (
	guest         = v1.Role_ROLE_GUEST
	operator      = v1.Role_ROLE_OPERATOR
	administrator = v1.Role_ROLE_ADMINISTRATOR
)

// permissions by service and method.
var permissions = map[string]permission{
	"ClusterService/Status":   {guest, someone},
	"ClusterService/Show":     {guest, someone},
	"ClusterService/Set":      {administrator, cluster},
	"ClusterService/Security": {guest, cluster},
	"ClusterService/Rotate":   {administrator, cluster},
	"ClusterService/Seed":     {administrator, cluster},
	"ClusterService/Destroy":  {administrator, cluster},
	"ClusterService/Backup":   {administrator, cluster},
	"ClusterService/Snapshot": {guest, cluster},

	"ClusterService/Acknowledge": {operator, cluster},

	"ClusterService/Certify":   {administrator, cluster},
	"ClusterService/Readdress": {administrator, cluster},

	"UserService/List":        {administrator, cluster},
	"UserService/Set":         {administrator, cluster},
	"UserService/Delete":      {administrator, cluster},
	"UserService/Certificate": {administrator, cluster},
	"UserService/Whoami":      {guest, someone},

	"SignInService/Ticket":      {guest, someone},
	"SignInService/SetPassword": {administrator, cluster},

	"StatusService/Watch":   {guest, someone},
	"HistoryService/Query":  {guest, cluster},
	"DocumentService/Parse": {guest, someone},
	"DocumentService/Print": {guest, someone},

	"ClusterFSService/List":  {guest, cluster},
	"ClusterFSService/Watch": {guest, cluster},
	"ContentService/ShowFS":  {guest, cluster},
	"LockspaceService/Watch": {guest, cluster},

	// What volumes.go passes on to vold. Changes are an administrator's.
	"DiskGroupService/List":        {guest, cluster},
	"DiskGroupService/Show":        {guest, cluster},
	"DiskGroupService/ShowCluster": {guest, cluster},
	"TaskService/List":             {guest, cluster},
	"ReplicaService/List":          {guest, cluster},
	"SiteService/List":             {guest, cluster},
	"DiskService/List":             {guest, cluster},
	"SnapshotService/List":         {guest, cluster},
	"DiskGroupService/History":     {guest, cluster},
	"VolumeService/List":           {guest, cluster},
	"VolumeService/Show":           {guest, cluster},
	"VolumeService/ListDeleted":    {guest, cluster},
	"VolumeService/ListSets":       {guest, cluster},
	"VolumeKeyService/List":        {operator, cluster}, // it runs the key commands of all nodes
	"TaskService/Watch":            {guest, cluster},
	"PathService/List":             {guest, cluster},
	"TierService/Show":             {guest, cluster},
	"SnapshotService/Diff":         {guest, cluster},
	"ReplicaService/Show":          {guest, cluster},
	"MessageService/Status":        {guest, cluster},
	"LoadService/Advise":           {guest, cluster},
	"VolumeService/Largest":        {guest, cluster},

	// These commands are root's in a shell.
	"MachineService/PreviewCommand":   {administrator, cluster},
	"MachineService/StartCommand":     {administrator, cluster},
	"MachineService/GetCommand":       {administrator, cluster},
	"MachineService/InterruptCommand": {administrator, cluster},
	"MachineService/CheckMountPoint":  {administrator, cluster},
	"MachineService/Usage":            {guest, cluster},
	// Logs may hold secrets that Holdfast does not recognize.
	"MachineService/DaemonLog":   {administrator, cluster},
	"MachineService/ResourceLog": {operator, group},
	// Whoever sits at a guest's keyboard can boot it into a shell.
	"MachineService/OpenGuest":  {administrator, group},
	"MachineService/ReadGuest":  {administrator, group},
	"MachineService/WriteGuest": {administrator, group},

	"NodeService/List":            {guest, someone},
	"NodeService/Show":            {guest, someone},
	"NodeService/Freeze":          {operator, cluster},
	"NodeService/Unfreeze":        {operator, cluster},
	"NodeService/Stop":            {administrator, cluster},
	"NodeService/Evacuate":        {operator, cluster},
	"NodeService/SetLoad":         {operator, cluster},
	"NodeService/Silence":         {operator, cluster},
	"NodeService/Add":             {administrator, cluster},
	"NodeService/Invite":          {administrator, cluster},
	"NodeService/ListInvitations": {administrator, cluster},
	"NodeService/Withdraw":        {administrator, cluster},
	"NodeService/Remove":          {administrator, cluster},

	"GlobalService/List":         {guest, someone},
	"GlobalService/Invite":       {administrator, cluster},
	"GlobalService/Join":         {administrator, cluster},
	"GlobalService/Remove":       {administrator, cluster},
	"GlobalService/SetAddresses": {administrator, cluster},
	"GlobalService/SetRole":      {administrator, cluster},
	"GlobalService/Switch":       {operator, group},
	"GlobalService/Drill":        {operator, group},
	"GlobalService/CancelDrill":  {operator, group},
	"GlobalService/ListDrills":   {guest, someone},
	"GlobalService/RunPlan":      {administrator, cluster},
	"GlobalService/SteerPlan":    {administrator, cluster},
	"GlobalService/ListPlans":    {operator, cluster},
	"GlobalService/Yield":        {administrator, group},
	"GlobalService/Takeover":     {administrator, group},

	// runs.go asks for more, by the kind of the run.
	"RunService/Plan":   {operator, someone},
	"RunService/Start":  {operator, someone},
	"RunService/Cancel": {operator, someone},
	"RunService/Get":    {guest, someone},
	"RunService/List":   {guest, someone},

	"LinkService/List": {guest, someone},

	"FootprintService/Get": {guest, cluster},

	"QuorumService/Show":      {guest, someone},
	"QuorumService/Change":    {administrator, cluster},
	"QuorumService/Watch":     {guest, someone},
	"QuorumService/SetPaths":  {administrator, cluster},
	"QuorumService/TryPoint":  {administrator, cluster},
	"QuorumService/ListZones": {guest, someone},
	"QuorumService/SetZone":   {administrator, cluster},

	"FenceService/List":        {guest, cluster},
	"FenceService/History":     {guest, cluster},
	"FenceService/Test":        {operator, cluster},
	"FenceService/ConfirmDown": {administrator, cluster},

	"GroupService/List":    {guest, someone},
	"GroupService/Show":    {guest, group},
	"GroupService/Online":  {operator, group},
	"GroupService/Offline": {operator, group},
	"GroupService/Switch":  {operator, group},
	"GroupService/Migrate": {operator, group},

	"GroupService/CancelMigration": {operator, group},

	"GroupService/Freeze":   {operator, group},
	"GroupService/Unfreeze": {operator, group},
	"GroupService/Clear":    {operator, group},
	"GroupService/Flush":    {operator, group},
	"GroupService/Enable":   {operator, group},
	"GroupService/Disable":  {operator, group},
	// A wrong word here runs the group twice.
	"GroupService/AutoEnable":     {administrator, group},
	"GroupService/SetSwitching":   {operator, group},
	"GroupService/SetMaintenance": {operator, group},
	"GroupService/Forecast":       {guest, group},
	"GroupService/Dependencies":   {guest, someone},
	"GroupService/Drill":          {operator, group},

	"ResourceService/List":    {guest, someone},
	"ResourceService/Show":    {guest, group},
	"ResourceService/Online":  {operator, group},
	"ResourceService/Offline": {operator, group},
	"ResourceService/Probe":   {operator, group},
	"ResourceService/Clear":   {operator, group},
	"ResourceService/Action":  {operator, group},

	"ResourceService/ClearAdminWait": {operator, group},

	// A note can decide which copy is promoted.
	"NodeAttributeService/List": {guest, cluster},
	"NodeAttributeService/Set":  {administrator, cluster},

	"SignalService/List":  {guest, someone},
	"SignalService/Set":   {operator, cluster},
	"SignalService/Clear": {operator, cluster},

	"RecipeService/List":         {guest, someone},
	"RecipeService/ListServices": {guest, someone},
	"RecipeService/ShowService":  {guest, someone},
	"RecipeService/Create":       {administrator, cluster},
	"RecipeService/Test":         {operator, group},
	"RecipeService/Delete":       {administrator, cluster},
	"RecipeService/GetRun":       {guest, someone},
	"RecipeService/ListRuns":     {guest, someone},
	"RecipeService/CancelRun":    {operator, someone}, // and only one's own

	"RecipeService/ListPool":       {guest, someone},
	"RecipeService/AddToPool":      {administrator, cluster},
	"RecipeService/RemoveFromPool": {administrator, cluster},
	"RecipeService/TakeFromPool":   {administrator, cluster},

	"BackupService/Show": {guest, group},
	"BackupService/List": {guest, group},
	// Only operations make these calls.
	"BackupService/Work":        {administrator, cluster},
	"BackupService/GetProgress": {administrator, cluster},

	"TypeService/List": {guest, someone},
	"TypeService/Show": {guest, someone},

	// Of a group's administrator only groups of its own are taken; see groupsOf.
	"ConfigService/Apply":  {administrator, group},
	"ConfigService/Export": {guest, cluster},
	"ConfigService/Diff":   {guest, cluster},

	"ConfigService/History":  {guest, cluster},
	"ConfigService/Rollback": {administrator, cluster},

	"EventService/List":   {guest, someone},
	"EventService/Follow": {guest, someone},

	"NotifierService/List": {guest, cluster},
	"NotifierService/Test": {operator, cluster},

	"MapService/Show": {guest, cluster},

	"ExplainService/Group":      {guest, group},
	"ExplainService/Resource":   {guest, group},
	"ExplainService/Node":       {guest, someone},
	"ExplainService/Event":      {guest, someone},
	"SimulateService/Simulate":  {guest, someone},
	"OperationService/List":     {guest, someone},
	"OperationService/Get":      {guest, someone},
	"OperationService/Cancel":   {operator, group},
	"OperationService/Rehearse": {guest, cluster},
	"OperationService/Watch":    {guest, someone},
}

func procedureName(spec connect.Spec) string {
	return strings.TrimPrefix(spec.Procedure, "/holdfast.v1.")
}

func permissionFor(procedure string) permission {
	if p, ok := permissions[procedure]; ok {
		return p
	}
	return permission{administrator, cluster}
}

// access is the interceptor that enforces the table.
type access struct{ s *server }

func (a *access) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, err := a.admit(ctx, req.Spec(), req.Any())
		if err != nil {
			return nil, err
		}
		if err := a.s.noteReason(ctx, req); err != nil {
			return nil, err
		}
		done, err := a.s.takeTurn(ctx, req.Spec())
		if err != nil {
			return nil, err
		}
		defer done()
		resp, err := next(ctx, req)
		if err != nil {
			// Daemons repeat what fails, and report it themselves.
			name := procedureName(req.Spec())
			ofDaemon := strings.HasPrefix(name, "MonitorService/") || name == "ClusterFSService/Change" ||
				name == "LockspaceService/Change"
			matters := audit.Changes(req) ||
				name == "RunService/Plan" && connect.CodeOf(err) == connect.CodePermissionDenied
			if matters && !ofDaemon && !fromAgent(ctx, req) && !errors.As(err, new(ofVold)) {
				a.s.noteMishap(ctx, auditOf(ctx, req.Spec(), req.Any()), err)
			}
			return nil, err
		}
		if req.Spec().Procedure != apiserver.ConfigServiceExportProcedure { // which decides that itself
			hideSecrets(resp.Any().(proto.Message))
		}
		return resp, nil
	}
}

// hideSecrets in an answer (S5). Its parts may belong to the state, so they are replaced and not changed.
func hideSecrets(answer proto.Message) {
	if carrier, ok := answer.(*apiclient.AnyMessage); ok {
		answer = carrier.Message
	}
	if hidden := secret.Hide(answer); hidden != answer {
		proto.Reset(answer)
		proto.Merge(answer, hidden)
	}
}

func (a *access) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func (a *access) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		// No stream is given for a group, so no request is needed to decide.
		ctx, err := a.admit(ctx, conn.Spec(), nil)
		if err != nil {
			return err
		}
		return next(ctx, conn)
	}
}

func auditOf(ctx context.Context, spec connect.Spec, request any) *audit.Call {
	caller := callerOf(ctx)
	message, _ := request.(proto.Message) // a stream is admitted without it
	return audit.Describe(caller.Who, caller.From, procedureName(spec), message)
}

// A denial is a refusal whose event needs only a part of its message.
type denial struct {
	error
	why string
}

func (d denial) Unwrap() error { return d.error }

// Needs says who may call a procedure such as "GroupService/Switch", for the reference of the API.
func Needs(procedure string) string {
	if slices.Contains(betweenDaemons, procedure) {
		return "only daemons"
	}
	p := permissionFor(procedure)
	return terms.RoleName(p.role) + map[scope]string{group: " of the group", someone: " of any group"}[p.scope]
}

// admit a call, or say why not.
func (a *access) admit(ctx context.Context, spec connect.Spec, request any) (context.Context, error) {
	if spec.IdempotencyLevel != connect.IdempotencyNoSideEffects {
		ctx = context.WithValue(ctx, auditKey{}, auditOf(ctx, spec, request))
	}
	caller, need := callerOf(ctx), permissionFor(procedureName(spec))
	if caller.below(need.role) {
		err := fail(CodeRole, "an administrator at that site can allow it with holdfast site set SITE --role",
			"%s may not do this: that needs the role %s, and its site is only %s there",
			caller.Who, terms.RoleName(need.role), terms.RoleName(caller.AtMost))
		a.s.noteMishap(ctx, auditOf(ctx, spec, request), err)
		return nil, err
	}
	if caller.below(administrator) && spec.Procedure == apiserver.SignInServiceTicketProcedure {
		return nil, fail(CodeRole, "sign in at that site", "a session of the console would not keep the site's role")
	}
	if caller.Trusted && !caller.Session {
		return ctx, nil
	}
	st, err := a.s.b.State(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	if err := allowed(st, caller, need, request); err != nil {
		a.s.noteMishap(ctx, auditOf(ctx, spec, request), err)
		return nil, err
	}
	return context.WithValue(ctx, recheckKey{}, func(st *statepb.State) error {
		return allowed(st, caller.again(), need, request)
	}), nil
}

type recheckKey struct{}

// stillAllowed judges a call that lasts by a newer state.
func stillAllowed(ctx context.Context, st *statepb.State) error {
	if recheck, ok := ctx.Value(recheckKey{}).(func(*statepb.State) error); ok {
		return recheck(st)
	}
	return nil
}

func allowed(st *statepb.State, caller Caller, need permission, request any) error {
	if caller.Trusted {
		return nil
	}
	u := st.GetUsers()[caller.User]
	if u == nil {
		return fail(CodeNotAllowed, "an administrator adds users with: holdfast user add NAME --role ROLE",
			"%s is not a user of this cluster", cmp.Or(accountOf(caller.Who), "the caller"))
	}
	if may(st, u, need, request) {
		return nil
	}
	role := terms.RoleName(need.role)
	where := map[scope]string{cluster: " in the cluster", group: " of the group or in the cluster"}[need.scope]
	why := fmt.Sprintf("that needs the role %s, and %s is %s", role+where, u.GetName(), terms.RolesOf(u))
	next := "an administrator can give it with: holdfast user add " + u.GetName() + " --role " + role
	return denial{fail(CodeRole, next, "user %s may not do this: %s", u.GetName(), why), why}
}

// may says whether a user has a role for what a request is about.
func may(st *statepb.State, u *v1.User, need permission, request any) bool {
	if u.GetRole() >= need.role {
		return true
	}
	switch need.scope {
	case someone:
		return len(u.GetGroups()) > 0
	case group:
		groups, ok := groupsOf(st, request)
		return ok && len(groups) > 0 && !slices.ContainsFunc(groups, func(g string) bool { return u.GetGroups()[g] < need.role })
	}
	return false
}

// groupsOf a request: what it is about is nothing but these groups.
func groupsOf(st *statepb.State, request any) (groups []string, ok bool) {
	if a, isApply := request.(*v1.ApplyRequest); isApply {
		d := a.GetDocuments()
		if a.GetPrune() || d.GetCluster() != nil || len(d.GetNodes())+len(d.GetTypes()) > 0 {
			return nil, false
		}
		for _, g := range d.GetGroups() {
			if st.GetGroups()[g.GetName()] == nil {
				return nil, false // to make a group is for the cluster's administrator
			}
			groups = append(groups, g.GetName())
		}
		return groups, true
	}
	if r, named := request.(interface{ GetGroup() string }); named && r.GetGroup() != "" {
		return append([]string{r.GetGroup()}, alsoActed(st, request)...), true
	}
	r, named := request.(interface{ GetResource() string })
	if !named {
		return nil, false
	}
	for _, name := range state.SortedKeys(st.GetGroups()) {
		for _, one := range st.GetGroups()[name].GetResources() {
			if one.GetName() == r.GetResource() {
				groups = append(groups, name)
			}
		}
	}
	return groups, true
}

// alsoActed are the further groups that an operation with propagate acts on.
func alsoActed(st *statepb.State, request any) []string {
	switch r := request.(type) {
	case *v1.OnlineGroupRequest:
		if r.GetPropagate() {
			return relatives(st.GetGroups(), r.GetGroup(), true, false)
		}
	case *v1.OfflineGroupRequest:
		if r.GetPropagate() {
			return relatives(st.GetGroups(), r.GetGroup(), false, true)
		}
	case *v1.SwitchGroupRequest:
		if r.GetPropagate() {
			return relatives(st.GetGroups(), r.GetGroup(), true, true)
		}
	}
	return nil
}

// echoed makes a part of a request that was not checked yet fit for a message.
func echoed(text string) string {
	text = printable.Line(text)
	if r := []rune(text); len(r) > objectMax {
		return string(r[:objectMax]) + "…"
	}
	return text
}

const objectMax = 120
