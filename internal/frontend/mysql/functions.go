package mysql

import (
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"strings"
	"time"
	"unicode/utf8"
)

// A builtin is a SQL function.
type builtin struct {
	least, most int // number of arguments
	kind        kind
	// compile returns the expression for a call.
	make func(arguments []expression) expression
}

// strictBuiltin returns a builtin that depends only on its arguments, and is NULL if any of them
// is.
func plain(arguments int, k kind, f func(v []value) (value, error)) builtin {
	return builtin{arguments, arguments, k, func(a []expression) expression { return strict(k, f, a...) }}
}

// connBuiltin returns a builtin that has no arguments and operates on the connection.
func about(k kind, f func(c *client) value) builtin {
	return builtin{0, 0, k, func([]expression) expression {
		return expression{kind: k, eval: func(c *client) (value, error) { return f(c), nil }}
	}}
}

// sliceBuiltin implements LEFT and RIGHT.
func cut(part func(r []rune, n int) []rune) builtin {
	return plain(2, text, func(v []value) (value, error) {
		s, err := v[0].characters()
		r := []rune(s)
		return words(string(part(r, int(max(0, min(v[1].whole(), int64(len(r)))))))), err
	})
}

func digest(sum []byte) value { return words(hex.EncodeToString(sum)) }

var builtins map[string]builtin

func init() { // avoids an initialization cycle through the parser
	user := about(text, func(c *client) value { return words(c.user + "@" + c.host()) })
	// accounts are not tied to a host
	account := about(text, func(c *client) value { return words(c.user + "@%") })
	database := about(text, func(c *client) value {
		if c.database == "" {
			return value{}
		}
		return words(c.database)
	})
	now, today := clock(time.DateTime, begun), clock(time.DateOnly, begun)
	sha := onBytes(text, func(b []byte) (v value) {
		// SHA-1 only hashes lock names here, so it is allowed in FIPS mode.
		fips140.WithoutEnforcement(func() { d := sha1.Sum(b); v = digest(d[:]) })
		return v
	})
	lower, upper := plain(1, text, inCase(strings.ToLower)), plain(1, text, inCase(strings.ToUpper))
	length := plain(1, integer, func(v []value) (value, error) {
		s, err := v[0].characters()
		return number(int64(utf8.RuneCountInString(s))), err
	})
	part := builtin{2, 3, text, func(a []expression) expression { return strict(text, substring, a...) }}
	coalesce := func(least, most int) builtin {
		return builtin{least, most, null, func(a []expression) expression {
			return oneOf(a, func(c *client) (v value, err error) {
				for _, e := range a {
					if v, err = e.eval(c); err != nil || v.kind != null {
						break
					}
				}
				return v, err
			})
		}}
	}
	builtins = map[string]builtin{
		"GET_LOCK":          {2, 2, integer, getLock},
		"RELEASE_LOCK":      onLock(integer, releaseLock),
		"RELEASE_ALL_LOCKS": about(integer, releaseAllLocks),
		"IS_FREE_LOCK":      onLock(integer, isFreeLock),
		"IS_USED_LOCK":      onLock(integer, isUsedLock),
		"LOCK_TOKEN":        onLock(integer, lockToken),

		"SLEEP":         {1, 1, integer, sleep},
		"CONNECTION_ID": about(integer, func(c *client) value { return number(int64(c.id)) }),
		"USER":          user, "CURRENT_USER": account, "SESSION_USER": user, "SYSTEM_USER": user,
		"DATABASE": database, "SCHEMA": database,
		"VERSION": about(text, func(*client) value { return words(version) }),
		"NOW":     now, "CURRENT_TIMESTAMP": now, "LOCALTIME": now, "LOCALTIMESTAMP": now, "CURDATE": today, "CURRENT_DATE": today,
		"UTC_TIMESTAMP": clock(time.DateTime, begunUTC), "SYSDATE": clock(time.DateTime, present),
		"UNIX_TIMESTAMP": about(integer, func(c *client) value { return number(c.started.Unix()) }),

		// CONVERT_TZ exists only for Django, which checks whether its result IS NULL to detect time
		// zone tables. See compileCall.
		"CONVERT_TZ": plain(3, text, func(v []value) (value, error) {
			if v[1].s == "UTC" || v[2].s == "UTC" {
				return value{}, nil
			}
			return value{}, errZones
		}),

		"COALESCE": coalesce(1, 100), "IFNULL": coalesce(2, 2),
		"IF": {3, 3, null, func(a []expression) expression {
			return oneOf(a[1:], func(c *client) (value, error) {
				v, err := condition(a[0]).eval(c)
				if err != nil {
					return v, err
				}
				if v.isTrue() {
					return a[1].eval(c)
				}
				return a[2].eval(c)
			})
		}},
		"CONCAT":    {1, 100, text, func(a []expression) expression { return strict(text, concat, a...) }},
		"CONCAT_WS": {2, 100, text, func(a []expression) expression { return function(text, concatWith, a...) }},
		"LOWER":     lower, "LCASE": lower, "UPPER": upper, "UCASE": upper,
		"TRIM": plain(1, text, func(v []value) (value, error) {
			s, err := v[0].characters()
			return words(strings.Trim(s, " ")), err
		}),
		"SUBSTRING": part, "SUBSTR": part, "MID": part,
		"LEFT":        cut(func(r []rune, n int) []rune { return r[:n] }),
		"RIGHT":       cut(func(r []rune, n int) []rune { return r[len(r)-n:] }),
		"LENGTH":      onBytes(integer, func(b []byte) value { return number(int64(len(b))) }),
		"CHAR_LENGTH": length, "CHARACTER_LENGTH": length,
		"CRC32": onBytes(unsigned, checksum),
		"MOD":   plain(2, null, func(v []value) (value, error) { return calculate("%", v[0], v[1]) }),
		"MD5": onBytes(text, func(b []byte) (v value) {
			fips140.WithoutEnforcement(func() { d := md5.Sum(b); v = digest(d[:]) })
			return v
		}),
		"SHA1": sha, "SHA": sha,
		"SHA2": {2, 2, text, func(a []expression) expression { return function(text, sha2, a...) }},
	}
}

// sha2 implements SHA2(s, bits). A length of 0 or NULL means 256.
func sha2(v []value) (value, error) {
	s, err := v[0].bytes()
	if err != nil || v[0].kind == null {
		return value{}, err
	}
	b := []byte(s)
	switch v[1].whole() {
	case 0, 256:
		d := sha256.Sum256(b)
		return digest(d[:]), nil
	case 224:
		d := sha256.Sum224(b)
		return digest(d[:]), nil
	case 384:
		d := sha512.Sum384(b)
		return digest(d[:]), nil
	case 512:
		d := sha512.Sum512(b)
		return digest(d[:]), nil
	}
	return value{}, nil
}

var errZones = unsupported("CONVERT_TZ")

// compileCall returns the expression for a call of the named builtin.
func (p *parser) make(name string, t token, arguments []expression) (expression, error) {
	b, ok := builtins[name]
	if !ok {
		return expression{}, unsupported("the function " + t.text)
	}
	if len(arguments) < b.least || len(arguments) > b.most {
		return expression{}, fail(1582, "42000", "Incorrect parameter count in the call to native function '%s'", t.text)
	}
	if name == "CONVERT_TZ" && !strings.EqualFold(p.peek().text, "IS") {
		return expression{}, errZones
	}
	return b.make(arguments), nil
}
