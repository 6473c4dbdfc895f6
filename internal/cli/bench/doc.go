// Package bench implements "doubledutch bench", the command line of package loadgen.
package bench
