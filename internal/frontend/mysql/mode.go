package mysql

import (
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// dialect has the settings of a connection that change the meaning of its statements.
type dialect struct {
	pipesConcat, ansiQuotes, plainBackslash bool // sql_mode
	client                                  charset
	cased                                   bool // texts may be compared by a collation for which case counts
}

// modes are the parts of sql_mode that this server accepts: those that it follows, and those (nil) that change nothing here.
var modes = map[string]func(d *dialect){
	"PIPES_AS_CONCAT": func(d *dialect) { d.pipesConcat = true }, "ANSI_QUOTES": func(d *dialect) { d.ansiQuotes = true },
	"NO_BACKSLASH_ESCAPES": func(d *dialect) { d.plainBackslash = true },
	"ANSI":                 func(d *dialect) { d.pipesConcat, d.ansiQuotes = true, true },

	"ALLOW_INVALID_DATES": nil, "ERROR_FOR_DIVISION_BY_ZERO": nil, "IGNORE_SPACE": nil, "NO_AUTO_CREATE_USER": nil, "NO_AUTO_VALUE_ON_ZERO": nil,
	"NO_DIR_IN_CREATE": nil, "NO_ENGINE_SUBSTITUTION": nil, "NO_FIELD_OPTIONS": nil, "NO_KEY_OPTIONS": nil, "NO_TABLE_OPTIONS": nil,
	"NO_ZERO_DATE": nil, "NO_ZERO_IN_DATE": nil, "ONLY_FULL_GROUP_BY": nil, "PAD_CHAR_TO_FULL_LENGTH": nil, "REAL_AS_FLOAT": nil,
	"STRICT_ALL_TABLES": nil, "STRICT_TRANS_TABLES": nil, "TIME_TRUNCATE_FRACTIONAL": nil, "TRADITIONAL": nil,
}

// numberedModes are the bits of sql_mode that have the same meaning in MySQL and MariaDB and are worth a number.
var numberedModes = map[int]string{
	0: "REAL_AS_FLOAT", 1: "PIPES_AS_CONCAT", 2: "ANSI_QUOTES", 3: "IGNORE_SPACE", 5: "ONLY_FULL_GROUP_BY", 19: "NO_AUTO_VALUE_ON_ZERO",
	20: "NO_BACKSLASH_ESCAPES", 21: "STRICT_TRANS_TABLES", 22: "STRICT_ALL_TABLES",
}

// setMode sets sql_mode. A mode that this server does not follow is refused: the statements after it would not mean what the client thinks.
func (c *client) setMode(v value) (value, error) {
	wanted := strings.ToUpper(v.String())
	refused := fail(1231, "42000", "Variable 'sql_mode' can't be set to the value of '%.200s': this server follows %s, and knows those that only matter for tables.", wanted,
		strings.Join(followed(), ", "))
	names := map[string]bool{}
	if v.kind == integer || v.kind == unsigned {
		for n := uint64(v.i); n != 0; n &= n - 1 {
			name, ok := numberedModes[bits.TrailingZeros64(n)]
			if !ok {
				return v, refused
			}
			names[name] = true
		}
	} else {
		for _, name := range strings.Split(wanted, ",") {
			if name != "" {
				names[name] = true
			}
		}
	}
	d := dialect{client: c.dialect.client, cased: c.dialect.cased}
	for name := range names {
		follow, known := modes[name]
		if !known {
			return v, refused
		}
		if follow != nil {
			follow(&d)
		}
	}
	if names["ANSI"] {
		for _, part := range []string{"REAL_AS_FLOAT", "PIPES_AS_CONCAT", "ANSI_QUOTES", "IGNORE_SPACE"} {
			names[part] = true
		}
	}
	c.dialect = d
	return words(strings.Join(slices.Sorted(maps.Keys(names)), ",")), nil
}

// followed are the modes that change what a statement means.
func followed() (names []string) {
	for name, follow := range modes {
		if follow != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// errNarrower: characters that are missing in the other character set would become question marks, and so different names the same.
var errNarrower = unsupported("a connection whose texts get another character set than those of the client")

// setCharset is for the variables that say in which character set the client speaks, and in which one it is answered.
func setCharset(name string) func(c *client, v value) (value, error) {
	return func(c *client, v value) (value, error) {
		set := charsetOf(v.String())
		switch {
		case v.kind == null && name == "character_set_results": // whatever the server has: UTF-8
			c.results = utf8Charset
		case v.kind != text:
			return v, fail(1115, "42000", "Unknown character set: '%.80s'", v.String())
		case name == "character_set_results":
			c.results = set
		case name == "character_set_client":
			c.dialect.client = set
		case set != utf8Charset && c.dialect.client == utf8Charset:
			return v, errNarrower
		}
		return words(strings.ToLower(v.String())), nil
	}
}

// setCollation is for collation_connection, and for COLLATE after NAMES.
func setCollation(c *client, v value) (value, error) {
	if charsetOf(v.String()) != utf8Charset && c.dialect.client == utf8Charset {
		return v, errNarrower
	}
	if !insensitive(v.String()) {
		c.dialect.cased = true
	}
	return words(strings.ToLower(v.String())), nil
}

// insensitive reports whether case does not count in a collation.
func insensitive(collation string) bool { return strings.HasSuffix(strings.ToLower(collation), "_ci") }

// setMilliseconds and setSeconds are for the longest time that a statement may take; 0: there is none.
func setMilliseconds(c *client, v value) (value, error) { return v, c.setLongest(v, 1e-3) }

func setSeconds(c *client, v value) (value, error) { return v, c.setLongest(v, 1) }

func (c *client) setLongest(v value, unit float64) error {
	s := v.real() * unit
	if v.kind == null || v.kind == text || s < 0 || s > maxStatementSeconds {
		return fail(1231, "42000", "A statement can be limited to %s seconds, and not to '%.80s'.", strconv.Itoa(maxStatementSeconds), v.String())
	}
	return nil
}
