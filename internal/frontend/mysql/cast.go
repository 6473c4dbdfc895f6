package mysql

import (
	"math"
	"math/big"
	"strconv"
	"strings"
)

// cast parses the rest of CAST(x AS type), CONVERT(x, type) or CONVERT(x USING charset), after x.
func (p *parser) cast(e expression) (expression, error) {
	if p.word("USING") != "" {
		to, err := p.textIn(-1)
		if err != nil {
			return e, err
		}
		return strict(text, to, e), p.need(")")
	}
	if p.word("AS") == "" && p.symbol(",") == "" {
		return e, p.unexpected()
	}
	t := p.next()
	sizes, err := p.sizes()
	if err != nil {
		return e, err
	}
	var to func(v []value) (value, error)
	kind := text
	switch name := strings.ToUpper(t.text); {
	case name == "SIGNED" || name == "UNSIGNED":
		_ = p.word("INTEGER", "INT")
		kind, to = integer, toInteger
		if name == "UNSIGNED" {
			kind, to = unsigned, toUnsigned
		}
	case name == "DECIMAL":
		kind, to = decimal, toDecimal(sizes)
	case name == "DOUBLE":
		kind, to = real, func(v []value) (value, error) {
			if v[0].signAmbiguous() {
				return v[0], errAmbiguous
			}
			return floatValue(v[0].real()), v[0].checkNumeric()
		}
	case name == "CHAR" || name == "NCHAR":
		to = toText(append(sizes, -1)[0])
		if p.word("CHARSET") != "" || p.word("CHARACTER") != "" && p.word("SET") != "" {
			if to, err = p.textIn(append(sizes, -1)[0]); err != nil {
				return e, err
			}
		}
	case name == "BINARY" && len(sizes) == 0:
		kind, to = octets, asBytes
	default:
		return e, unsupported("the type " + quote(t.text))
	}
	return strict(kind, to, e), p.need(")")
}

// sizes parses the optional numbers in parentheses after a type name.
func (p *parser) sizes() (sizes []int, err error) {
	if p.symbol("(") == "" {
		return nil, nil
	}
	for {
		t := p.next()
		n, err := strconv.Atoi(t.text)
		if err != nil || t.kind != numberToken {
			return nil, syntax(p.s[t.start:])
		}
		sizes = append(sizes, n)
		if p.symbol(",") == "" {
			return sizes, p.need(")")
		}
	}
}

// textIn parses a character set name and returns the conversion to a string in that character set.
func (p *parser) textIn(limit int) (func(v []value) (value, error), error) {
	set := p.next().text
	if charsetOf(set) != utf8Charset {
		return nil, unsupported("strings in the character set " + quote(set))
	}
	return func(v []value) (value, error) {
		out, err := toText(limit)(v)
		if !strings.EqualFold(set, "utf8mb4") && strings.ContainsFunc(out.s, func(r rune) bool { return r > 0xffff }) {
			return out, unsupported("characters such as 😀 in the character set " + quote(set) + " (use utf8mb4)")
		}
		return out, err
	}, nil
}

// toText returns a conversion to a string of at most limit characters, or of any length if limit is
// -1. The result is ambiguous, because MariaDB may or may not round it to an integer in arithmetic,
// depending on the other operands.
func toText(limit int) func(v []value) (value, error) {
	return func(v []value) (value, error) {
		s, err := v[0].characters()
		if r := []rune(s); limit >= 0 && len(r) > limit {
			s = string(r[:limit])
		}
		return value{kind: text, s: s, ambiguous: true}, err
	}
}

// rounded converts v to an integer. A string is converted by its leading digits.
func rounded(v value) (*big.Int, error) {
	if err := v.checkNumeric(); err != nil {
		return nil, err
	}
	n, scale, exact := v.exact()
	switch {
	case v.kind == text:
		return firstDigits(v.s), nil
	case !exact:
		if f := v.real(); f > -1<<53 && f < 1<<53 {
			return big.NewInt(int64(math.RoundToEven(f))), nil
		}
		return nil, outOfRange("DOUBLE", "CAST")
	}
	return scaleDown(n, scale), nil
}

// firstDigits returns the integer at the start of s, or 0.
func firstDigits(s string) *big.Int {
	s = strings.TrimLeft(s, " \t\r\n")
	digits := strings.TrimLeft(s, "+-")
	if len(s)-len(digits) > 1 {
		return new(big.Int)
	}
	end := strings.IndexFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
	if end < 0 {
		end = len(digits)
	}
	n, _ := new(big.Int).SetString("0"+digits[:end], 10)
	if strings.HasPrefix(s, "-") {
		n.Neg(n)
	}
	return n
}

// scaleDown returns n / 10^digits, rounding half away from zero.
func scaleDown(n *big.Int, digits int) *big.Int {
	if digits <= 0 {
		return scaleUp(n, -digits)
	}
	half := scaleUp(big.NewInt(5), digits-1)
	if n.Sign() < 0 {
		half.Neg(half)
	}
	return new(big.Int).Quo(new(big.Int).Add(n, half), scaleUp(big.NewInt(1), digits))
}

func toInteger(v []value) (value, error) {
	n, err := rounded(v[0])
	if err != nil {
		return value{}, err
	}
	if !n.IsInt64() {
		return value{}, outOfRange("BIGINT", "CAST")
	}
	return intValue(n.Int64()), nil
}

// toUnsigned implements CAST(x AS UNSIGNED). Like MySQL, it reinterprets the bits of a negative
// integer.
func toUnsigned(v []value) (value, error) {
	if v[0].kind == integer {
		return uintValue(uint64(v[0].i)), nil
	}
	n, err := rounded(v[0])
	if err != nil {
		return value{}, err
	}
	if !n.IsUint64() {
		return value{}, outOfRange("BIGINT UNSIGNED", "CAST")
	}
	return uintValue(n.Uint64()), nil
}

// toDecimal returns a conversion that rounds to a type such as DECIMAL(10, 2).
func toDecimal(sizes []int) func(v []value) (value, error) {
	digits, scale := 10, 0
	if len(sizes) > 0 {
		digits = sizes[0]
	}
	if len(sizes) > 1 {
		scale = sizes[1]
	}
	return func(v []value) (value, error) {
		x := v[0]
		if x.kind == text || x.kind == real { // parse the printed digits as an exact number
			x, _, _ = parseNumber(strings.TrimPrefix(x.String(), "-"))
		}
		n, had, exact := x.exact()
		if !exact || x.signAmbiguous() || len(sizes) > 2 || digits > maxDigits || scale > min(digits, maxScale) {
			return value{}, unsupported("casting this value to a DECIMAL of this size")
		}
		if x.kind != v[0].kind && strings.HasPrefix(v[0].String(), "-") {
			n.Neg(n)
		}
		n = scaleDown(n, had-scale)
		if len(new(big.Int).Abs(n).String()) > digits {
			return value{}, outOfRange("DECIMAL", "CAST")
		}
		return decimalValue(n, scale)
	}
}
