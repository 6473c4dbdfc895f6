package lua

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func stringFunctions() map[string]Value {
	members := map[string]Value{
		"byte":    stringByte,
		"char":    stringChar,
		"find":    stringFind,
		"format":  stringFormat,
		"rep":     stringRep,
		"dump":    nil,
		"len":     func(s *State, args Args) []Value { return []Value{float64(len(s.StringArg(args, 1)))} },
		"lower":   transform(func(b []byte) { changeCase(b, 'A', 'a') }),
		"upper":   transform(func(b []byte) { changeCase(b, 'a', 'A') }),
		"reverse": transform(slices.Reverse[[]byte]),
		"sub": func(s *State, args Args) []Value {
			return []Value{substring(s.StringArg(args, 1), s.intArg(args, 2), s.optionalInt(args, 3, -1))}
		},
	}

	for _, name := range []string{"gfind", "gmatch", "gsub", "match"} {
		members[name] = func(s *State, _ Args) []Value {
			s.Abortf(noPatterns)
			return nil
		}
	}
	return members
}

const noPatterns = "string patterns are not supported; use string.find(s, text, 1, true)"

func transform(change func(b []byte)) func(*State, Args) []Value {
	return func(s *State, args Args) []Value {
		b := []byte(s.StringArg(args, 1))
		s.Charge(len(b))
		change(b)
		return []Value{string(b)}
	}
}

// changeCase replaces the letters of one ASCII alphabet by those of another.
func changeCase(b []byte, from, to byte) {
	for i, char := range b {
		if char-from < 26 {
			b[i] = char - from + to
		}
	}
}

// absolute converts a position that counts from the end of text.
func absolute(text string, i int) int {
	if i < 0 {
		return max(0, len(text)+i+1)
	}
	return i
}

func substring(text string, from, to int) string {
	from = max(1, absolute(text, from))
	to = min(len(text), absolute(text, to))
	if from > to {
		return ""
	}
	return text[from-1 : to]
}

func stringByte(s *State, args Args) (codes []Value) {
	text := s.StringArg(args, 1)
	from := absolute(text, s.optionalInt(args, 2, 1))
	text = substring(text, from, s.optionalInt(args, 3, from))
	if len(text) > maxResults {
		s.Raisef("string slice too long")
	}

	for _, b := range []byte(text) {
		codes = append(codes, float64(b))
	}
	return codes
}

func stringChar(s *State, args Args) []Value {
	b := make([]byte, len(args))
	for i := range args {
		code := s.intArg(args, i+1)
		if code < 0 || code > 255 {
			s.Raisef("bad argument #%d to 'char' (invalid value)", i+1)
		}
		b[i] = byte(code)
	}
	return []Value{string(b)}
}

func stringFind(s *State, args Args) []Value {
	text := s.StringArg(args, 1)
	part := s.StringArg(args, 2)
	from := max(0, min(absolute(text, s.optionalInt(args, 3, 1))-1, len(text)))
	if !isTrue(args.At(4)) && strings.ContainsAny(part, "^$*+?.([%-") {
		s.Abortf(noPatterns)
	}

	i := strings.Index(text[from:], part)
	if i < 0 {
		s.Charge(len(text) - from + len(part))
		return []Value{nil}
	}
	s.Charge(i + len(part))
	return []Value{float64(from + i + 1), float64(from + i + len(part))}
}

func stringRep(s *State, args Args) []Value {
	text := s.StringArg(args, 1)
	n := max(0, s.intArg(args, 2))
	s.reserve(int(min(int64(len(text))*int64(n), MaxString+1)))
	return []Value{strings.Repeat(text, n)}
}

// directive matches the flags, width, precision and verb that follow a percent sign.
var directive = regexp.MustCompile(`^([-+ #0]{0,5})([0-9]{0,2})(\.[0-9]{0,2})?([cdiouxXeEfgGqs])`)

func stringFormat(s *State, args Args) []Value {
	var out strings.Builder
	for rest, argIndex := s.StringArg(args, 1), 1; rest != "" && out.Len() <= MaxString; {
		literal, after, found := strings.Cut(rest, "%")
		out.WriteString(literal)
		if !found {
			break
		}

		s.spend(4)
		if rest, found = strings.CutPrefix(after, "%"); found {
			out.WriteByte('%')
			continue
		}

		match := directive.FindStringSubmatch(after)
		if match == nil {
			s.Raisef("invalid format '%%%.12s' (unknown conversion, or width or precision too long)", after)
		}
		argIndex++
		out.WriteString(s.formatArg(args, argIndex, match[1], match[2], match[3], match[4]))
		rest = after[len(match[0]):]
	}

	s.reserve(out.Len())
	return []Value{out.String()}
}

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

// formatArg formats an argument as C's printf does.
func (s *State) formatArg(args Args, i int, flags, width, precision, verb string) string {
	if strings.Contains(flags, "#") {
		s.Abortf("the flag # of string.format is not supported: this is DoubleDutch, a lock server")
	}

	var text string
	switch verb {
	case "q":
		return `"` + quoter.Replace(s.StringArg(args, i)) + `"`
	case "d", "i":
		return fmt.Sprintf("%"+flags+width+precision+"d", ToInteger(s.NumberArg(args, i)))
	case "o", "u", "x", "X":
		n := s.NumberArg(args, i)
		unsigned := uint64(ToInteger(n))
		if n >= 1<<64 {
			unsigned = 0
		} else if n >= 1<<63 {
			unsigned = uint64(n)
		}
		flags = strings.NewReplacer("+", "", " ", "").Replace(flags)
		return fmt.Sprintf("%"+flags+width+precision+strings.Replace(verb, "u", "d", 1), unsigned)
	case "c":
		text = string([]byte{byte(s.intArg(args, i))})
	case "s":
		text = s.StringArg(args, i)
		if precision == "" && len(text) >= 100 {
			return text // Lua bypasses printf, which would stop at a zero byte
		}
		if precision != "" {
			maxLength, _ := strconv.Atoi(precision[1:]) // "." means 0
			text = text[:min(maxLength, len(text))]
		}
	default:
		n := s.NumberArg(args, i)
		if precision == "" {
			precision = ".6"
		}
		if !math.IsNaN(n) && !math.IsInf(n, 0) {
			return fmt.Sprintf("%"+flags+width+precision+verb, n)
		}

		text = formatNumber(n)
		if verb == "E" || verb == "G" {
			text = strings.ToUpper(text)
		}
		if !math.Signbit(n) {
			text = strings.TrimRight(fmt.Sprintf("%"+flags+"d", 0), "0") + text // a plus sign or a space
		}
	}

	// Go would count characters instead of bytes.
	text, _, _ = strings.Cut(text, "\x00")
	minLength, _ := strconv.Atoi(width)
	padding := strings.Repeat(" ", max(0, minLength-len(text)))
	if strings.Contains(flags, "-") {
		return text + padding
	}
	return padding + text
}
