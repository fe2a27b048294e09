package target

// knownSeeds of TestMirrorUnderChaos have once found something.
var knownSeeds = []uint64{
	260,            // a returning plex has old checksums
	396,            // a read is under way while the only disk forgets
	102,            // a second loss follows a reported one
	66051697930405, // the only disk forgets a write whose checksums a worker still takes
	66051697930332, // it forgets a write to a region whose copy had failed before
	66051697931119, // an old disk returns beside one that lacks a region
	66051697930923, // an old disk returns beside one whose map does not know yet that it is whole
	66051697931297, // a start tears the last good map of the only whole plex
	66051697931586, // a read in recovery finds one plex in service, which then forgets
}

// knownThinSeeds are the same for TestThinMirrorUnderChaos.
var knownThinSeeds = []uint64{
	49876268179117, // the only disk forgets a write of the last process, after recovery has passed its region
}
