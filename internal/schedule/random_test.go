package schedule

import (
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// randomItems has valid and invalid items for each of the five fields.
var randomItems = [][]string{
	strings.Fields("0 0 0 30 * */15 */60 ? H"),
	strings.Fields("0 9 9 9 * 22-2 1-5/2 ? L"),
	strings.Fields("* * * * ? ? ? 1 31 1-7 8-14 22-28 1-31 */2 */31 L l L-3 15W *-\x1b/2"),
	strings.Fields("* * * * * * 2 JUL jan-mar */3 THU"),
	strings.Fields("* * ? ? 0 1 7 2-6 1-7 6-2/2 */2 MON thu THU tHu MON-THU THU-FRI/2 MON#1 thu#4 THUL fril " +
		"MON#5 6L 2#1 L FRI#L *-l *-\x1b/2"),
}

// randomExpressions returns the same expressions in every run. Some have a second or a year.
func randomExpressions() []string {
	random := rand.New(rand.NewPCG(1, 2))
	expressions := make([]string, 2000)
	for i := range expressions {
		var fields []string
		if random.IntN(5) == 0 {
			fields = append(fields, "0")
		}
		for _, items := range randomItems {
			field := items[random.IntN(len(items))]
			if random.IntN(8) == 0 {
				field += "," + items[random.IntN(len(items))]
			}
			fields = append(fields, field)
		}
		if random.IntN(10) == 0 {
			fields = append(fields, "*")
		}
		expressions[i] = strings.Join(fields, " ")
	}
	return expressions
}

// forEachAccepted calls check with each random expression that is valid.
func forEachAccepted(t *testing.T, check func(expression string, s *Schedule)) {
	t.Helper()
	accepted := 0
	for _, expression := range randomExpressions() {
		if s, err := Cron(expression, ""); err == nil {
			accepted++
			check(expression, s)
		}
	}
	if accepted < 200 {
		t.Errorf("only %d random expressions are valid", accepted)
	}
}

func TestStoredSpellingHasTheSameMeaning(t *testing.T) {
	forEachAccepted(t, func(expression string, s *Schedule) {
		if stored := Canonical(expression); !reflect.DeepEqual(mustCron(t, stored, "").cron, s.cron) {
			t.Errorf("%q is stored as %q, which has another meaning", expression, stored)
		}
	})
}

func TestStoredSpellingNeedsANewNodeOnlyForMonthDays(t *testing.T) {
	forEachAccepted(t, func(expression string, s *Schedule) {
		hasMonthDays := len(s.cron.DomConstraints)+len(s.cron.DowConstraints) > 0
		if _, err := parseCrontab(Canonical(expression)); (err != nil) != hasMonthDays {
			t.Errorf("%q: crontab's syntax gives the error %v", expression, err)
		}
	})
}

func TestDescriptionHasNoControlCharacters(t *testing.T) {
	forEachAccepted(t, func(expression string, s *Schedule) {
		if text := s.describeDays().Text; strings.ContainsFunc(text, unicode.IsControl) {
			t.Errorf("%q: got %q", expression, text)
		}
	})
}

func TestAdvisedLinesAreAcceptedWithoutAWarning(t *testing.T) {
	advisedLine := regexp.MustCompile(`(?:[Ww]rite|, or) "([^"\\]+)"`)
	advised := 0
	for _, expression := range randomExpressions() {
		var advice string
		if s, err := Cron(expression, ""); err != nil {
			advice = err.Error()
		} else {
			advice = s.describeDays().Text
		}

		for _, match := range advisedLine.FindAllStringSubmatch(advice, -1) {
			advised++
			if got := mustCron(t, match[1], "").describeDays(); got.IsWarning {
				t.Errorf("%q gets the advice %q, which gets the warning %q", expression, match[1], got.Text)
			}
		}
	}
	if advised < 50 {
		t.Errorf("only %d lines were advised", advised)
	}
}
