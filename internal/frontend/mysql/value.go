package mysql

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// kind is the type of a value. For an expression, null means that its type is known only after it was evaluated.
type kind uint8

const (
	null     kind = iota
	integer       // from -2^63 to 2^63-1
	unsigned      // from 0 to 2^64-1
	decimal       // with exact digits
	real          // with a floating point
	text
	octets // bytes that are no text
	date   // a date or a time, as a text
)

// value is the value of an expression. Lock names are made of values, and two names that differ by a digit are two locks. So nothing is
// rounded, and values whose text is not certain are refused.
type value struct {
	kind kind
	i    int64 // of an integer; of an unsigned, its bits
	f    float64
	s    string // of all others; of a decimal its digits, as MySQL writes them
	// foreign: the client has sent characters outside ASCII in a character set other than UTF-8, so that s has other bytes than the client.
	foreign bool
	// answer: it is the 1 or 0 of a question, such as a = b.
	answer bool
	// vague: MariaDB has another type for it, which shows in calculations.
	vague bool
	// cancelled: it is a decimal, and a part of its calculation was 0. MariaDB keeps fewer digits of it in a variable.
	cancelled bool
}

func number(i int64) value     { return value{kind: integer, i: i} }
func positive(i uint64) value  { return value{kind: unsigned, i: int64(i)} }
func floating(f float64) value { return value{kind: real, f: f} }
func words(s string) value     { return value{kind: text, s: s} }
func truth(b bool) value {
	v := value{kind: integer, answer: true}
	if b {
		v.i = 1
	}
	return v
}

// String is the value as a text, digit for digit as MySQL writes it.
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

// formatReal writes the fewest digits that make the same number, and an exponent where the point would stand far from them.
func formatReal(f float64) string {
	if f == 0 {
		return "0"
	}
	const farLeft, farRight = -15, 14
	s := strconv.FormatFloat(f, 'e', -1, 64)
	digits, power, _ := strings.Cut(s, "e")
	exponent, _ := strconv.Atoi(power)
	if exponent >= farLeft && (exponent <= farRight || f != math.Trunc(f)) {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return digits + "e" + strconv.Itoa(exponent)
}

var numberAtBegin = regexp.MustCompile(`^[ \t\r\n]*([+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?)`)

// real is the value as a number. Of a text, its beginning counts, as in MySQL.
func (v value) real() float64 {
	switch v.kind {
	case integer:
		return float64(v.i)
	case unsigned:
		return float64(uint64(v.i))
	case real:
		return v.f
	}
	if m := numberAtBegin.FindStringSubmatch(v.s); m != nil {
		f, _ := strconv.ParseFloat(m[1], 64)
		return max(-math.MaxFloat64, min(f, math.MaxFloat64))
	}
	return 0
}

// kept is the value as MariaDB reads it from a variable: in calculations, a decimal has 38 digits after the point, and a number of 2^63 and more may be
// negative. Null is a text, and so is what is chosen between that and a number.
func (v value) kept() value {
	v.vague = v.vague || v.kind == decimal || v.kind == unsigned && v.i < 0 || v.kind == null
	return v
}

// unsure reports whether MariaDB may take the value for a negative number.
func (v value) unsure() bool { return v.vague && v.kind == unsigned && v.i < 0 }

// numeric refuses values that MySQL and MariaDB read as different numbers, or as a number that the text does not show.
func (v value) numeric() error {
	if v.kind == octets || v.kind == date {
		return unsupported("calculations with dates and bytes")
	}
	if v.kind == text && v.vague && v.real() != math.Trunc(v.real()) {
		return errVague
	}
	return nil
}

var errVague = fail(1235, "42000", "With variables, and with CAST(… AS CHAR), MariaDB may calculate other digits than they show. Put smaller ones than 2^63 into CAST(… AS DECIMAL(20, 2)) or the like.")

// whole is the value as a whole number, for lengths and the like.
func (v value) whole() int64 {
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

// exact returns n and scale of a value that is n / 10^scale, and false for those that are not exact.
func (v value) exact() (n *big.Int, scale int, ok bool) {
	switch v.kind {
	case integer:
		return big.NewInt(v.i), 0, true
	case unsigned:
		return new(big.Int).SetUint64(uint64(v.i)), 0, true
	case decimal:
		before, after, _ := strings.Cut(v.s, ".")
		n, ok = new(big.Int).SetString(before+after, 10)
		return n, len(after), ok
	}
	return nil, 0, false
}

// exactly returns n / 10^scale as a decimal.
func exactly(n *big.Int, scale int) (value, error) {
	digits := new(big.Int).Abs(n).String()
	if len(digits) > maxDigits || scale > maxScale {
		return value{}, fail(1690, "22003", "DECIMAL value is out of range: this server calculates with %d digits, %d of them after the point.", maxDigits, maxScale)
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

// parseNumber reads a number without a sign, as it stands in a statement.
func parseNumber(s string) (v value, ok bool, err error) {
	m := literal.FindStringSubmatch(s)
	if m == nil || m[1]+m[2] == "" {
		return v, false, nil
	}
	if strings.ContainsAny(s, "eE") {
		f, err := strconv.ParseFloat(s, 64)
		return floating(f), err == nil, nil
	}
	n, ok := new(big.Int).SetString(m[1]+m[2], 10)
	if !ok {
		return v, false, nil
	}
	switch {
	case !strings.Contains(s, ".") && n.IsInt64():
		return number(n.Int64()), true, nil
	case !strings.Contains(s, ".") && n.IsUint64():
		return positive(n.Uint64()), true, nil
	}
	v, err = exactly(n, len(m[2]))
	return v, true, err
}
