//go:build !amd64

package xts

func fastEngines(*[KeySize]byte, int) []engine { return nil }
