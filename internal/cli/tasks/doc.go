// Package tasks implements the "task" commands. Flags declares the options that "task claim" and "run"
// share.
package tasks
