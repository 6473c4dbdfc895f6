package mysql

// oneOf returns an expression that selects one of several alternatives, as IF, CASE and COALESCE
// do. The alternatives that are not selected still affect the result's type: it is a string if any
// of them is, and otherwise the numeric type that can represent them all.
func oneOf(alternatives []expression, choose func(c *client) (value, error)) expression {
	return expression{kind: commonKind(alternatives), eval: func(c *client) (value, error) {
		v, err := choose(c)
		if err != nil || v.kind == null || v.kind >= text {
			return v, err
		}
		alike, texts, unset, mixed := true, false, false, false
		for _, e := range alternatives {
			k := e.kind
			if k == null && e.pure {
				found, err := e.eval(c)
				k = found.kind
				unset = unset || found.ambiguous && (k == null || k.isInteger())
				if err != nil || k == null {
					continue
				}
			}
			texts = texts || k >= text
			mixed = mixed || k != v.kind
			alike = alike && (k >= text || k.isInteger() && v.kind.isInteger())
		}
		switch {
		case !alike && len(alternatives) > 1:
			return v, unsupported("IF, CASE or COALESCE over numbers of different types")
		case texts:
			return textValue(v.String()), nil
		case v.signAmbiguous(), v.ambiguous && v.kind == decimal:
			return v, errAmbiguous
		case mixed: // only DECIMAL covers both signed and unsigned integers
			return value{kind: decimal, s: v.String()}, nil
		}
		v.ambiguous = v.ambiguous || unset
		return v, nil
	}}
}

// isInteger reports whether k is a signed or unsigned integer type.
func (k kind) isInteger() bool { return k == integer || k == unsigned }

// commonKind returns the kind that all the expressions share, or null.
func commonKind(alternatives []expression) kind {
	for _, e := range alternatives {
		if e.kind != alternatives[0].kind {
			return null
		}
	}
	return alternatives[0].kind
}
