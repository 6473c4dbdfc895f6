package values

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxName is the length of the longest name of a lock or a task, in bytes.
const MaxName = 512

// CheckName returns what is wrong with the name of a lock or a task, or nil. A name is 1 to 512 bytes of UTF-8 without control
// characters. It counts as it is, with every blank, comma and capital letter.
func CheckName(name string) error {
	switch {
	case name == "":
		return errors.New("a name must not be empty")
	case name == "." || name == "..":
		return fmt.Errorf("%q is not a valid name, because URL paths treat it as a directory", name)
	case len(name) > MaxName:
		return fmt.Errorf("the name %.40q… is longer than %d bytes", name, MaxName)
	case !utf8.ValidString(name):
		return fmt.Errorf("the name %q is not valid UTF-8; check the encoding of the terminal or file that it came from", name)
	case strings.HasPrefix(name, bom):
		return fmt.Errorf("the name %q starts with a byte-order mark; remove the mark from the file that the name came from", name)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("the name %q contains a control character, such as a newline", name)
	}
	return nil
}

// Names reads what a command line takes for one lock or several: names with commas between them. A blank beside a comma is refused,
// since it may stand in one name with a comma or between two names.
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
