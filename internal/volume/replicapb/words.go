package replicapb

// BunkerReason is the text of the flaw that every bunker has.
const BunkerReason = "it is a bunker, and has no volumes"
