package cmdutil

import (
	"fmt"
	"reflect"
	"strconv"

	"github.com/alecthomas/kong"
)

// maxRevision is the server's upper bound for the revision of a task.
const maxRevision uint64 = 1<<53 - 1

// decodeRevision decodes a *uint64 flag with the tag type:"revision".
func decodeRevision(ctx *kong.DecodeContext, target reflect.Value) error {
	text, err := PopText(ctx)
	if err != nil {
		return err
	}

	n, err := ParseNumber(text, maxRevision)
	if err != nil || n == 0 {
		return fmt.Errorf("%.40q is not a whole number from 1 to %d; use a number that grows with each build, not a commit hash",
			text, maxRevision)
	}
	target.Set(reflect.ValueOf(&n))
	return nil
}

// FormatRevision formats a revision, or returns "" if there is none.
func FormatRevision(revision uint64) string {
	if revision == 0 {
		return ""
	}
	return strconv.FormatUint(revision, 10)
}
