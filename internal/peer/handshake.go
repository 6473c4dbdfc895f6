package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Identity identifies a node.
type Identity struct {
	ClusterID string // empty until the node has joined a cluster
	Name      string // chosen by the operator
	Instance  string // random ID of the data directory; changes if the disk is wiped
}

// Kind is the purpose of a connection.
type Kind uint8

// Connection kinds.
const (
	Raft    Kind = 1 + iota // hashicorp/raft RPCs
	Call                    // calls between members of one cluster
	Join                    // calls from or to a node that has no cluster ID yet
	Entries                 // Raft log entries only; since protocol version 2
)

func (k Kind) String() string {
	switch k {
	case Raft:
		return "raft"
	case Call:
		return "call"
	case Join:
		return "join"
	case Entries:
		return "entries"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// The handshake has three messages, whose framing is the same in all protocol versions:
//
//	hello     dialer:   magic, lowest and highest version, kind, 0, length (2), identity
//	response  acceptor: magic, version, verdict, length (2), identity or reason
//	confirm   dialer:   verdict, length (2), reason
//
// An identity is three strings, each prefixed with its length (2). Any trailing bytes are reserved
// for later versions. Numbers are big-endian. The first byte of the magic distinguishes it from TLS
// and from text protocols.
const magic = "\x00ddpeer\n"

const (
	lowestVersion  = 1
	highestVersion = 2
	entriesVersion = 2 // the first version that supports Entries
)

// minVersion returns the lowest protocol version that supports the kind.
func (k Kind) minVersion() uint8 {
	if k == Entries {
		return entriesVersion
	}
	return lowestVersion
}

const (
	verdictOK      = 1
	verdictRefused = 2
)

const (
	helloHead    = len(magic) + 6
	responseHead = len(magic) + 4
	confirmHead  = 3
)

var (
	errBadProtocol = errors.New("the remote side does not speak the peer protocol")
	errLooksTLS    = fmt.Errorf("%w: it sent a TLS record", errBadProtocol)
	errLooksHTTP   = fmt.Errorf("%w: it sent an HTTP request", errBadProtocol)
)

type hello struct {
	lowest, highest uint8
	kind            Kind
	self            Identity
}

// A verdict is a response or confirm message. An accepting response carries an identity, and any
// rejection carries a reason.
type verdict struct {
	ok      bool
	version uint8
	self    Identity
	reason  string
}

func appendHello(b []byte, h hello) []byte {
	b = append(b, magic...)
	b = append(b, h.lowest, h.highest, uint8(h.kind), 0)
	return appendSized(b, appendIdentity(nil, h.self))
}

func appendResponse(b []byte, v verdict) []byte {
	b = append(b, magic...)
	if v.ok {
		return appendSized(append(b, v.version, verdictOK), appendIdentity(nil, v.self))
	}
	return appendSized(append(b, v.version, verdictRefused), []byte(sanitize(v.reason)))
}

func appendConfirm(b []byte, v verdict) []byte {
	if v.ok {
		return appendSized(append(b, verdictOK), nil)
	}
	return appendSized(append(b, verdictRefused), []byte(sanitize(v.reason)))
}

func appendSized(b, s []byte) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func appendIdentity(b []byte, i Identity) []byte {
	for _, s := range []string{i.ClusterID, i.Name, i.Instance} {
		b = appendSized(b, []byte(s))
	}
	return b
}

// readHello reads a hello message. It validates the magic before waiting for the rest.
func readHello(r io.Reader) (hello, error) {
	var h hello
	head := make([]byte, helloHead)
	if err := readMagic(r, head); err != nil {
		return h, err
	}
	rest := head[len(magic):]
	h.lowest, h.highest, h.kind = rest[0], rest[1], Kind(rest[2])
	body, err := readBody(r, helloHead, binary.BigEndian.Uint16(rest[4:]))
	if err != nil {
		return h, err
	}
	if commonVersion(h) == 0 {
		return h, nil // the identity's format is unknown; the caller rejects the version
	}
	h.self, err = parseIdentity(body)
	return h, err
}

func readResponse(r io.Reader) (verdict, error) {
	var v verdict
	head := make([]byte, responseHead)
	if err := readMagic(r, head); err != nil {
		return v, err
	}
	rest := head[len(magic):]
	body, err := readBody(r, responseHead, binary.BigEndian.Uint16(rest[2:]))
	if err != nil {
		return v, err
	}
	v.version = rest[0]
	switch rest[1] {
	case verdictOK:
		v.ok = true
		v.self, err = parseIdentity(body)
	case verdictRefused:
		v.reason = sanitize(string(body))
	default:
		err = errBadProtocol
	}
	return v, err
}

func readConfirm(r io.Reader) (verdict, error) {
	head := make([]byte, confirmHead)
	if _, err := io.ReadFull(r, head); err != nil {
		return verdict{}, err
	}
	body, err := readBody(r, confirmHead, binary.BigEndian.Uint16(head[1:]))
	if err != nil {
		return verdict{}, err
	}
	switch head[0] {
	case verdictOK:
		return verdict{ok: true}, nil
	case verdictRefused:
		return verdict{reason: sanitize(string(body))}, nil
	}
	return verdict{}, errBadProtocol
}

// readMagic fills head, which must start with the magic. It fails early, without waiting for the
// rest, if the first bytes belong to another protocol.
func readMagic(r io.Reader, head []byte) error {
	if _, err := io.ReadFull(r, head[:2]); err != nil {
		return err
	}
	if head[0] >= 0x14 && head[0] <= 0x17 && head[1] == 3 {
		return errLooksTLS
	}
	if looksLikeHTTP(head) {
		return errLooksHTTP
	}
	if string(head[:2]) != magic[:2] {
		return errBadProtocol
	}
	if _, err := io.ReadFull(r, head[2:len(magic)]); err != nil {
		return err
	}
	if string(head[:len(magic)]) != magic {
		return errBadProtocol
	}
	_, err := io.ReadFull(r, head[len(magic):])
	return err
}

// looksLikeHTTP reports whether b starts with the first two letters of a method that clients use.
func looksLikeHTTP(b []byte) bool {
	switch string(b[:2]) {
	case "GE", "PO", "PU", "PA", "DE":
		return true
	}
	return false
}

func readBody(r io.Reader, head int, size uint16) ([]byte, error) {
	if head+int(size) > maxHandshake {
		return nil, fmt.Errorf("%w: a handshake message of %d bytes is too large", errBadProtocol, head+int(size))
	}
	body := make([]byte, size)
	_, err := io.ReadFull(r, body)
	return body, err
}

func parseIdentity(b []byte) (Identity, error) {
	var i Identity
	for _, s := range []*string{&i.ClusterID, &i.Name, &i.Instance} {
		if len(b) < 2 {
			return i, errBadProtocol
		}
		n := int(binary.BigEndian.Uint16(b))
		if b = b[2:]; len(b) < n {
			return i, errBadProtocol
		}
		*s, b = string(b[:n]), b[n:]
	}
	return i, i.check()
}

// check rejects an identity that is incomplete or unsafe to print.
func (i Identity) check() error {
	switch {
	case i.ClusterID != "" && !validField(i.ClusterID, maxID):
		return fmt.Errorf("%w: invalid cluster ID", errBadProtocol)
	case !validField(i.Name, maxName):
		return fmt.Errorf("%w: invalid node name", errBadProtocol)
	case !validField(i.Instance, maxID):
		return fmt.Errorf("%w: invalid instance ID", errBadProtocol)
	}
	return nil
}

// validField reports whether s consists of 1 to limit ASCII letters, digits, '.', '-' or '_'.
func validField(s string, limit int) bool {
	for _, c := range []byte(s) {
		letter := c|0x20 >= 'a' && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_' {
			return false
		}
	}
	return s != "" && len(s) <= limit
}

// commonVersion returns the highest protocol version that both sides support, or 0 if there is
// none.
func commonVersion(h hello) uint8 {
	v := min(h.highest, highestVersion)
	if v < h.lowest || v < lowestVersion {
		return 0
	}
	return v
}
