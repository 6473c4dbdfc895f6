package mysql

import (
	"math"
	"math/big"
	"strings"
)

// calculate applies +, -, * or % to a and b. The result of % is NULL if b is 0. If an operand is
// ambiguous, only small integer results are sure to match MariaDB's, so anything else is an error.
func calculate(op string, a, b value) (value, error) {
	out, err := calculateExactly(op, a, b)
	if err != nil || out.kind == null || !a.ambiguous && !b.ambiguous {
		return out, err
	}

	for _, v := range []value{a, b, out} {
		if f := v.real(); v.kind == decimal || f != math.Trunc(f) || math.Abs(f) >= 1e15 {
			return v, errAmbiguous
		}
	}

	out.ambiguous = true
	return out, nil
}

// calculateExactly is calculate without the check for ambiguous operands. Integers and decimals use
// arbitrary precision.
func calculateExactly(op string, a, b value) (value, error) {
	for _, operand := range []value{a, b} {
		if err := operand.checkNumeric(); err != nil {
			return value{}, err
		}
	}

	x, xScale, xExact := a.exact()
	y, yScale, yExact := b.exact()
	if op == "%" && b.real() == 0 {
		return value{}, nil
	}
	if !xExact || !yExact {
		f := map[string]float64{
			"+": a.real() + b.real(),
			"-": a.real() - b.real(),
			"*": a.real() * b.real(),
			"%": math.Mod(a.real(), b.real()),
		}[op]
		if math.IsInf(f, 0) || math.IsNaN(f) {
			return value{}, outOfRange("DOUBLE", op)
		}
		return floatValue(f), nil
	}

	scale := xScale + yScale
	if op != "*" {
		scale = max(xScale, yScale)
		x = scaleUp(x, scale-xScale)
		y = scaleUp(y, scale-yScale)
	}
	n := new(big.Int)
	switch op {
	case "+":
		n.Add(x, y)
	case "-":
		n.Sub(x, y)
	case "*":
		n.Mul(x, y)
	case "%":
		n.Rem(x, y)
	}

	switch {
	case a.kind == decimal || b.kind == decimal:
		out, err := decimalValue(n, scale)
		if op == "%" && n.Sign() == 0 && x.Sign() < 0 && scale > 0 { // MariaDB has -0.0, but no -0
			out.s = "-" + out.s
		}
		out.viaZero = n.Sign() == 0 || a.viaZero || b.viaZero
		return out, err
	case a.kind == unsigned || b.kind == unsigned:
		if n.IsUint64() {
			return uintValue(n.Uint64()), nil
		}
		return value{}, outOfRange("BIGINT UNSIGNED", op)
	case n.IsInt64():
		return intValue(n.Int64()), nil
	}
	return value{}, outOfRange("BIGINT", op)
}

func outOfRange(what, op string) error {
	return newError(1690, "22003", "%s value is out of range in a calculation with '%s'", what, op)
}

// scaleUp returns n * 10^digits.
func scaleUp(n *big.Int, digits int) *big.Int {
	return new(big.Int).Mul(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(digits)), nil))
}

// negate implements unary minus.
func negate(v value) (value, error) {
	n, scale, exact := v.exact()
	switch {
	case !exact || v.ambiguous || v.viaZero:
		return calculate("-", intValue(0), v)
	case v.kind == decimal:
		return decimalValue(n.Neg(n), scale)
	case n.Neg(n).IsInt64():
		return intValue(n.Int64()), nil
	}
	return decimalValue(n, 0)
}

// compare returns -1, 0 or 1. Neither value may be NULL. It returns an error if the result would
// depend on the collation or on how the server rounds.
func compare(a, b value) (int, error) {
	x, xScale, xExact := a.exact()
	y, yScale, yExact := b.exact()
	switch {
	case a.signAmbiguous() && b.kind == decimal, b.signAmbiguous() && a.kind == decimal:
		return 0, errAmbiguous
	case xExact && yExact:
		scale := max(xScale, yScale)
		return scaleUp(x, scale-xScale).Cmp(scaleUp(y, scale-yScale)), nil
	case a.kind.isString() && b.kind.isString():
		return compareTexts(a, b)
	}

	for _, operand := range []value{a, b} {
		if err := operand.checkNumeric(); err != nil {
			return 0, err
		}
		if operand.ambiguous && operand.kind.isInteger() {
			return 0, errAmbiguous
		}
		if math.Abs(operand.real()) >= 1<<53 {
			return 0, unsupported("comparing numbers of 2^53 or more with non-integers")
		}
	}

	aReal := a.real()
	bReal := b.real()
	switch {
	case aReal < bReal:
		return -1, nil
	case aReal > bReal:
		return 1, nil
	}
	return 0, nil
}

// compareTexts implements only what the common collations agree on: comparisons are
// case-insensitive, and digits sort before letters.
func compareTexts(a, b value) (int, error) {
	if a.kind == octets || b.kind == octets {
		if a.transcoded || b.transcoded {
			return 0, errTranscoded
		}
		return strings.Compare(a.s, b.s), nil
	}

	if a.s == b.s {
		return 0, nil
	}
	if a.kind == date || b.kind == date || !printable(a.s) || !printable(b.s) ||
		strings.TrimRight(a.s, " ") == strings.TrimRight(b.s, " ") {
		return 0, unsupported("comparing dates, non-ASCII strings or strings that differ only in trailing spaces")
	}
	return strings.Compare(strings.ToLower(a.s), strings.ToLower(b.s)), nil
}

// printable reports whether s contains only printable ASCII characters.
func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

func alphanumeric(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	})
}
