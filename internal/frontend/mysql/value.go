package mysql

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// kind is the type of a value. The order of the kinds matters: the strings come last (isString),
// and unsigned comes after integer (parser.chain).
type kind uint8

const (
	null     kind = iota
	integer       // BIGINT
	unsigned      // BIGINT UNSIGNED
	decimal       // DECIMAL
	real          // DOUBLE
	text
	octets // a binary string
	date   // a date or time, stored as a string
)

// unknownKind is the kind of an expression whose type is not known until it is evaluated, such as a
// user variable. The constant NULL is such an expression too.
const unknownKind = null

// isInteger reports whether k is a signed or unsigned integer type.
func (k kind) isInteger() bool { return k == integer || k == unsigned }

// isString reports whether k is text, a binary string or a date.
func (k kind) isString() bool { return k >= text }

// A value is the result of an expression. Values become lock names, so every digit matters: an
// operation fails if its result might differ from MariaDB's.
type value struct {
	kind kind
	i    int64 // an integer, or the bits of an unsigned
	f    float64
	s    string // all other kinds; a decimal is stored as MySQL prints it
	// transcoded means that s contains non-ASCII characters that were converted to UTF-8, so its
	// bytes differ from those that the client sent.
	transcoded bool
	// boolean marks the 1 or 0 that a predicate such as a = b returns.
	boolean bool
	// ambiguous means that MariaDB gives the value a different type. It prints the same, but an
	// operation on it may give other digits, and then fails with errAmbiguous. By kind:
	//
	//   - Text from CAST(… AS CHAR) may be rounded to an integer in arithmetic (toText).
	//   - A decimal from a user variable has 38 fractional digits (fromVariable).
	//   - An unsigned value of 2^63 or more from a user variable may be negative.
	//   - NULL from a user variable is typed as a string.
	//   - A number inherits the flag from an operand (calculate), or from an alternative of IF,
	//     CASE or COALESCE (oneOf).
	ambiguous bool
	// viaZero marks a decimal with an intermediate result of 0. MariaDB keeps fewer of its digits
	// when it is stored in a variable.
	viaZero bool
}

func intValue(i int64) value     { return value{kind: integer, i: i} }
func uintValue(i uint64) value   { return value{kind: unsigned, i: int64(i)} }
func floatValue(f float64) value { return value{kind: real, f: f} }
func textValue(s string) value   { return value{kind: text, s: s} }
func boolValue(b bool) value {
	v := value{kind: integer, boolean: true}
	if b {
		v.i = 1
	}
	return v
}

// String formats the value exactly as MySQL does.
func (v value) String() string {
	switch v.kind {
	case integer:
		return strconv.FormatInt(v.i, 10)
	case unsigned:
		return strconv.FormatUint(uint64(v.i), 10)
	case real:
		return formatReal(v.f)
	}
	return v.s
}

// formatReal returns the shortest representation that round-trips. It uses an exponent for very
// large and very small numbers.
func formatReal(f float64) string {
	if f == 0 {
		return "0"
	}

	const minPlainExponent, maxPlainExponent = -15, 14
	s := strconv.FormatFloat(f, 'e', -1, 64)
	digits, power, _ := strings.Cut(s, "e")
	exponent, _ := strconv.Atoi(power)

	if exponent >= minPlainExponent && (exponent <= maxPlainExponent || f != math.Trunc(f)) {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return digits + "e" + strconv.Itoa(exponent)
}

var numericPrefix = regexp.MustCompile(`^[ \t\r\n]*([+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?)`)

// real converts the value to a float. As in MySQL, a string is converted by its numeric prefix.
func (v value) real() float64 {
	switch v.kind {
	case integer:
		return float64(v.i)
	case unsigned:
		return float64(uint64(v.i))
	case real:
		return v.f
	}
	if match := numericPrefix.FindStringSubmatch(v.s); match != nil {
		f, _ := strconv.ParseFloat(match[1], 64)
		return max(-math.MaxFloat64, min(f, math.MaxFloat64))
	}
	return 0
}

// fromVariable marks the values whose type changes when MariaDB reads them from a user variable. A
// decimal gets 38 fractional digits in arithmetic, an unsigned value of 2^63 or more may turn
// negative, and NULL is typed as a string, which affects the result of IF and COALESCE.
func (v value) fromVariable() value {
	v.ambiguous = v.ambiguous || v.kind == decimal || v.kind == unsigned && v.i < 0 || v.kind == null
	return v
}

// signAmbiguous reports whether MariaDB might treat the value as negative.
func (v value) signAmbiguous() bool { return v.ambiguous && v.kind == unsigned && v.i < 0 }

// checkNumeric rejects values that MySQL and MariaDB convert to different numbers, or to a number
// that differs from their printed form.
func (v value) checkNumeric() error {
	if v.kind == octets || v.kind == date {
		return unsupported("dates and binary strings as numbers")
	}
	if v.kind == text && v.ambiguous && v.real() != math.Trunc(v.real()) {
		return errAmbiguous
	}
	return nil
}

var errAmbiguous = newError(1235, "42000",
	"Arithmetic on this user variable or CAST(… AS CHAR) might give different digits in MariaDB. Give the value an explicit type, such as CAST(… AS DECIMAL(20, 2)), and keep it below 2^63.")

// toInt converts the value to an integer, for arguments such as lengths and positions.
func (v value) toInt() int64 {
	switch v.kind {
	case integer:
		return v.i
	case unsigned:
		return int64(min(uint64(v.i), math.MaxInt64))
	}

	f := v.real()
	switch v.kind {
	case decimal:
		f = math.Round(f)
	case real:
		f = math.RoundToEven(f)
	default:
		if n := firstDigits(v.s); n.IsInt64() {
			return n.Int64()
		}
		return -1
	}

	switch {
	case f >= math.MaxInt64:
		return math.MaxInt64
	case f <= math.MinInt64:
		return math.MinInt64
	}
	return int64(f)
}

func (v value) isTrue() bool { return v.kind != null && v.real() != 0 }

// exact returns an integer or decimal as n / 10^scale. ok is false for other kinds.
func (v value) exact() (n *big.Int, scale int, ok bool) {
	switch v.kind {
	case integer:
		return big.NewInt(v.i), 0, true
	case unsigned:
		return new(big.Int).SetUint64(uint64(v.i)), 0, true
	case decimal:
		whole, fraction, _ := strings.Cut(v.s, ".")
		n, ok = new(big.Int).SetString(whole+fraction, 10)
		return n, len(fraction), ok
	}
	return nil, 0, false
}

var errDecimalRange = newError(1690, "22003",
	"DECIMAL value is out of range: the limit is %d digits, of which %d may follow the decimal point.",
	maxDigits, maxScale)

// decimalValue returns n / 10^scale as a decimal.
func decimalValue(n *big.Int, scale int) (value, error) {
	digits := new(big.Int).Abs(n).String()
	if len(digits) > maxDigits || scale > maxScale {
		return value{}, errDecimalRange
	}

	if missing := scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	if scale > 0 {
		digits = digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	}
	if n.Sign() < 0 {
		digits = "-" + digits
	}
	return value{kind: decimal, s: digits}, nil
}

var literal = regexp.MustCompile(`^([0-9]*)(?:\.([0-9]*))?(?:[eE][+-]?[0-9]+)?$`)

// parseNumber parses an unsigned numeric literal.
func parseNumber(s string) (v value, ok bool, err error) {
	match := literal.FindStringSubmatch(s)
	if match == nil || match[1]+match[2] == "" {
		return v, false, nil
	}
	if strings.ContainsAny(s, "eE") {
		f, err := strconv.ParseFloat(s, 64)
		return floatValue(f), err == nil, nil
	}

	digits := match[1] + match[2]
	if len(strings.TrimLeft(digits, "0")) > maxDigits { // converting them would take quadratic time
		return v, true, errDecimalRange
	}
	n, ok := new(big.Int).SetString(digits, 10)
	if !ok {
		return v, false, nil
	}
	switch {
	case !strings.Contains(s, ".") && n.IsInt64():
		return intValue(n.Int64()), true, nil
	case !strings.Contains(s, ".") && n.IsUint64():
		return uintValue(n.Uint64()), true, nil
	}
	v, err = decimalValue(n, len(match[2]))
	return v, true, err
}
