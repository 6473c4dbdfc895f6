package input

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// Names parses a comma-separated list of lock names from the command line. A space next to a comma
// is rejected as ambiguous: it could be part of a single name, or separate two names.
func Names(text string) ([]string, error) {
	names := strings.Split(text, ",")
	for i, name := range names {
		switch {
		case len(names) > 1 && name == "":
			return nil, errors.New("the comma-separated list contains an empty name")
		case len(names) > 1 && strings.TrimSpace(name) != name:
			return nil, fmt.Errorf("%q is ambiguous: for several locks remove the spaces, as in %q; for one name with a comma pass --one-name",
				text, joinTrimmed(names))
		case slices.Contains(names[:i], name):
			return nil, fmt.Errorf("%q is listed twice", name)
		}
		if err := values.CheckName(name); err != nil {
			return nil, err
		}
	}
	return names, nil
}

func joinTrimmed(names []string) string {
	trimmed := make([]string, len(names))
	for i, name := range names {
		trimmed[i] = strings.TrimSpace(name)
	}
	return strings.Join(trimmed, ",")
}
