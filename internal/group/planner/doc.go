// Package planner decides what the cluster wants next of its groups: on which
// node each one shall be online, which resources shall be down, which trigger
// programs are run, how far the operations of administrators are, and why.
//
// [Plan] is a pure function of the replicated state. The leader calls it each
// time State.plan_revision has moved, or the cluster's clock has reached what it returned last, and proposes what it
// returns; apply (package state) numbers orders, decisions, events and triggers, or refuses the whole plan when the
// state has moved on, and then it is planned again. All memory is in the state: each instance of a group has a notebook
// ([statepb.Instance]), replaced by GroupChange, and whatever takes several steps is written there, so that any leader
// goes on with it. [Explain], [Forecast] and [Simulate] run the same function on copies.
//
// A failover group has one instance, a parallel group one on each node, a
// hybrid group one in each zone. A [model.Group] is a group during one pass, a [model.Instance]
// one of its instances, a [model.Spot] one instance on one node. Everything below the level of the group is
// decided per instance, of the nodes of that instance only: an instance that
// fails, moves or waits concerns no other one. Operations are on groups and are
// carried out by the instances that they concern (opparts.go).
//
// A pass has three phases, each of which goes through all groups in one order ([model.Pass.inOrder]): those that may
// displace others first, children before their parents.
//
//	review   what runs where, what is broken, and what goes offline because of that (review.go)
//	act      operations, and places for what shall be online and is not (operations.go, place.go, moves.go)
//	finish   what is still without a place says why, as all the others stand by then; everything is written down
//
// There is one place where an instance is ordered online ([orders.Bring], by way of [arrive]), one where it is ordered
// offline ([orders.GoOff], by way of [orders.TakeOff]), and one where a node is judged ([placement.Reject]). What
// instances take of their nodes is added up in one [room.Ledger], in which those that are placed later in a pass see
// those before them.
//
// What the planner relies on:
//
//   - GroupStatus.nodes has a place for each member of the system list and for
//     each evicted or detached node that is not yet proven to have stopped, and loses it on
//     proof or clean leave; a place is new after each start of its node;
//   - reported_intent reaches intent only with or after the resource states
//     and activities that this order causes;
//   - a resource that is wanted online, is merely offline and shows no activity
//     will not be started by that order any more: guard has stopped it;
//   - agents follow wants as levels: they bring resources online and offline in
//     order of dependency, restart in place, clean, and leave alone what has faulted, what waits for
//     an administrator, and what somebody took offline on purpose until there is another order for it;
//   - a run of a trigger that an instance waits for stays in the state until a plan has seen it, and ends with its node.
//
// What it keeps; the labels reappear in comments and tests:
//
//	P1  at most one node of an instance is ordered online at any time (but for the moment in which nodes were moved
//	    between the zones of a hybrid group: then all but one are ordered offline at once)
//	P2  a node is ordered online only when every other node of the instance is clear of the group: a member that has probed it,
//	    has confirmed its newest order and runs nothing of it; or no member, and proven to have stopped; or by an administrator's
//	    word. (Where it has been ordered online ever since, a fresh order needs only that nothing is known to run elsewhere)
//	    An instance that moves while it runs keeps its order on the source until that says that it has gone
//	    A paused copy runs nothing: the plan that orders one node to receive it takes the order from the other one
//	P3  equal states give equal plans, and a plan changes no state that it is given
//	P4  the plan made from a state to which its own plan has been applied is nil; where groups depend on each other, after
//	    two plans for each level of depth at most, and after two where they compete for room
//	P5  nothing is ordered of a frozen group but its stop on a machine that shuts down; no group comes to a frozen or
//	    leaving node
//	P6  within one failover episode (until the group is online, or an administrator orders it online, or clears its faults
//	    by an attribute of the group) a node is tried once, and the same node again only as often as onlineRetryLimit says
//	P7  every order comes with a decision that says why, and every operation ends with a sentence
//	P8  a group is ordered to a node only where the groups that it depends on are online as the dependency says, with
//	    all their resources, or gone (depends.go); a group that others require firmly goes offline after them, frozen
//	    ones excepted
//	P9  no group is ordered to a node where its load or its prerequisites, with those of all that are there or on their
//	    way, are more than the node has to give
//	P10 a leader group is ordered to a node where it does not lead only by a ballot that opened when all nodes were
//	    clear of it. Unless a person accepts the loss, that node has the newest data of all bids, and the bids are
//	    enough for the promise of the group's replication (packages election and ballot)
//	P11 while the record of a leader names holders, each commit that it has acknowledged is on one of them; no two
//	    promotions are ordered with the same generation (package ballot)
//	P12 a global group is ordered to start only while this site has its ticket, and is stopped while another has it
//	    (global.go)
//	P13 startsAfter delays a start or a stop only while agents are at work on the other group, and prefersNodeOf only
//	    ranks nodes: neither keeps a group down, takes one offline, or brings one to a node that is not eligible
//	    (hints.go)
//	P14 groups that compete for room come to rest: a group pushes off only those that it outranks, and parents that
//	    give way to it. A group leaves the same node at most twice for one that gains nothing by it
//	    (placement/displace.go, model/madeway.go)
//
// Each of its parts imports only those before it: model, placement, orders, election, refusal and migration. This
// package has the phases of a pass, and the explanations and simulations.
package planner
