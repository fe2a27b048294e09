// Package layout finds the disks for a volume: from a group's records and rules to
// new records, or to the reason why not. It also compiles records to the tables that
// iod serves.
//
// Every function returns new records and leaves those that it was given alone;
// whoever calls commits them. The same group and the same wish give the same answer.
//
//	Y1  no two subdisks overlap, and all lie within their disk's public region
//	Y2  two plexes of a volume share no disk, nor a domain that the volume's rules keep apart;
//	    columns share disks only where there are too few
//	Y3  a volume that grows keeps its rules, and what it has stays where it is
//	Y4  a refusal says what was needed and what there is
//	Y5  data moves by way of a successor: a plex to which everything is copied, and for which the former one goes
//	    when it is complete. The two may share disks and domains, as they are one copy in the end
//	Y6  a replicated volume changes only through its log: nothing deletes, renames, stops, shrinks, restores or moves
//	    it at one site
//	Y7  a run of a plex changes its tier by a shift: to free space with the same host, site and domains kept apart,
//	    on a disk that no other mirror uses. Any other change of the volume's plexes ends its shifts. What a
//	    plex has lost with a fast disk gets places by the same rules, and all of the plex is then copied anew
//	Y8  the space of a deleted volume counts as free, and is taken only if nothing else will do. A tier policy never
//	    takes it
//	Y9  new plexes get zones of their own as far as the disks allow, if the caller lends zones. No wish is refused for
//	    the sake of a zone
//
// [Check] holds Y1 and Y2 against any group. Layouts are those of Veritas
// Volume Manager: concat, stripe, mirror, mirror-stripe, and
// stripe-mirror, in which each column is a mirrored volume of its own, so that a
// lost disk costs one column and not a whole plex.
package layout
