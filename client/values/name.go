package values

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxName is the maximum length of a lock or task name, in bytes.
const MaxName = 512

// CheckName validates the name of a lock or task. A name is 1 to 512 bytes of UTF-8 without control
// characters. Names are not normalized: spaces, commas and case are significant.
func CheckName(name string) error {
	switch {
	case name == "":
		return errors.New("a name must not be empty")
	case name == "." || name == "..":
		return fmt.Errorf("%q is not a valid name, because URL paths treat it as a directory", name)
	case len(name) > MaxName:
		return fmt.Errorf("the name %.40q… is longer than %d bytes", name, MaxName)
	case !utf8.ValidString(name):
		return fmt.Errorf("the name %q is not valid UTF-8; check the encoding of the terminal or file that it came from",
			name)
	case strings.HasPrefix(name, bom):
		return fmt.Errorf("the name %q starts with a byte-order mark; remove the mark from the file that the name came from",
			name)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("the name %q contains a control character, such as a newline", name)
	}
	return nil
}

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
		if err := CheckName(name); err != nil {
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
