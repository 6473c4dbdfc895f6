package lua

import "math"

func mathFunctions() map[string]Value {
	members := map[string]Value{
		"pi":     math.Pi,
		"huge":   math.Inf(1),
		"random": random,
		"max":    extreme(func(n, best float64) bool { return n > best }),
		"min":    extreme(func(n, best float64) bool { return n < best }),
		"modf": func(s *State, args Args) []Value {
			n := s.NumberArg(args, 1)
			if math.IsInf(n, 0) {
				return []Value{n, math.Copysign(0, n)}
			}
			whole, fraction := math.Modf(n)
			return []Value{whole, fraction}
		},
		"frexp": func(s *State, args Args) []Value {
			fraction, exponent := math.Frexp(s.NumberArg(args, 1))
			return []Value{fraction, float64(exponent)}
		},
		"ldexp": func(s *State, args Args) []Value {
			return []Value{math.Ldexp(s.NumberArg(args, 1), s.intArg(args, 2))}
		},
		"randomseed": func(s *State, args Args) []Value {
			s.random = uint64(uint32(s.intArg(args, 1)))<<16 | 0x330e
			return nil
		},
	}

	for name, apply := range map[string]func(float64) float64{
		"abs":   math.Abs,
		"ceil":  math.Ceil,
		"floor": math.Floor,
		"sqrt":  math.Sqrt,
		"exp":   math.Exp,
		"log":   math.Log,
		"log10": log10,
		"sin":   math.Sin,
		"cos":   math.Cos,
		"tan":   math.Tan,
		"asin":  math.Asin,
		"acos":  math.Acos,
		"atan":  math.Atan,
		"sinh":  math.Sinh,
		"cosh":  math.Cosh,
		"tanh":  math.Tanh,
		"deg":   func(n float64) float64 { return n / (math.Pi / 180) },
		"rad":   func(n float64) float64 { return n * (math.Pi / 180) },
	} {
		members[name] = func(s *State, args Args) []Value { return []Value{apply(s.NumberArg(args, 1))} }
	}

	for name, apply := range map[string]func(a, b float64) float64{
		"pow":   math.Pow,
		"fmod":  math.Mod,
		"mod":   math.Mod,
		"atan2": math.Atan2,
	} {
		members[name] = func(s *State, args Args) []Value {
			return []Value{apply(s.NumberArg(args, 1), s.NumberArg(args, 2))}
		}
	}
	return members
}

// log10 is exact for powers of ten, as in C. Go's Log10(1000) is just below 3.
func log10(n float64) float64 {
	result := math.Log10(n)
	if whole := math.Round(result); math.Abs(whole) <= 308 && math.Pow10(int(whole)) == n {
		return whole
	}
	return result
}

func extreme(isBetter func(n, best float64) bool) func(*State, Args) []Value {
	return func(s *State, args Args) []Value {
		best := s.NumberArg(args, 1)
		for i := 2; i <= len(args); i++ {
			if n := s.NumberArg(args, i); isBetter(n, best) {
				best = n
			}
		}
		return []Value{best}
	}
}

// random uses POSIX's lrand48, as Redis does, so that a seed gives the same numbers.
func random(s *State, args Args) []Value {
	s.random = (s.random*0x5deece66d + 0xb) & (1<<48 - 1)
	fraction := float64(s.random>>17%math.MaxInt32) / math.MaxInt32
	if len(args) == 0 {
		return []Value{fraction}
	}

	low := 1.0
	high := float64(s.intArg(args, len(args)))
	if len(args) > 1 {
		low = float64(s.intArg(args, 1))
	}
	if len(args) > 2 || low > high {
		s.Raisef("bad arguments to 'random' (expected an interval that is not empty)")
	}
	return []Value{math.Floor(fraction*(high-low+1)) + low}
}
