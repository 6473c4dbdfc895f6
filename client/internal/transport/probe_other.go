//go:build !unix

package transport

const canProbe = false

func probeIdle(uintptr) bool { return false }
