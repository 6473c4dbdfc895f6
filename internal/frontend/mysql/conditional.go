package mysql

// oneOf returns an expression that selects one of several alternatives, as IF, CASE and COALESCE
// do. The alternatives that are not selected still affect the result's type: it is a string if any
// of them is, and otherwise the numeric type that can represent them all.
func oneOf(alternatives []expression, choose func(c *client) (value, error)) expression {
	return expression{kind: commonKind(alternatives), eval: func(c *client) (value, error) {
		chosen, err := choose(c)
		if err != nil || chosen.kind == null || chosen.kind >= text {
			return chosen, err
		}

		compatible := true
		anyText := false
		anyAmbiguous := false
		mixedKinds := false
		for _, alternative := range alternatives {
			otherKind := alternative.kind
			if otherKind == null && alternative.pure {
				found, err := alternative.eval(c)
				otherKind = found.kind
				anyAmbiguous = anyAmbiguous || found.ambiguous && (otherKind == null || otherKind.isInteger())
				if err != nil || otherKind == null {
					continue
				}
			}
			anyText = anyText || otherKind >= text
			mixedKinds = mixedKinds || otherKind != chosen.kind
			compatible = compatible && (otherKind >= text || otherKind.isInteger() && chosen.kind.isInteger())
		}

		switch {
		case !compatible && len(alternatives) > 1:
			return chosen, unsupported("IF, CASE or COALESCE over numbers of different types")
		case anyText:
			return textValue(chosen.String()), nil
		case chosen.signAmbiguous(), chosen.ambiguous && chosen.kind == decimal:
			return chosen, errAmbiguous
		case mixedKinds: // only DECIMAL covers both signed and unsigned integers
			return value{kind: decimal, s: chosen.String()}, nil
		}

		chosen.ambiguous = chosen.ambiguous || anyAmbiguous
		return chosen, nil
	}}
}

// isInteger reports whether k is a signed or unsigned integer type.
func (k kind) isInteger() bool { return k == integer || k == unsigned }

// commonKind returns the kind that all the expressions share, or null.
func commonKind(alternatives []expression) kind {
	for _, alternative := range alternatives {
		if alternative.kind != alternatives[0].kind {
			return null
		}
	}
	return alternatives[0].kind
}
