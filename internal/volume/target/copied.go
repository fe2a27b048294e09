package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// Copied returns the ranges in which a plex has its mirror's data for certain, however old, by the content of its own
// map. begun is that of its table. known is false if the map is none, or that of an earlier beginning.
func Copied(area []byte, mirror ID, plex uint32, begun uint64) (ranges block.Spans, known bool) {
	if plex >= maxPlexes {
		return nil, false
	}
	im, err := parseMap(area, mirror)
	if err != nil || (im.known|im.inService)&(1<<plex) == 0 || im.begun[plex] != begun+1 {
		return nil, false
	}
	lack := im.planes[plex].resized(im.regions)
	lack.or(im.planes[planeRecovery]) // what the mirror has grown by is only there
	// The mirror may have grown since, within its last region.
	for r := range im.regions - 1 {
		if !lack.has(r) {
			ranges = ranges.With(r*int64(im.region), (r+1)*int64(im.region))
		}
	}
	return ranges, true
}
