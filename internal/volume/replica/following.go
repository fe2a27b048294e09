package replica

// Follows reports whether the volume's writes come from another site, and not from users here.
func (v *Volume) Follows() bool { return v.owner != nil && !v.owner.primary() }
