package prereq

import (
	"flag"
	"runtime"
	"strconv"
)

// Parallel runs at least n parallel tests at once, unless -parallel is given. The TestMain of a package
// whose tests mostly wait calls it, because the default is the number of processors.
func Parallel(n int) {
	flag.Parse()
	isGiven := false
	flag.Visit(func(f *flag.Flag) { isGiven = isGiven || f.Name == "test.parallel" })
	if !isGiven {
		_ = flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // the value is a number
	}
}
