package mysql

// In SQL, the type of IF, CASE or COALESCE depends on all the alternatives, not only on the one
// that is chosen. IF(1, 1, 1.5) is 1.0 in MariaDB, because 1.5 makes the result a decimal, and
// "1.0" is another lock name than "1". This file converts the chosen value where the result is sure
// to be MariaDB's, and fails where it is not.
//
// The alternatives that are not chosen must not run, because one may be GET_LOCK. So their kinds
// are not always known.

// oneOf returns an expression whose value is the one that choose selects from the alternatives.
func oneOf(alternatives []expression, choose func(c *client) (value, error)) expression {
	return expression{kind: commonKind(alternatives), eval: func(c *client) (value, error) {
		chosen, err := choose(c)
		if err != nil || chosen.kind == null || chosen.kind.isString() {
			return chosen, err // no alternative changes NULL or a string
		}
		return convertChosenNumber(c, chosen, alternatives)
	}}
}

// convertChosenNumber gives a number the type of all the alternatives, among which is its own.
func convertChosenNumber(c *client, chosen value, alternatives []expression) (value, error) {
	survey := surveyAlternatives(c, alternatives, chosen.kind)
	switch {
	case survey.mayChangeDigits && len(alternatives) > 1:
		// IF(1, 1, 1.5)
		return chosen, unsupported("IF, CASE or COALESCE over numbers of different types")

	case survey.anyString:
		// IF(1, 5, 'x') is the string '5'.
		return textValue(chosen.String()), nil

	case chosen.signAmbiguous(), chosen.ambiguous && chosen.kind == decimal:
		// IF(1, @u, 2) after SET @u = 9223372036854775808, or COALESCE(@d) after SET @d = 1.50
		return chosen, errAmbiguous

	case survey.mixedKinds:
		// IF(1, 7, CAST(5 AS UNSIGNED)): only DECIMAL covers both signed and unsigned integers.
		return value{kind: decimal, s: chosen.String()}, nil
	}

	// COALESCE(@unset, 5) is 5, but MariaDB types it as a string, so it is ambiguous.
	chosen.ambiguous = chosen.ambiguous || survey.anyAmbiguous
	return chosen, nil
}

// alternativesSurvey is what the alternatives mean for the type of a chosen number.
type alternativesSurvey struct {
	// mayChangeDigits means that the common type may print the number differently. The only
	// alternatives that are sure not to do that are strings, and integers if the number is one too.
	mayChangeDigits bool
	anyString       bool // an alternative is a string
	mixedKinds      bool // an alternative is not known to have the number's kind
	anyAmbiguous    bool // an alternative is an ambiguous NULL or integer; see value.ambiguous
}

// surveyAlternatives compares the kind of each alternative with that of the chosen number. It
// evaluates only pure alternatives, such as variables, to learn their kind. Any other whose kind is
// unknown, such as @x + 1, counts as a number of another kind. NULL fits every kind.
func surveyAlternatives(c *client, alternatives []expression, chosenKind kind) alternativesSurvey {
	var survey alternativesSurvey
	for _, alternative := range alternatives {
		otherKind := alternative.kind
		if otherKind == unknownKind && alternative.pure {
			other, err := alternative.eval(c)
			if other.ambiguous && (other.kind == null || other.kind.isInteger()) {
				survey.anyAmbiguous = true
			}
			if err != nil || other.kind == null {
				continue
			}
			otherKind = other.kind
		}

		bothAreIntegers := otherKind.isInteger() && chosenKind.isInteger()
		if otherKind.isString() {
			survey.anyString = true
		} else if !bothAreIntegers {
			survey.mayChangeDigits = true
		}
		if otherKind != chosenKind {
			survey.mixedKinds = true
		}
	}
	return survey
}

// commonKind returns the kind that all the expressions share, or unknownKind.
func commonKind(alternatives []expression) kind {
	for _, alternative := range alternatives {
		if alternative.kind != alternatives[0].kind {
			return unknownKind
		}
	}
	return alternatives[0].kind
}
