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

// A token is a lexical token of a statement.
type token struct {
	kind       tokenKind
	text       string // a string without its quotes, or a word as written
	stringKind kind   // strings only: text, or octets for a binary literal
	quoted     bool   // words only: a quoted identifier, which is never a keyword
	start, end int    // byte offsets in the statement
}

type tokenKind uint8

const (
	endToken       tokenKind = iota
	wordToken                // a keyword or an identifier, possibly quoted
	variableToken            // @name
	systemToken              // @@name, @@scope.name
	stringToken              // includes hexadecimal and bit literals
	numberToken              // an unsigned numeric literal
	parameterToken           // ?
	symbolToken              // an operator or punctuation
)

// lex splits a statement into tokens. It skips comments but, like MySQL, includes the content of
// executable comments (/*! … */).
func lex(s string, d dialect) ([]token, error) {
	l := lexer{s: s, dialect: d}
	for {
		l.skip()
		t, err := l.next()
		if err == nil && l.disputed != "" {
			err = unsupported("executable comments that MySQL and MariaDB treat differently, such as " + quote(l.disputed))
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
	executed bool   // inside /*! … */
	disputed string // a comment that MySQL and MariaDB interpret differently
	tokens   []token
}

func (l *lexer) rest() string { return l.s[l.at:] }

// versioned matches the start of an executable comment, with its optional minimum version.
var versioned = regexp.MustCompile(`^/\*(M?)!([0-9]{5,6})?`)

// timeLimitOnly matches the body of an executable comment that only sets a statement time limit.
// MySQL and MariaDB use different variables for that, so applications send both.
var timeLimitOnly = regexp.MustCompile(`(?i)^[\s,]*(SET\s+)?((SESSION|LOCAL)\s+|@@SESSION\.)?max_(execution|statement)_time\s*:?=[\s0-9.]+,?\s*\*/`)

// skip skips white space and comments. A versioned comment is executed if this server's version is
// high enough. The comment is marked as disputed if MariaDB might treat it differently: MariaDB
// ignores comments for MySQL 5.7 and later, and executes its own /*M! comments.
func (l *lexer) skip() {
	for {
		rest := strings.TrimLeftFunc(l.rest(), unicode.IsSpace)
		l.at = len(l.s) - len(rest)
		line := strings.HasPrefix(rest, "#") || strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' ')
		comment := versioned.FindStringSubmatch(rest)
		switch {
		case comment != nil:
			n, _ := strconv.Atoi(comment[2])
			if (n >= 50700 || comment[1] != "") && !timeLimitOnly.MatchString(rest[len(comment[0]):]) {
				l.disputed = rest
			}
			if n > versionNumber || comment[1] != "" {
				l.skipPast(rest, "*/")
				continue
			}
			l.at, l.executed = l.at+len(comment[0]), true
		case l.executed && strings.HasPrefix(rest, "*/"):
			l.at, l.executed = l.at+2, false
		case strings.HasPrefix(rest, "/*"):
			l.skipPast(rest, "*/")
		case line:
			l.skipPast(rest, "\n")
		default:
			return
		}
	}
}

// skipPast advances past the next occurrence of end, or to the end of the statement.
func (l *lexer) skipPast(rest, end string) {
	begin := len(end) // so that /*/ does not close itself
	if i := strings.Index(rest[begin:], end); i >= 0 {
		l.at += begin + i + len(end)
		return
	}
	l.at = len(l.s)
}

// symbols lists the multi-character operators, longest first.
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
		t.kind, t.stringKind = stringToken, text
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
		t, err = l.intValue()
	case letter(rest):
		t.kind, t.text = wordToken, l.word("")
		err = l.prefixedString(&t)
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

// word reads letters, digits and any of the characters in more.
func (l *lexer) word(more string) string {
	from := l.at
	for l.at < len(l.s) && (letter(l.rest()) || strings.IndexByte(more, l.s[l.at]) >= 0) {
		_, n := utf8.DecodeRuneInString(l.rest())
		l.at += n
	}
	return l.s[from:l.at]
}

// prefixedString turns the word t into a string token if it is the prefix of a string literal: a
// character set introducer such as _utf8mb4, or N, X or B.
func (l *lexer) prefixedString(t *token) (err error) {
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
		return nil // two tokens, as in SELECT'a'
	}
	t.kind, t.stringKind = stringToken, text
	if t.text, err = l.quoted(q[0], false); err != nil {
		return err
	}
	switch {
	case word == "x" && len(t.text)%2 == 1:
		return syntax(t.text)
	case word == "x" || word == "b":
		return t.digits(t.text, word)
	case word == "_binary":
		t.stringKind = octets
	case word != "n" && charsetOf(word[1:]) != utf8Charset && !isASCII(t.text):
		return unsupported("non-ASCII characters after " + word)
	}
	if word[0] == '_' && l.dialect.client != utf8Charset && !isASCII(t.text) {
		return errTranscoded
	}
	return nil
}

// digits decodes a hexadecimal (base "x") or bit (base "b") literal.
func (t *token) digits(s, base string) error {
	t.kind, t.stringKind = stringToken, octets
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

func (l *lexer) intValue() (token, error) {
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

// quoted reads a string or a quoted identifier. A doubled quote stands for the quote character.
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
