// Package readme runs the examples in the README, the manual and examples/, and checks their output
// and the manual's links. Package document describes the format of runnable blocks.
package readme
