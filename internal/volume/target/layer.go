package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// A Layer takes the requests of users after the limits, in place of the table's root. A change of tables does not wait
// for what the layer has, only for what that has passed on.
type Layer interface {
	Submit(r *block.Request)
}

// SetLayer sets the layer for the requests that begin from now on. With nil they go straight to the root.
func (v *Volume) SetLayer(l Layer) {
	if l != v.layer {
		v.layer = l
		v.layers = v.layers + 1
		v.former = v.former + v.layered
		v.layered = 0
	}
}

// SubmitBelow takes a request of a layer to the root. It is held while the table changes, and has no limits.
func (v *Volume) SubmitBelow(r *block.Request) { v.submit(r, true) }

// Bypassed reports whether requests of users are under way that the present layer has not seen.
func (v *Volume) Bypassed() bool { return v.bypassing+v.former > 0 }

// LayerChanged reports that the state of the volume's layer is worth a look.
type LayerChanged struct{}

func (LayerChanged) event() {}

// ReplicaNews comes from the replica whose log the volume is.
type ReplicaNews struct{ Code, Text string }

func (ReplicaNews) event() {}
