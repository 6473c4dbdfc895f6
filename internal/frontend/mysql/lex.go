package mysql

import (
	"encoding/hex"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// token is a part of a statement.
type token struct {
	kind       tokenKind
	text       string // a string without its quotes, a word as it was written
	kindOfText kind   // of a string: text, or octets if it was written in digits
	quoted     bool   // of a word: it is a name, and not a word of the language
	start, end int    // its place in the statement
}

type tokenKind uint8

const (
	endToken       tokenKind = iota
	wordToken                // a name or a word of the language; `quoted` names as well
	variableToken            // @name
	systemToken              // @@name, @@scope.name
	stringToken              // also one in hexadecimal or binary digits
	numberToken              //
	parameterToken           // ?
	symbolToken              // an operator or a bracket
)

// lex splits a statement. Comments are left out; the contents of /*! … */ count, as in MySQL.
func lex(s string, d dialect) ([]token, error) {
	l := lexer{s: s, dialect: d}
	for {
		l.skip()
		t, err := l.next()
		if err == nil && l.disputed != "" {
			err = unsupported("comments that count in MySQL or in MariaDB only, such as " + brief(l.disputed))
		}
		if err != nil {
			return nil, err
		}
		l.tokens = append(l.tokens, t)
		if t.kind == endToken {
			return l.tokens, nil
		}
	}
}

type lexer struct {
	s        string
	at       int
	dialect  dialect
	executed bool   // within /*! … */
	disputed string // a comment that MySQL and MariaDB read differently
	tokens   []token
}

func (l *lexer) rest() string { return l.s[l.at:] }

// versioned is the beginning of a comment that counts in some versions.
var versioned = regexp.MustCompile(`^/\*(M?)!([0-9]{5,6})?`)

// limiting is the rest of a comment that only limits the time of statements. Each database has its own words for that, and programs send both.
var limiting = regexp.MustCompile(`(?i)^[\s,]*(SET\s+)?((SESSION|LOCAL)\s+|@@SESSION\.)?max_(execution|statement)_time\s*:?=[\s0-9.]+,?\s*\*/`)

// skip goes past white space and comments. A comment with a version has the meaning that it has for the version of this server. If MariaDB may read it
// differently, it is refused: that leaves out what is for MySQL from 5.7 on, and takes what is for itself.
func (l *lexer) skip() {
	for {
		rest := strings.TrimLeftFunc(l.rest(), unicode.IsSpace)
		l.at = len(l.s) - len(rest)
		line := strings.HasPrefix(rest, "#") || strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' ')
		comment := versioned.FindStringSubmatch(rest)
		switch {
		case comment != nil:
			n, _ := strconv.Atoi(comment[2])
			if (n >= 50700 || comment[1] != "") && !limiting.MatchString(rest[len(comment[0]):]) {
				l.disputed = rest
			}
			if n > versionNumber || comment[1] != "" {
				l.pass(rest, "*/")
				continue
			}
			l.at, l.executed = l.at+len(comment[0]), true
		case l.executed && strings.HasPrefix(rest, "*/"):
			l.at, l.executed = l.at+2, false
		case strings.HasPrefix(rest, "/*"):
			l.pass(rest, "*/")
		case line:
			l.pass(rest, "\n")
		default:
			return
		}
	}
}

// pass goes behind the next end, or to the end of the statement.
func (l *lexer) pass(rest, end string) {
	begin := len(end) // a comment does not end with the star that begins it
	if i := strings.Index(rest[begin:], end); i >= 0 {
		l.at += begin + i + len(end)
		return
	}
	l.at = len(l.s)
}

// The longest come first.
var symbols = []string{"<=>", ":=", "<=", ">=", "<>", "!=", "||", "&&"}

func (l *lexer) next() (token, error) {
	t := token{start: l.at}
	rest := l.rest()
	if rest == "" {
		t.end = l.at
		return t, nil
	}
	var err error
	switch c := rest[0]; {
	case c == '`' || c == '"' && l.dialect.ansiQuotes:
		t.kind, t.quoted = wordToken, true
		t.text, err = l.quoted(c, true)
	case c == '\'' || c == '"':
		t.kind, t.kindOfText = stringToken, text
		t.text, err = l.quoted(c, false)
	case strings.HasPrefix(rest, "@@"):
		l.at += 2
		t.kind, t.text = systemToken, l.word(".")
	case c == '@':
		l.at++
		t.kind = variableToken
		if q := l.rest(); q != "" && strings.ContainsRune("'\"`", rune(q[0])) {
			t.text, err = l.quoted(q[0], q[0] == '`')
		} else {
			t.text = l.word(".")
		}
	case c == '?':
		l.at++
		t.kind = parameterToken
	case c >= '0' && c <= '9' || c == '.' && len(rest) > 1 && rest[1] >= '0' && rest[1] <= '9':
		t, err = l.number()
	case letter(rest):
		t.kind, t.text = wordToken, l.word("")
		err = l.introduced(&t)
	default:
		_, n := utf8.DecodeRuneInString(rest)
		t.kind, t.text = symbolToken, rest[:n]
		for _, s := range symbols {
			if strings.HasPrefix(rest, s) {
				t.text = s
				break
			}
		}
		l.at += len(t.text)
	}
	t.end = l.at
	return t, err
}

func letter(s string) bool {
	r, _ := utf8.DecodeRuneInString(s)
	return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r)
}

// word reads letters, digits and the characters of more.
func (l *lexer) word(more string) string {
	from := l.at
	for l.at < len(l.s) && (letter(l.rest()) || strings.IndexByte(more, l.s[l.at]) >= 0) {
		_, n := utf8.DecodeRuneInString(l.rest())
		l.at += n
	}
	return l.s[from:l.at]
}

// introduced reads the string after _utf8mb4, N and the like, and after X and B, which has digits.
func (l *lexer) introduced(t *token) (err error) {
	word, from := strings.ToLower(t.text), l.at
	if word[0] == '_' {
		l.skip()
	}
	q := l.rest()
	if q == "" || q[0] != '\'' && (q[0] != '"' || l.dialect.ansiQuotes) {
		l.at = from
		return nil
	}
	if word != "n" && word != "x" && word != "b" && word[0] != '_' {
		l.at = from
		return nil // two tokens: SELECT'a'
	}
	t.kind, t.kindOfText = stringToken, text
	if t.text, err = l.quoted(q[0], false); err != nil {
		return err
	}
	switch {
	case word == "x" && len(t.text)%2 == 1:
		return syntax(t.text)
	case word == "x" || word == "b":
		return t.digits(t.text, word)
	case word == "_binary":
		t.kindOfText = octets
	case word != "n" && charsetOf(word[1:]) != utf8Charset && !isASCII(t.text):
		return unsupported("characters outside ASCII after " + word)
	}
	if word[0] == '_' && l.dialect.client != utf8Charset && !isASCII(t.text) {
		return errForeign
	}
	return nil
}

// digits reads a string that is written in hexadecimal (x) or binary (b) digits.
func (t *token) digits(s, base string) error {
	t.kind, t.kindOfText = stringToken, octets
	if base == "b" {
		n, ok := new(big.Int).SetString("0"+s, 2)
		if !ok || len(s) > maxText {
			return syntax(s)
		}
		t.text = string(n.FillBytes(make([]byte, (len(s)+7)/8)))
		return nil
	}
	b, err := hex.DecodeString(strings.Repeat("0", len(s)%2) + s)
	if err != nil {
		return syntax(s)
	}
	t.text = string(b)
	return nil
}

func (l *lexer) number() (token, error) {
	t := token{kind: numberToken, start: l.at}
	if rest := l.rest(); len(rest) > 2 && (rest[:2] == "0x" || rest[:2] == "0b") {
		l.at += 2
		word := l.word("")
		if word == "" {
			return t, syntax(rest)
		}
		return t, t.digits(word, rest[1:2])
	}
	t.text = l.word(".")
	if last := t.text[len(t.text)-1]; (last == 'e' || last == 'E') && l.at < len(l.s) && (l.s[l.at] == '-' || l.s[l.at] == '+') {
		l.at++
		l.word("")
		t.text = l.s[t.start:l.at]
	}
	return t, nil
}

var escapes = map[byte]string{'0': "\x00", 'b': "\b", 'n': "\n", 'r': "\r", 't': "\t", 'Z': "\x1a", '%': `\%`, '_': `\_`}

// quoted reads a string or a quoted name. Within it, the quote is written twice.
func (l *lexer) quoted(quote byte, name bool) (string, error) {
	from := l.at
	l.at++
	var b strings.Builder
	for l.at < len(l.s) {
		c := l.s[l.at]
		l.at++
		switch {
		case c == '\\' && !name && !l.dialect.plainBackslash && l.at < len(l.s):
			e, known := escapes[l.s[l.at]]
			if !known {
				e = l.s[l.at : l.at+1]
			}
			b.WriteString(e)
			l.at++
		case c != quote:
			b.WriteByte(c)
		case l.at < len(l.s) && l.s[l.at] == quote:
			b.WriteByte(quote)
			l.at++
		default:
			return b.String(), nil
		}
	}
	return "", syntax(l.s[from:])
}
