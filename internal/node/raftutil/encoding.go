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
	maxDataLen  = 64 << 20 // the same as in package storage
	maxLabelLen = 4 << 10  // for an ID, an address or an error message
	maxEntries  = 1 << 16
)

var errMalformedEntries = errors.New("malformed AppendEntries message")

func appendBytes(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendRequest(b []byte, r *raft.AppendEntriesRequest) []byte {
	b = appendNumbers(b, uint64(r.ProtocolVersion))
	b = appendBytes(appendBytes(b, r.ID), r.Addr)
	b = appendNumbers(b, r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex, uint64(len(r.Entries)))
	for _, e := range r.Entries {
		at := int64(0)
		if !e.AppendedAt.IsZero() {
			at = e.AppendedAt.UnixNano()
		}
		b = appendNumbers(b, e.Index, e.Term, uint64(e.Type), uint64(at))
		b = appendBytes(appendBytes(b, e.Data), e.Extensions)
	}
	return b
}

func appendResponse(b []byte, r *raft.AppendEntriesResponse, failure error) []byte {
	flags, message := uint64(0), ""
	if r.Success {
		flags |= flagSuccess
	}
	if r.NoRetryBackoff {
		flags |= flagNoBackoff
	}
	if failure != nil {
		message = failure.Error()
	}
	b = appendNumbers(b, uint64(r.ProtocolVersion), r.Term, r.LastLog, flags)
	return appendBytes(b, []byte(message[:min(len(message), maxLabelLen)]))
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
	b := make([]byte, n)
	_, r.err = io.ReadFull(r.in, b)
	return b
}

func (r *decoder) request() (*raft.AppendEntriesRequest, error) {
	req := &raft.AppendEntriesRequest{}
	req.ProtocolVersion = raft.ProtocolVersion(r.number())
	req.ID, req.Addr = r.field(maxLabelLen), r.field(maxLabelLen)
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

func (r *decoder) entry(e *raft.Log) {
	e.Index, e.Term, e.Type = r.number(), r.number(), raft.LogType(r.number())
	if at := r.number(); at != 0 {
		e.AppendedAt = time.Unix(0, int64(at))
	}
	e.Data, e.Extensions = r.field(maxDataLen), r.field(maxDataLen)
}

// response decodes into resp. It returns the follower's error as a *peer.RemoteError.
func (r *decoder) response(resp *raft.AppendEntriesResponse) error {
	resp.ProtocolVersion = raft.ProtocolVersion(r.number())
	resp.Term, resp.LastLog = r.number(), r.number()
	flags := r.number()
	resp.Success, resp.NoRetryBackoff = flags&flagSuccess != 0, flags&flagNoBackoff != 0
	failure := r.field(maxLabelLen)
	if r.err == nil && len(failure) > 0 {
		return &peer.RemoteError{Text: string(failure)}
	}
	return r.err
}
