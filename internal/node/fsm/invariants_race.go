//go:build race

package fsm

const isRaceBuild = true
