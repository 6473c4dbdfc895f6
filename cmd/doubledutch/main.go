// Command doubledutch is the DoubleDutch lock server and its command-line client.
package main

import "github.com/doubledutch-lock/doubledutch/internal/cli"

// buildVersion is set by the linker in release builds.
var buildVersion string

func main() { cli.Main(buildVersion) }
