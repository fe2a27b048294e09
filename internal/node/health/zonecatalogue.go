package health

// Zones. The name of a condition about one zone is that zone.
var (
	zoneUnknown = define(kind{code: "zone-unknown", level: warns,
		text:   "the zone of {names} is not known, so nothing is proven to survive the loss of a zone",
		advice: "run holdfast zone set ZONE, with --node or --point"})
	zoneHoldsQuorum = define(kind{code: "zone-holds-quorum", level: warns,
		text:   "the loss of zone {name} would stop all groups: too few votes are left without {voters}",
		advice: "spread the nodes over three zones, or evenly over two with a coordination point in a third"})
	zoneNeeded = define(kind{code: "zone-needed", level: warns,
		text:   "at present the loss of zone {name} would stop all groups: {why}",
		advice: "bring the missing voters back; see holdfast quorum show",
		about:  "The layout is good, but nodes or coordination points of other zones are away."})
	zoneNoStandby = define(kind{code: "zone-no-standby", level: warns,
		text: "{group} would stay down if zone {name} were lost, with this reason: {why}",
		advice: "give it a node in another zone, or a database one copy in each zone; see " +
			"holdfast simulate --fail-zone {name}",
		serviceAdvice: "run holdfast service add-node {service} NODE, with a node of another zone; see " +
			"holdfast simulate --fail-zone {name}"})
	copiesInOneZone = define(kind{code: "zone-holds-copies", level: warns,
		text:          "no complete copy of {volumes} lies outside zone {part}",
		advice:        "put one into another zone, with holdfast plex add or holdfast volume move",
		serviceAdvice: "run holdfast service add-node {service} NODE, with a node of another zone",
		about:         "A copy that still catches up does not count."})
	copiesZoneUnknown = define(kind{code: "zone-of-copies-unknown", level: warns,
		text: "it is not known in which zones the copies of {volumes} lie",
		advice: "give each node a zone with holdfast zone set, and each disk of a SAN the domain site=ZONE with " +
			"holdfast dg set-disk",
		about: "A volume manager of an older release knows no zones either."})

	zoneKinds = []*kind{zoneUnknown, zoneHoldsQuorum, zoneNeeded, zoneNoStandby, copiesInOneZone, copiesZoneUnknown}
)

var (
	quorumSurvivesZone = claim{"quorum-survives-zone", "quorum survives the loss of zone {zone}"}
	groupSurvivesZone  = claim{"group-survives-zone", "{group} survives the loss of zone {zone}"}

	zonesKnown     = claim{"zones", "each node and each coordination point has a zone"}
	votesOutside   = claim{"zone-votes", "without zone {zone}, a majority of the voters answers and can write"}
	copiesOutside  = claim{"zone-copies", "the volumes of {group} have complete copies outside zone {zone}"}
	hasNodeOutside = claim{"zone-placement", "the planner would run {group} outside zone {zone}"}
)
