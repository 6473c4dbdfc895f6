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
func lex(sql string, d dialect) ([]token, error) {
	l := lexer{s: sql, dialect: d}
	for {
		l.skip()
		tok, err := l.next()
		if err == nil && l.disputed != "" {
			err = unsupported("executable comments that MySQL and MariaDB treat differently, such as " +
				quote(l.disputed))
		}
		if err != nil {
			return nil, err
		}

		l.tokens = append(l.tokens, tok)
		if tok.kind == endToken {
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

		isLineComment := strings.HasPrefix(rest, "#") || strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' ')
		executable := versioned.FindStringSubmatch(rest)
		switch {
		case executable != nil:
			minVersion, _ := strconv.Atoi(executable[2])
			if (minVersion >= 50700 || executable[1] != "") && !timeLimitOnly.MatchString(rest[len(executable[0]):]) {
				l.disputed = rest
			}
			if minVersion > versionNumber || executable[1] != "" {
				l.skipPast(rest, "*/")
				continue
			}
			l.at += len(executable[0])
			l.executed = true
		case l.executed && strings.HasPrefix(rest, "*/"):
			l.at += 2
			l.executed = false
		case strings.HasPrefix(rest, "/*"):
			l.skipPast(rest, "*/")
		case isLineComment:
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
	tok := token{start: l.at}
	rest := l.rest()
	if rest == "" {
		tok.end = l.at
		return tok, nil
	}

	var err error
	switch c := rest[0]; {
	case c == '`' || c == '"' && l.dialect.ansiQuotes:
		tok.kind = wordToken
		tok.quoted = true
		tok.text, err = l.quoted(c, true)
	case c == '\'' || c == '"':
		tok.kind = stringToken
		tok.stringKind = text
		tok.text, err = l.quoted(c, false)
	case strings.HasPrefix(rest, "@@"):
		l.at += 2
		tok.kind = systemToken
		tok.text = l.word(".")
	case c == '@':
		l.at++
		tok.kind = variableToken
		if name := l.rest(); name != "" && strings.ContainsRune("'\"`", rune(name[0])) {
			tok.text, err = l.quoted(name[0], name[0] == '`')
		} else {
			tok.text = l.word(".")
		}
	case c == '?':
		l.at++
		tok.kind = parameterToken
	case c >= '0' && c <= '9' || c == '.' && len(rest) > 1 && rest[1] >= '0' && rest[1] <= '9':
		tok, err = l.number()
	case startsWithWordChar(rest):
		tok.kind = wordToken
		tok.text = l.word("")
		err = l.prefixedString(&tok)
	default:
		_, size := utf8.DecodeRuneInString(rest)
		tok.kind = symbolToken
		tok.text = rest[:size]
		for _, symbol := range symbols {
			if strings.HasPrefix(rest, symbol) {
				tok.text = symbol
				break
			}
		}
		l.at += len(tok.text)
	}

	tok.end = l.at
	return tok, err
}

// startsWithWordChar reports whether s starts with a letter, a digit, _ or $.
func startsWithWordChar(s string) bool {
	r, _ := utf8.DecodeRuneInString(s)
	return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r)
}

// word reads letters, digits and any of the characters in more.
func (l *lexer) word(more string) string {
	start := l.at
	for l.at < len(l.s) && (startsWithWordChar(l.rest()) || strings.IndexByte(more, l.s[l.at]) >= 0) {
		_, size := utf8.DecodeRuneInString(l.rest())
		l.at += size
	}
	return l.s[start:l.at]
}

// prefixedString turns the word tok into a string token if it is the prefix of a string literal: a
// character set introducer such as _utf8mb4, or N, X or B.
func (l *lexer) prefixedString(tok *token) (err error) {
	prefix := strings.ToLower(tok.text)
	start := l.at
	if prefix[0] == '_' {
		l.skip()
	}

	rest := l.rest()
	if rest == "" || rest[0] != '\'' && (rest[0] != '"' || l.dialect.ansiQuotes) {
		l.at = start
		return nil
	}
	if prefix != "n" && prefix != "x" && prefix != "b" && prefix[0] != '_' {
		l.at = start
		return nil // two tokens, as in SELECT'a'
	}

	tok.kind = stringToken
	tok.stringKind = text
	if tok.text, err = l.quoted(rest[0], false); err != nil {
		return err
	}

	switch {
	case prefix == "x" && len(tok.text)%2 == 1:
		return syntax(tok.text)
	case prefix == "x" || prefix == "b":
		return tok.digits(tok.text, prefix)
	case prefix == "_binary":
		tok.stringKind = octets
	case prefix != "n" && charsetOf(prefix[1:]) != utf8Charset && !isASCII(tok.text):
		return unsupported("non-ASCII characters after " + prefix)
	}
	if prefix[0] == '_' && l.dialect.client != utf8Charset && !isASCII(tok.text) {
		return errTranscoded
	}
	return nil
}

// digits decodes a hexadecimal (base "x") or bit (base "b") literal.
func (t *token) digits(s, base string) error {
	t.kind = stringToken
	t.stringKind = octets
	if base == "b" {
		n, ok := new(big.Int).SetString("0"+s, 2)
		if !ok || len(s) > maxText {
			return syntax(s)
		}
		t.text = string(n.FillBytes(make([]byte, (len(s)+7)/8)))
		return nil
	}

	decoded, err := hex.DecodeString(strings.Repeat("0", len(s)%2) + s)
	if err != nil {
		return syntax(s)
	}
	t.text = string(decoded)
	return nil
}

// number reads a number of any kind, or a string of bytes such as 0x41 or 0b1000001.
func (l *lexer) number() (token, error) {
	tok := token{kind: numberToken, start: l.at}
	if rest := l.rest(); len(rest) > 2 && (rest[:2] == "0x" || rest[:2] == "0b") {
		l.at += 2
		word := l.word("")
		if word == "" {
			return tok, syntax(rest)
		}
		return tok, tok.digits(word, rest[1:2])
	}

	tok.text = l.word(".")
	last := tok.text[len(tok.text)-1]
	exponentFollows := last == 'e' || last == 'E'
	if exponentFollows && l.at < len(l.s) && (l.s[l.at] == '-' || l.s[l.at] == '+') {
		l.at++
		l.word("")
		tok.text = l.s[tok.start:l.at]
	}
	return tok, nil
}

var escapes = map[byte]string{
	'0': "\x00",
	'b': "\b",
	'n': "\n",
	'r': "\r",
	't': "\t",
	'Z': "\x1a",
	'%': `\%`,
	'_': `\_`,
}

// quoted reads a string or a quoted identifier. A doubled quote stands for the quote character.
func (l *lexer) quoted(quote byte, isIdentifier bool) (string, error) {
	start := l.at
	l.at++

	var content strings.Builder
	for l.at < len(l.s) {
		c := l.s[l.at]
		l.at++
		switch {
		case c == '\\' && !isIdentifier && !l.dialect.plainBackslash && l.at < len(l.s):
			unescaped, known := escapes[l.s[l.at]]
			if !known {
				unescaped = l.s[l.at : l.at+1]
			}
			content.WriteString(unescaped)
			l.at++
		case c != quote:
			content.WriteByte(c)
		case l.at < len(l.s) && l.s[l.at] == quote:
			content.WriteByte(quote)
			l.at++
		default:
			return content.String(), nil
		}
	}
	return "", syntax(l.s[start:])
}
