package mysql

// oneOf returns an expression that selects one of several alternatives, as IF, CASE and COALESCE
// do. The alternatives that are not selected still affect the result's type: it is a string if any
// of them is, and otherwise the numeric type that can represent them all.
func oneOf(several []expression, choose func(c *client) (value, error)) expression {
	return expression{kind: common(several), eval: func(c *client) (value, error) {
		v, err := choose(c)
		if err != nil || v.kind == null || v.kind >= text {
			return v, err
		}
		alike, texts, unset, mixed := true, false, false, false
		for _, e := range several {
			k := e.kind
			if k == null && e.look {
				found, err := e.eval(c)
				k = found.kind
				unset = unset || found.vague && (k == null || k.isWhole())
				if err != nil || k == null {
					continue
				}
			}
			texts = texts || k >= text
			mixed = mixed || k != v.kind
			alike = alike && (k >= text || k.isWhole() && v.kind.isWhole())
		}
		switch {
		case !alike && len(several) > 1:
			return v, unsupported("IF, CASE or COALESCE over numbers of different types")
		case texts:
			return words(v.String()), nil
		case v.unsure(), v.vague && v.kind == decimal:
			return v, errVague
		case mixed: // only DECIMAL covers both signed and unsigned integers
			return value{kind: decimal, s: v.String()}, nil
		}
		v.vague = v.vague || unset
		return v, nil
	}}
}

// isInteger reports whether k is a signed or unsigned integer type.
func (k kind) isWhole() bool { return k == integer || k == unsigned }

// commonKind returns the kind that all the expressions share, or null.
func common(several []expression) kind {
	for _, e := range several {
		if e.kind != several[0].kind {
			return null
		}
	}
	return several[0].kind
}
