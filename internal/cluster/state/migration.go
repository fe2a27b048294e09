package state

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// PausedProtocol is the first in which the guests of all bundled types arrive paused.
const PausedProtocol = 3

// CancelProtocol is the first in which all members can cancel a migration or another operation.
const CancelProtocol = 3

// Cancelled is the reason of a migration or operation that was cancelled.
const Cancelled = "an administrator has cancelled it"

// Migrates says that a group is on its way to another node while it runs, or waits for its turn to go.
func Migrates(gs *pb.GroupStatus) bool {
	for _, book := range gs.GetInstances() {
		if book.GetMigratesTo() != "" {
			return true
		}
	}
	for _, on := range gs.GetNodes() {
		switch on.GetMigration().GetStep() {
		case pb.MigrationStep_MIGRATION_STEP_AWAIT, pb.MigrationStep_MIGRATION_STEP_SEND,
			pb.MigrationStep_MIGRATION_STEP_SENT:
			return true
		}
	}
	return false
}

// inTransit says that a member still has its part in a migration to do. Unlike [Migrates], it ignores lost nodes.
func inTransit(s *pb.State, gs *pb.GroupStatus) bool {
	for _, book := range gs.GetInstances() {
		if book.GetMigratesTo() != "" {
			return true
		}
	}
	for node, on := range gs.GetNodes() {
		if MemberOf(s, node) == nil {
			continue
		}
		switch on.GetMigration().GetStep() {
		case pb.MigrationStep_MIGRATION_STEP_AWAIT, pb.MigrationStep_MIGRATION_STEP_SEND:
			return true
		case pb.MigrationStep_MIGRATION_STEP_RECEIVE:
			if receiving(on) {
				return true
			}
		}
	}
	return false
}

// receiving: the node has the order to let an arrived guest run, and has not carried it out yet.
func receiving(on *pb.GroupOnNode) bool {
	for _, st := range on.GetResources() {
		if st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING {
			return true
		}
	}
	return on.GetReportedIntent() != on.GetIntent()
}

// mayHold refuses to freeze a group, or to begin its maintenance, during a migration. Nobody would take the next step,
// so the guest could stay paused on both nodes.
func (a *applier) mayHold(group string) *Refused {
	gs := a.s.GroupStatus[group]
	held := a.s.Groups[group].GetFrozen() || gs.GetFreeze() != nil
	if held || a.s.GetProtocol() < CancelProtocol || !inTransit(a.s, gs) {
		return nil
	}
	return refuse(CodeConflict, "group %s is migrating, and could stay paused if it were left alone now: wait until "+
		"that has ended, or run holdfast group cancel-migration %[1]s", group)
}

// cancelMigration leaves the orders in force, so that the migration ends as after any other failure: by what the
// monitors of both nodes find. Only one that has not been sent yet is simply dropped.
func (a *applier) cancelMigration(group string) *Refused {
	gs := a.s.GroupStatus[group]
	if gs == nil {
		return noGroup(group)
	}
	for _, node := range SortedKeys(gs.GetNodes()) {
		on := gs.Nodes[node]
		if on.GetMigration().GetStep() != pb.MigrationStep_MIGRATION_STEP_SEND {
			continue
		}
		if !on.Migration.Cancelled {
			a.s.NextIntent++
			on.Intent, on.Migration.Cancelled = a.s.NextIntent, true
			a.planChanged()
		}
		return nil
	}
	for _, key := range SortedKeys(gs.GetInstances()) {
		if book := gs.Instances[key]; book.GetMigratesTo() != "" {
			book.MigratesTo, book.Stayed, book.Waiting = "", Cancelled, ""
			a.planChanged()
			return nil
		}
	}
	if Migrates(gs) {
		return refuse(CodeConflict, "the migration of %s is just beginning or ending: try again in a moment", group)
	}
	return refuse(CodeConflict, "no migration of group %s is under way", group)
}
