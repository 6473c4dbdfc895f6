package mysql

import (
	"math"
	"math/big"
	"strconv"
	"strings"
)

// cast parses the rest of CAST(x AS type), CONVERT(x, type) or CONVERT(x USING charset), after x.
func (p *parser) cast(operand expression) (expression, error) {
	if p.word("USING") != "" {
		convert, err := p.textIn(-1)
		if err != nil {
			return operand, err
		}
		return strict(text, convert, operand), p.need(")")
	}

	if p.word("AS") == "" && p.symbol(",") == "" {
		return operand, p.unexpected()
	}
	typeName := p.next()
	sizes, err := p.sizes()
	if err != nil {
		return operand, err
	}

	var convert func(args []value) (value, error)
	kind := text
	switch name := strings.ToUpper(typeName.text); {
	case name == "SIGNED" || name == "UNSIGNED":
		_ = p.word("INTEGER", "INT")
		kind = integer
		convert = toInteger
		if name == "UNSIGNED" {
			kind = unsigned
			convert = toUnsigned
		}
	case name == "DECIMAL":
		kind = decimal
		convert = toDecimal(sizes)
	case name == "DOUBLE":
		kind = real
		convert = func(args []value) (value, error) {
			if args[0].signAmbiguous() {
				return args[0], errAmbiguous
			}
			return floatValue(args[0].real()), args[0].checkNumeric()
		}
	case name == "CHAR" || name == "NCHAR":
		convert = toText(append(sizes, -1)[0])
		if p.word("CHARSET") != "" || p.word("CHARACTER") != "" && p.word("SET") != "" {
			if convert, err = p.textIn(append(sizes, -1)[0]); err != nil {
				return operand, err
			}
		}
	case name == "BINARY" && len(sizes) == 0:
		kind = octets
		convert = asBytes
	default:
		return operand, unsupported("the type " + quote(typeName.text))
	}
	return strict(kind, convert, operand), p.need(")")
}

// sizes parses the optional numbers in parentheses after a type name.
func (p *parser) sizes() (sizes []int, err error) {
	if p.symbol("(") == "" {
		return nil, nil
	}

	for {
		tok := p.next()
		size, err := strconv.Atoi(tok.text)
		if err != nil || tok.kind != numberToken {
			return nil, syntax(p.s[tok.start:])
		}
		sizes = append(sizes, size)
		if p.symbol(",") == "" {
			return sizes, p.need(")")
		}
	}
}

// textIn parses a character set name and returns the conversion to a string in that character set.
func (p *parser) textIn(limit int) (func(args []value) (value, error), error) {
	charsetName := p.next().text
	if charsetOf(charsetName) != utf8Charset {
		return nil, unsupported("strings in the character set " + quote(charsetName))
	}

	return func(args []value) (value, error) {
		out, err := toText(limit)(args)
		if !strings.EqualFold(charsetName, "utf8mb4") &&
			strings.ContainsFunc(out.s, func(r rune) bool { return r > 0xffff }) {
			return out, unsupported("characters such as 😀 in the character set " + quote(charsetName) + " (use utf8mb4)")
		}
		return out, err
	}, nil
}

// toText returns a conversion to a string of at most limit characters, or of any length if limit is
// -1. The result is ambiguous, because MariaDB may or may not round it to an integer in arithmetic,
// depending on the other operands.
func toText(limit int) func(args []value) (value, error) {
	return func(args []value) (value, error) {
		s, err := args[0].characters()
		if runes := []rune(s); limit >= 0 && len(runes) > limit {
			s = string(runes[:limit])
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

// firstDigits returns the integer at the start of s, or 0. It reads at most maxDigits significant
// digits, which are already out of every integer type's range, because converting takes quadratic time.
func firstDigits(s string) *big.Int {
	s = strings.TrimLeft(s, " \t\r\n")
	digits := strings.TrimLeft(s, "+-")
	if len(s)-len(digits) > 1 {
		return new(big.Int)
	}

	digits = strings.TrimLeft(digits, "0")
	end := strings.IndexFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
	if end < 0 {
		end = len(digits)
	}

	n, _ := new(big.Int).SetString("0"+digits[:min(end, maxDigits)], 10)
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

func toInteger(args []value) (value, error) {
	n, err := rounded(args[0])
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
func toUnsigned(args []value) (value, error) {
	if args[0].kind == integer {
		return uintValue(uint64(args[0].i)), nil
	}
	n, err := rounded(args[0])
	if err != nil {
		return value{}, err
	}
	if !n.IsUint64() {
		return value{}, outOfRange("BIGINT UNSIGNED", "CAST")
	}
	return uintValue(n.Uint64()), nil
}

// toDecimal returns a conversion that rounds to a type such as DECIMAL(10, 2).
func toDecimal(sizes []int) func(args []value) (value, error) {
	digits := 10
	scale := 0
	if len(sizes) > 0 {
		digits = sizes[0]
	}
	if len(sizes) > 1 {
		scale = sizes[1]
	}

	return func(args []value) (value, error) {
		number := args[0]
		if number.kind == text || number.kind == real { // parse the printed digits as an exact number
			number, _, _ = parseNumber(strings.TrimPrefix(number.String(), "-"))
		}
		n, oldScale, exact := number.exact()
		invalidSize := len(sizes) > 2 || digits > maxDigits || scale > min(digits, maxScale)
		if !exact || number.signAmbiguous() || invalidSize {
			return value{}, unsupported("casting this value to a DECIMAL of this size")
		}
		if number.kind != args[0].kind && strings.HasPrefix(args[0].String(), "-") {
			n.Neg(n)
		}

		n = scaleDown(n, oldScale-scale)
		if len(new(big.Int).Abs(n).String()) > digits {
			return value{}, outOfRange("DECIMAL", "CAST")
		}
		return decimalValue(n, scale)
	}
}
