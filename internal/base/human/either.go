package human

// Either is one of two words.
func Either(is bool, then, otherwise string) string {
	if is {
		return then
	}
	return otherwise
}
