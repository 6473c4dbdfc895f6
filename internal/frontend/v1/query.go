package v1

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// params maps the query parameters of a route to their readers. A nil reader ignores the parameter.
// A reader's error continues a sentence, as in "must be a number".
type params map[string]func(value string) error

// otherParams is the key for all unlisted parameters. Without it, they are rejected.
const otherParams = "*"

// readQuery reads the query of a request, and rejects repeated parameters.
func readQuery(call *call, known params) error {
	query, err := call.Query()
	for name, values := range query {
		read, ok := known[name]
		if !ok {
			read, ok = known[otherParams]
		}
		switch {
		case !ok:
			return apierr.InvalidField(httpserver.Truncate(name),
				"Unknown parameter "+httpserver.QuoteTruncated(name)+".")
		case read == nil:
			continue
		case len(values) > 1:
			return apierr.InvalidField(httpserver.Truncate(name),
				"The parameter "+httpserver.QuoteTruncated(name)+" appears more than once.")
		}

		if err := read(values[0]); err != nil {
			return apierr.InvalidField(name, fmt.Sprintf("The parameter %q %v.", name, err))
		}
	}
	return err
}

// asText reads a string.
func asText(into *string) func(string) error {
	return func(value string) error {
		*into = value
		return nil
	}
}

// asLower reads a string for a case-insensitive search.
func asLower(into *string) func(string) error {
	return func(value string) error {
		*into = strings.ToLower(value)
		return nil
	}
}

// asNumber reads a decimal integer within a range.
func asNumber(into *int, least, most int) func(string) error {
	return func(value string) error {
		n, err := strconv.Atoi(value)
		if err != nil || !service.Digits(value) || n < least || n > most {
			return errors.New("must be a whole number from " + strconv.Itoa(least) + " to " + strconv.Itoa(most))
		}
		*into = n
		return nil
	}
}

// asChoice accepts one of two words, and stores whether it is the first.
func asChoice(into *bool, first, second string) func(string) error {
	return func(value string) error {
		if value != first && value != second {
			return errors.New("must be " + first + " or " + second)
		}
		*into = value == first
		return nil
	}
}
