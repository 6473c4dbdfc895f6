package values

import (
	"errors"
	"fmt"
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
