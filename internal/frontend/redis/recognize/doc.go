// Package recognize finds out what a Lua script does without running it, so that the Redis frontend
// can replace the common lock scripts with one lock table command. It knows two shapes: a script
// that acquires, renews or releases one key ([SingleKey]), and a loop that renews or releases each of
// its keys ([PerKey]).
//
// Both analyses are conservative. They give up on any construct whose result they cannot be sure of,
// and the interpreter then runs the script.
package recognize
