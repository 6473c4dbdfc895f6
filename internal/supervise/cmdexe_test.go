package supervise

import (
	"strings"
	"testing"
)

func TestShellLine(t *testing.T) {
	for _, tt := range []struct {
		argv []string
		want string
	}{
		{[]string{"cmd.exe", "/c", `if exist "a b" job`}, `cmd.exe /c "if exist "a b" job"`},
		{[]string{`C:\my os\cmd`, "/v:on", "/C", `dir a\`}, `"C:\my os\cmd" /v:on /C "dir a\"`},
		{[]string{"cmd", "/c", "type", "a b"}, ""},
		{[]string{"cmd", "/c", "find", "/c", "a"}, ""},
		{[]string{"cmd", "/k", "find", "/c", "a"}, ""},
		{[]string{"cmd", "/k", "dir"}, ""},
		{[]string{"cmd", "/c"}, ""},
		{[]string{"cmd", "/?"}, ""},
		{[]string{"cmd"}, ""},
	} {
		if got, err := shellLine(tt.argv); got != tt.want || err != nil {
			t.Errorf("%q: got %#q, %v, want %#q", tt.argv, got, err, tt.want)
		}
	}
}

func TestShellLineRejectsCommandsThatWouldNotRun(t *testing.T) {
	for line, want := range map[string]bool{"cd jobs\r\njob": true, "\njob": true, "job\r\n": false} {
		if _, err := shellLine([]string{"cmd", "/c", line}); (err != nil) != want {
			t.Errorf("%q: got the error %v", line, err)
		}
	}
}

func TestBatchLine(t *testing.T) {
	check := func(want string, argv ...string) {
		t.Helper()
		if want != "" {
			want = `cmd.exe /s /c ""C:\job.cmd" ` + want + `"`
		}
		if got, err := batchLine(`C:\job.cmd`, argv); got != want || err != nil {
			t.Errorf("%q: got %#q, %v, want %#q", argv, got, err, want)
		}
	}
	const plain = `-Dk=v a,b /f C:\out\ 5% done! %NAME% `
	const operators = `& && | || < <nul <in.txt 2>&1 1>&2 >&2 > >> 1> 2>> >log 2>nul 1>>C:\logs\%DATE%.txt`
	for arg := range strings.FieldsSeq(plain + operators) {
		check("", "job", arg)
		check(arg+` "a&b" `+arg, "job", arg, "a&b", arg)
	}
	for text := range strings.FieldsSeq(`a&b a|b a>b >=1.2 >>=1 <=2 <2 <html> &x9 |x ^ a^&b &&& >>> 3>x >a&b 2>&1x`) {
		check(`"`+text+`"`, "job", text)
	}
	check("", "job", "a & b", `{"a":"b&c"}`)
	check(`"R&D\\" "" "a b\\" a\\\"b`, "job", `R&D\`, "", `a b\`, `a\"b`)
	check(`"a b"`, `my jobs\job`, "a b")
	check("a", `R&D\job`, "a")
}

func TestBatchLineRejectsWhatCannotBeQuoted(t *testing.T) {
	for _, args := range [][2]string{
		{"a", "secret\nb"}, {"a", ">secret\nb"}, {">", `say "secret&b"`}, {"a", `"secret"|b`}, {`5"`, "secret & b"}, {`5"`, "secret^b"},
	} {
		_, err := batchLine(`C:\job.cmd`, []string{"job", args[0], args[1], "c"})
		if err == nil || !strings.Contains(err.Error(), "argument 2 ") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error with the position and without the text", args, err)
		}
	}
}
