package iodpb

import (
	"bytes"
	"slices"
)

// Volume returns the one with an identity, or nil.
func (s *StateResponse) Volume(id []byte) *VolumeState {
	i := slices.IndexFunc(s.GetVolumes(), func(v *VolumeState) bool {
		return bytes.Equal(v.GetTable().GetVolume(), id)
	})
	if i < 0 {
		return nil
	}
	return s.Volumes[i]
}

// Mirror returns the one with an identity, or nil.
func (v *VolumeState) Mirror(id []byte) *MirrorState {
	i := slices.IndexFunc(v.GetMirrors(), func(m *MirrorState) bool { return bytes.Equal(m.Id, id) })
	if i < 0 {
		return nil
	}
	return v.Mirrors[i]
}
