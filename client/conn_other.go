//go:build !unix

package client

const canProbe = false

func probeIdle(uintptr) bool { return false }
