package mysql

// oneOf is an expression whose value is that of one of several, such as IF and COALESCE. The others count all the same: with a text among them the
// value is a text, and a number gets the digits of the type that can hold them all.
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
			return v, unsupported("a choice between numbers of different types")
		case texts:
			return words(v.String()), nil
		case v.unsure(), v.vague && v.kind == decimal:
			return v, errVague
		case mixed: // the type that has all whole numbers
			return value{kind: decimal, s: v.String()}, nil
		}
		v.vague = v.vague || unset
		return v, nil
	}}
}

// isWhole reports whether k has whole numbers only.
func (k kind) isWhole() bool { return k == integer || k == unsigned }

// common returns the kind that all have, or null.
func common(several []expression) kind {
	for _, e := range several {
		if e.kind != several[0].kind {
			return null
		}
	}
	return several[0].kind
}
