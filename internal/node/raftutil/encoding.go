package raftutil

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// This is the wire format of entryTransport. Numbers are varints, and byte strings are prefixed
// with their length.
//
//	request   Raft protocol version, leader ID, leader address, term, previous index,
//	          previous term, commit index, number of entries, entries
//	entry     index, term, type, append time (Unix nanoseconds, or 0), data, extensions
//	response  Raft protocol version, term, last index, flags, error message
//
// Changing it requires a new protocol version in package peer.

const (
	flagSuccess = 1 << iota
	flagNoBackoff
)

// Limits on decoded input.
const (
	maxDataLen       = 64 << 20 // the same as in package storage
	maxShortFieldLen = 4 << 10  // for an ID, an address or an error message
	maxEntries       = 1 << 16
)

var errMalformedEntries = errors.New("malformed AppendEntries message")

func appendBytes(buf, field []byte) []byte {
	return append(binary.AppendUvarint(buf, uint64(len(field))), field...)
}

func appendNumbers(buf []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		buf = binary.AppendUvarint(buf, n)
	}
	return buf
}

func appendRequest(buf []byte, req *raft.AppendEntriesRequest) []byte {
	buf = appendNumbers(buf, uint64(req.ProtocolVersion))
	buf = appendBytes(appendBytes(buf, req.ID), req.Addr)
	buf = appendNumbers(buf, req.Term, req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex, uint64(len(req.Entries)))

	for _, entry := range req.Entries {
		appendedAt := int64(0)
		if !entry.AppendedAt.IsZero() {
			appendedAt = entry.AppendedAt.UnixNano()
		}
		buf = appendNumbers(buf, entry.Index, entry.Term, uint64(entry.Type), uint64(appendedAt))
		buf = appendBytes(appendBytes(buf, entry.Data), entry.Extensions)
	}
	return buf
}

func appendResponse(buf []byte, resp *raft.AppendEntriesResponse, failure error) []byte {
	flags, message := uint64(0), ""
	if resp.Success {
		flags |= flagSuccess
	}
	if resp.NoRetryBackoff {
		flags |= flagNoBackoff
	}
	if failure != nil {
		message = failure.Error()
	}

	buf = appendNumbers(buf, uint64(resp.ProtocolVersion), resp.Term, resp.LastLog, flags)
	return appendBytes(buf, []byte(message[:min(len(message), maxShortFieldLen)]))
}

// decoder reads the wire format. After the first error it returns zero values.
type decoder struct {
	in  *bufio.Reader
	err error
}

func (r *decoder) number() (n uint64) {
	if r.err == nil {
		n, r.err = binary.ReadUvarint(r.in)
	}
	return n
}

// field reads a byte string of at most maxLen bytes into a new slice.
func (r *decoder) field(maxLen uint64) []byte {
	n := r.number()
	if r.err == nil && n > maxLen {
		r.err = fmt.Errorf("%w: field has %d bytes, limit is %d", errMalformedEntries, n, maxLen)
	}
	if r.err != nil || n == 0 {
		return nil
	}

	buf := make([]byte, n)
	_, r.err = io.ReadFull(r.in, buf)
	return buf
}

func (r *decoder) request() (*raft.AppendEntriesRequest, error) {
	req := &raft.AppendEntriesRequest{}
	req.ProtocolVersion = raft.ProtocolVersion(r.number())
	req.ID, req.Addr = r.field(maxShortFieldLen), r.field(maxShortFieldLen)
	req.Term, req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = r.number(), r.number(), r.number(), r.number()

	n := r.number()
	if r.err == nil && n > maxEntries {
		r.err = fmt.Errorf("%w: %d entries, limit is %d", errMalformedEntries, n, maxEntries)
	}
	if r.err != nil || n == 0 {
		return req, r.err
	}

	logs := make([]raft.Log, n)
	req.Entries = make([]*raft.Log, n)
	for i := range logs {
		r.entry(&logs[i])
		req.Entries[i] = &logs[i]
	}
	return req, r.err
}

func (r *decoder) entry(entry *raft.Log) {
	entry.Index, entry.Term, entry.Type = r.number(), r.number(), raft.LogType(r.number())
	if appendedAt := r.number(); appendedAt != 0 {
		entry.AppendedAt = time.Unix(0, int64(appendedAt))
	}
	entry.Data, entry.Extensions = r.field(maxDataLen), r.field(maxDataLen)
}

// response decodes into resp. It returns the follower's error as a *peer.RemoteError.
func (r *decoder) response(resp *raft.AppendEntriesResponse) error {
	resp.ProtocolVersion = raft.ProtocolVersion(r.number())
	resp.Term, resp.LastLog = r.number(), r.number()
	flags := r.number()
	resp.Success, resp.NoRetryBackoff = flags&flagSuccess != 0, flags&flagNoBackoff != 0

	failure := r.field(maxShortFieldLen)
	if r.err == nil && len(failure) > 0 {
		return &peer.RemoteError{Text: string(failure)}
	}
	return r.err
}
