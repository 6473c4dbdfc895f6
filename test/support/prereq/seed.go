package prereq

import (
	"flag"
	"os"
)

// SeedRapid makes the property tests of pgregory.net/rapid repeatable, which by default draw a new
// seed on every run. RAPID_SEED and -rapid.seed select another seed. TestMain calls it before the
// flags are parsed.
func SeedRapid() {
	if os.Getenv("RAPID_SEED") == "" {
		if err := flag.Set("rapid.seed", "1"); err != nil {
			panic(err)
		}
	}
}
