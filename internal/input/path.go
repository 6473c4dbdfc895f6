package input

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// pathVariable matches $NAME and ${NAME}.
var pathVariable = regexp.MustCompile(`\$(?:\{([A-Za-z_][A-Za-z0-9_]*)\}|([A-Za-z_][A-Za-z0-9_]*))`)

// Path expands a path that no shell has processed: a leading ~/ becomes the home directory, $NAME
// and ${NAME} become the values of environment variables, and surrounding quotes are removed. A
// path that exists exactly as written is returned unchanged, and so is an empty one.
func Path(text string) (string, error) {
	if _, err := os.Lstat(text); err == nil || text == "" {
		return text, nil
	}

	path := values.Unquote(text)
	home := ""
	if path == "~" || strings.HasPrefix(path, "~/") || strings.HasPrefix(path, "~"+string(filepath.Separator)) {
		var err error
		if home, err = os.UserHomeDir(); err != nil {
			return "", fmt.Errorf("%q: cannot determine the home directory: %w", text, err)
		}
		path = path[1:]
	}

	missing := ""
	path = home + pathVariable.ReplaceAllStringFunc(path, func(variable string) string {
		value := os.Getenv(strings.Trim(variable, "${}"))
		if value == "" {
			missing = variable
		}
		return value
	})

	switch {
	case missing != "":
		return "", fmt.Errorf("%q: the environment variable %s is not set", text, missing)
	case path == "":
		return "", errors.New("the path is empty")
	case strings.HasPrefix(path, "~"):
		return "", fmt.Errorf("%q: ~user is not expanded; use the full path, or ./%s for a file with this name",
			text, path)
	}
	return path, nil
}
