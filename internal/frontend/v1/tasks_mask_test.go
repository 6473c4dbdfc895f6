package v1_test

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
)

// failWith fails an attempt with text as its error and output, and returns the task.
func (j *job) failWith(text, output string) map[string]any {
	j.Helper()
	j.claim(`"metadata":""`, "status=claimed")
	body, err := json.Marshal(map[string]string{"key": j.key, "error": text, "output": output})
	if err != nil {
		j.Fatal(err)
	}

	j.srv.OK("POST", "/v1/tasks/t/fail", string(body))
	return j.show()
}

func TestCredentialsInAFailureAreMasked(t *testing.T) {
	const unchanged = ""
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		for text, want := range map[string]string{
			"cannot reach postgres://app:hunter2@db:5432/shop": "cannot reach postgres://***@db:5432/shop",
			"redis://:p@ss/hunter2@cache/0":                    "redis://***@cache/0",
			"amqp://app:1234@queue":                            "amqp://***@queue",
			"https://hunter2@git.example/shop.git":             "https://***@git.example/shop.git",
			"401 for https://api.example/v1?key=hunter2&n=7":   "401 for https://api.example/v1?key=***&n=***",
			"host=db password=hunter2 dbname=shop":             "host=db password=*** dbname=shop",
			"Server=db;Pwd=hunter2;Database=shop":              "Server=db;Pwd=***;Database=shop",
			"PGPASSWORD='a hunter2' pg_dump":                   "PGPASSWORD=*** pg_dump",
			"AWS_SECRET_ACCESS_KEY=hunter2 aws s3 ls":          "AWS_SECRET_ACCESS_KEY=*** aws s3 ls",
			`{"id": "shop", "client_secret": "a\"hunter2"}`:    `{"id": "shop", "client_secret": ***}`,
			`body "{\"apiKey\":\"hunter2\"}" was rejected`:     `body "{\"apiKey\":***}" was rejected`,
			`{'passwd': 'cut off hunter2`:                      `{'passwd': ***`,
			"backup --db-password hunter2 --all":               "backup --db-password *** --all",
			"['backup', '--token', 'hunter2'] has failed":      "['backup', '--token', ***] has failed",
			"curl -H 'Authorization: Bearer a.hunter2' url":    "curl -H 'Authorization: Bearer ***' url",
			"Authorization: Basic aHVudGVyMg==\nHost: db":      "Authorization: Basic ***\nHost: db",

			"Access denied for 'app'@'web-1' (using password: YES)": unchanged,
			"Unexpected token: <":                          unchanged,
			"404 for http://registry:4873/@shop/cart":      unchanged,
			"Duplicate entry: key=17":                      unchanged,
			"Basic validation failed for ada@shop.example": unchanged,
		} {
			if want == unchanged {
				want = text
			}
			if task := j.failWith(text, text); task["error"] != want || task["output"] != want {
				t.Errorf("%q: got the error %q and the output %q, want %q", text, task["error"], task["output"], want)
			}
		}
	})
}

func TestFailureThatMaskingLengthensIsTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each text is at its limit, and masking adds two bytes.
		text := "?a=1 " + strings.Repeat("x", 16<<10-8) + "€"
		output := "€" + strings.Repeat("x", 2<<10-8) + " ?a=1"

		task := newJob(t).failWith(text, output)

		if want := "?a=*** " + strings.Repeat("x", 16<<10-8); task["error"] != want {
			t.Errorf("got the error %.20q…, want its beginning without the split character", task["error"])
		}
		if want := strings.Repeat("x", 2<<10-8) + " ?a=***"; task["output"] != want {
			t.Errorf("got the output %.20q…, want its end without the split character", task["output"])
		}
	})
}

func TestResultIsNotMasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const result = "https://files.example/a?token=kept"
		j := newJob(t).claim(`"metadata":""`, "status=claimed")

		j.srv.OK("POST", "/v1/tasks/t/complete", `{"key":"`+j.key+`","result":"`+result+`"}`)

		if got := j.show()["result"]; got != result {
			t.Errorf("got the result %q, want %q", got, result)
		}
	})
}
