package schedule

import (
	"fmt"
	"strings"
	"testing"
)

// adviceFor returns what follows the first sentence of an expression's error.
func adviceFor(t *testing.T, expression string) string {
	t.Helper()
	_, err := Cron(expression, "")
	if err == nil {
		t.Fatalf("%q was accepted", expression)
	}

	first := fmt.Sprintf("invalid cron expression: expected exactly 5 fields, found %d: [%s]. ",
		len(strings.Fields(expression)), expression)
	advice, found := strings.CutPrefix(err.Error(), first)
	if !found {
		t.Fatalf("got the error %q, want it to start with %q", err, first)
	}
	return advice
}

func TestExtraFieldsGetALineThatHasTheSameDays(t *testing.T) {
	for expression, want := range map[string]string{
		"0 30 20 * * THU":     `If the first field is the seconds, write "30 20 * * THU"`,
		"00 0 9 * * 1-5":      `If the first field is the seconds, write "0 9 * * 1-5"`, // Quartz would need a ?
		"0 0 9 ? * MON#1":     `If the first field is the seconds, write "0 9 ? * MON#1"`,
		"0 0 9 L * ?":         `If the first field is the seconds, write "0 9 L * ?"`,
		"0 0 9 */2 * MON":     `If the first field is the seconds, write "0 9 */2 * MON"`, // both must match here too
		"0 12 * * ? *":        `If the last field is the year, write "0 12 * * ?"`,
		"30 12 ? * MON-FRI *": `If the last field is the year, write "30 12 ? * MON-FRI"`,
		"0 15 10 * * ? *":     `If the first field is the seconds and the last the year, write "15 10 * * ?"`,
	} {
		if got := adviceFor(t, expression); got != want {
			t.Errorf("%q: got %q, want %q", expression, got, want)
		}
	}
}

func TestExtraFieldsGetNoLineThatCouldHaveOtherDays(t *testing.T) {
	const byName, unsupported, spaces = "List the weekdays by name", "neither seconds nor years", "must not contain spaces"
	for expression, want := range map[string]string{
		"0 0 9 ? * 2-6":        byName,
		"0 0 9 ? * MON,5":      byName,
		"0 9 ? * 2 *":          byName,
		"0 0 9 ? * 2 *":        byName,
		"0 0 9 * * */2":        byName,
		"0 0 9 * * 0-SUN":      byName,
		"0 0 9 1 JAN/3 ?":      "List the months",
		"0 0 0 1-7 * MON":      "either is enough",
		"0 0 9 ? * MON#1,FRI":  "every item counts",
		"*/5 * * * * *":        unsupported,
		"30 0 9 * * *":         unsupported,
		"0 12 * * ? 2030":      unsupported,
		"0 15 10 * * ? 2030":   unsupported,
		"0 2 * * 1, 3":         spaces,
		"0 ,30 2 * * *":        spaces,
		"0 2 * * 1, 3, 5, 6":   spaces,
		"0 0 9 ? * 6L":         "6L is SATL in Spring",
		"0 0 2 * * * * *":      fieldOrder,
		"0 0 0 30 2 *":         "never matches",
		"0 2 * * * /bin/true":  "followed by a command",
		"0 2 * * * root ls -l": "followed by a command",
	} {
		t.Run(expression, func(t *testing.T) {
			got := adviceFor(t, expression)
			if !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			if strings.Contains(got, `write "`) {
				t.Errorf("got %q, want no line to copy", got)
			}
		})
	}
}
