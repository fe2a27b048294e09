package health

import v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"

// The promise that another site can take a group over, its evidence, and all that may speak against that.

var (
	siteTakesOver = claim{"site-takes-over", "site {site} can take {group} over"}

	getsTicket = claim{"site-ticket", "the ticket of {group} can go to site {site}"}
	canStart   = claim{"site-start", "a node of site {site} has room for {group}, and all that it needs"}
	isCurrent  = claim{"site-copy", "the replicas of {group} are usable and current at site {site}"}
	hasAllData = claim{"site-data", "all volumes that {group} uses at either site are in its replicas"}
	canUseData = claim{"site-access", "site {site} has devices for those volumes, and programs for their data"}
	wasTried   = claim{"site-drill", "a drill has started {group} at site {site} with today's configuration"}
	needsNoOne = claim{"site-automatic", "site {site} would take {group} over by itself, and lose no flushed write"}

	// checkedBySite are the items that only the site itself can see.
	checkedBySite = []claim{canStart, isCurrent, hasAllData, canUseData, wasTried}
	// neededForMove are those without which a planned move is refused.
	neededForMove = []claim{getsTicket, canStart, isCurrent, hasAllData, canUseData}
)

// An Objection is a kind of finding.
type Objection struct {
	code    string
	against claim
	makes   v1.Assurance
	text    string
}

// objections by their codes.
var objections = map[string]*Objection{}

func objection(code string, against claim, makes v1.Assurance, text string) *Objection {
	objections[code] = &Objection{code, against, makes, text}
	return objections[code]
}

// The objections. {why} is the reason that a core has given.
var (
	TicketStays = objection("ticket-stays", getsTicket, broken, "{why}")

	NoNode     = objection("no-node", canStart, broken, "{why}")
	Crowded    = objection("crowded", canStart, unproven, "{why}")
	MayVeto    = objection("may-veto", canStart, unproven, "its preonline may veto the start")
	NotChecked = objection("node-unchecked", canStart, unproven, "{node} has yet to check what {resource} needs")

	ReplicaOffline = objection("replica-offline", isCurrent, broken, "{resource} is not online")
	ReplicaUnready = objection("replica-unready", isCurrent, broken,
		"replica {replica}: {why}; see holdfast replica status there")
	ReplicaBehind = objection("replica-behind", isCurrent, broken, "{why}")

	ReplicaSilent = objection("replica-silent", hasAllData, unproven, "replica {replica} has yet to answer")
	RoleDisabled  = objection("role-disabled", hasAllData, broken,
		"its ReplicaPrimary {resource} does not start with the group: enable it")
	RoleMissing = objection("role-missing", hasAllData, broken,
		"{group} lacks a ReplicaPrimary for a replica that it has at site {holder}: add one")
	Unreplicated = objection("volume-unreplicated", hasAllData, broken,
		"volume {volume} is in no replica of the group: add it with holdfast replica add")
	ForeignData = objection("foreign-data", hasAllData, unproven, "no replica is known to copy {source}")
	Unused      = objection("volume-unused", hasAllData, unproven,
		"no resource names volume {volume}, which the group uses at site {holder}")

	Unattached = objection("volume-unattached", canUseData, broken,
		"nothing attaches volume {volume} there: add a Volume resource, or run holdfast volume attach {volume} there")
	OtherFormat = objection("other-format", canUseData, broken,
		"{resource}: its data need {format}, and {node} has only {supported}")
	FormatUnknown = objection("format-unknown", canUseData, unproven,
		"{resource}: its programs were not compared with its data")

	DrillFailed  = objection("drill-failed", wasTried, broken, "its last drill has failed: {why}")
	NeverDrilled = objection("never-drilled", wasTried, unproven,
		"no drill has started it there: run holdfast site drill {group}")
	DrillOutdated = objection("drill-outdated", wasTried, unproven,
		"the configuration has changed since its last drill: run holdfast site drill {group}")
	DrillPartial = objection("drill-partial", wasTried, unproven, "its last drill has left out {resource}")

	NeedsPerson = objection("needs-person", needsNoOne, broken, "{why}")
)
