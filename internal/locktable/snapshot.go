package locktable

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"io"
	"slices"

	"github.com/tidwall/btree"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// needs is the version of what is in the table: at most its level.
func (t *Table) needs() uint32 {
	if t.access.Changes > 0 {
		return 3
	}
	remembered := len(t.asks) + t.past.n + len(t.spent.broken.list) + len(t.calendar) + t.sets + t.tasks.Len()
	if remembered > 0 {
		return 2
	}
	return settingsLevel(t.settings)
}

// Snapshot writes a table, in the form of the table's level, as it was when the snapshot was taken, while entries are applied in between.
// The maps are copied on write. If a lock or session is about to change before it was written, its image is kept. All calls but Encode must
// be serialised with those to the table.
type Snapshot struct {
	table    *Table
	part     part
	cursor   string // the last name or id written in this part
	written  int    // spent keys
	header   *command.SnapshotHeader
	sessions *btree.Map[string, *grant.Session]
	locks    *btree.Map[string, *grant.Lock]
	spent    spentKeys
	tasks    *btree.Map[string, *task]
	past     []*past
	dropped  uint64 // past holds that had been dropped
	broken   []brokenKey

	taskImages    map[*grant.Lock]*command.TaskRecord
	lockImages    map[*grant.Lock]*lockImage
	sessionImages map[*grant.Session]*command.SessionRecord

	collected []piece // by Collect, for Encode
	sum       hash.Hash
	buf       []byte
	trailer   command.SnapshotTrailer
}

// piece is a record on its way out.
type piece struct {
	lock  lockImage              // if the others are nil
	other *command.Record        // nil: a lock
	later func() *command.Record // nil, or makes a record that never changes, or one that depends on all before
}

// part is the section of the snapshot that is being written.
type part int

const (
	partHeader part = iota
	partSessions
	partLocks
	partSpent
	partTasks
	partHistory
	partBroken
	partTrailer
	partEnd
)

// Snapshot begins a snapshot of the present state. It takes constant time. There can be several at a time, each of which
// costs a little with every first change of a lock until it is closed.
func (t *Table) Snapshot() *Snapshot {
	s := t.newSnapshot()
	t.snapshots = append(t.snapshots, s)
	return s
}

func (t *Table) newSnapshot() *Snapshot {
	return &Snapshot{
		table: t,
		header: &command.SnapshotHeader{
			Version: t.level, Now: int64(t.Now()), LastToken: t.grants.LastToken(), LastSeq: t.grants.LastSeq(), Settings: t.settings,
			Calendar: t.calendar.records(), AccessToken: t.access.All, AccessChanges: t.access.Changes,
		},
		tasks:         t.tasks.Copy(),
		taskImages:    make(map[*grant.Lock]*command.TaskRecord),
		sessions:      t.grants.CopySessions(),
		locks:         t.grants.CopyLocks(),
		spent:         t.spent.clone(),
		past:          t.past.list,
		dropped:       t.past.drops,
		broken:        t.spent.broken.list,
		lockImages:    make(map[*grant.Lock]*lockImage),
		sessionImages: make(map[*grant.Session]*command.SessionRecord),
		sum:           sha256.New(),
	}
}

// Close ends the snapshot, written to its end or not. It can be called again.
func (s *Snapshot) Close() {
	s.table.snapshots = slices.DeleteFunc(s.table.snapshots, func(x *Snapshot) bool { return x == s })
}

// Next returns the next chunk of up to most records (a record is a session, a lock or task with all its claims, a thousand
// spent keys or past holds, or a broken key), valid until the next call, or io.EOF after the last one.
func (s *Snapshot) Next(most int) ([]byte, error) {
	if err := s.Collect(most); err != nil {
		return nil, err
	}
	return s.Encode()
}

// Collect is the part of Next during which the table must not change: it collects the content of the records, and looks at a thousand past
// holds at most. It returns io.EOF when all were written. Encode follows.
func (s *Snapshot) Collect(most int) error {
	if s.part == partEnd {
		return io.EOF
	}
	clear(s.collected)
	s.collected = s.collected[:0]
	for len(s.collected) < most && s.part != partEnd {
		s.collectSome(most)
		if s.part == partHistory && len(s.collected) > 0 {
			break // which looks at up to a thousand past holds
		}
	}
	return nil
}

// Encode returns the bytes of what Collect has collected, valid until the next call. The table may go on meanwhile.
func (s *Snapshot) Encode() ([]byte, error) {
	s.buf = s.buf[:0]
	for i := range s.collected {
		if err := s.encode(&s.collected[i]); err != nil {
			return nil, err
		}
	}
	return s.buf, nil
}

// collectSome collects records of the present part, until there are most, and goes to the next part when there are fewer.
func (s *Snapshot) collectSome(most int) {
	switch s.part {
	case partHeader:
		s.collect(&command.Record{Kind: &command.Record_Header{Header: s.header}})
		s.enter(partSessions)
	case partSessions:
		s.collectSessions(most)
		s.enterIfFewer(most, partLocks)
	case partLocks:
		s.collectLocks(most)
		s.enterIfFewer(most, partSpent)
	case partSpent:
		s.collectSpent(most)
		s.enterIfFewer(most, partTasks)
	case partTasks:
		s.collectTasks(most)
		s.enterIfFewer(most, partHistory)
	case partHistory:
		if !s.collectHistory() {
			s.enter(partBroken)
		}
	case partBroken:
		s.collectBroken(most)
		s.enterIfFewer(most, partTrailer)
	case partTrailer:
		s.collectLater(func() *command.Record {
			s.trailer.Sha256 = s.sum.Sum(nil)
			return &command.Record{Kind: &command.Record_Trailer{Trailer: &s.trailer}}
		})
		s.enter(partEnd)
	}
}

func (s *Snapshot) collect(r *command.Record) { s.collected = append(s.collected, piece{other: r}) }

// collectLater leaves the record to Encode, since its content no longer changes.
func (s *Snapshot) collectLater(make func() *command.Record) {
	s.collected = append(s.collected, piece{later: make})
}

func (s *Snapshot) enterIfFewer(most int, p part) {
	if len(s.collected) < most {
		s.enter(p)
	}
}

func (s *Snapshot) enter(p part) { s.part, s.cursor = p, "" }

func (s *Snapshot) collectSessions(most int) {
	s.sessions.Ascend(s.cursor, func(id string, x *grant.Session) bool {
		if id == s.cursor {
			return true
		}
		if len(s.collected) >= most {
			return false
		}
		image := s.sessionImages[x]
		if image == nil {
			image = sessionRecord(x)
		}
		delete(s.sessionImages, x)
		s.collect(&command.Record{Kind: &command.Record_Session{Session: image}})
		s.cursor = id
		s.trailer.Sessions++
		return true
	})
}

func (s *Snapshot) collectLocks(most int) {
	s.locks.Ascend(s.cursor, func(name string, l *grant.Lock) bool {
		if name == s.cursor {
			return true
		}
		if len(s.collected) >= most {
			return false
		}
		if image := s.lockImages[l]; image != nil {
			s.collected = append(s.collected, piece{lock: *image})
			delete(s.lockImages, l)
		} else {
			s.collected = append(s.collected, piece{lock: s.table.lockImage(l)})
		}
		s.cursor = name
		s.trailer.Locks++
		return true
	})
}

// collectSpent needs no look at the keys: those that are in this snapshot stay as they are.
func (s *Snapshot) collectSpent(most int) {
	for len(s.collected) < most && s.written < s.spent.n {
		from, n := s.written, min(spentRecordLen, s.spent.n-s.written)
		s.collectLater(func() *command.Record {
			r := &command.SpentRecord{Keys: make([]*command.Spent, 0, n)}
			for _, k := range s.spent.slice(from, n) {
				r.Keys = append(r.Keys, &command.Spent{Key: k.key.Reveal(), At: int64(k.at)})
			}
			return &command.Record{Kind: &command.Record_Spent{Spent: r}}
		})
		s.written += n
		s.trailer.Spent += uint64(n)
	}
}

// encode appends a record to the chunk. The checksum covers everything before the trailer.
func (s *Snapshot) encode(p *piece) error {
	start := len(s.buf)
	switch {
	case p.later != nil:
		p.other = p.later()
	case p.other == nil && p.lock.record == nil:
		s.buf = p.lock.plain.AppendDelimited(s.buf)
	case p.other == nil:
		p.other = &command.Record{Kind: &command.Record_Lock{Lock: p.lock.record}}
	}
	if p.other != nil {
		m := protodelim.MarshalOptions{MarshalOptions: proto.MarshalOptions{Deterministic: true}}
		out := bytes.NewBuffer(s.buf)
		if _, err := m.MarshalTo(out, p.other); err != nil {
			return err
		}
		s.buf = out.Bytes()
	}
	s.sum.Write(s.buf[start:])
	return nil
}

// beforeChange must be called before l, one of its claims or what is remembered with them changes.
func (t *Table) beforeChange(l *grant.Lock) {
	for _, s := range t.snapshots {
		if l.Manual() {
			s.keepTask(l)
		} else {
			s.keepLock(l)
		}
	}
}

// beforeSessionChange must be called before s or what is remembered with it changes.
func (t *Table) beforeSessionChange(s *grant.Session) {
	for _, x := range t.snapshots {
		x.keepSession(s)
	}
}

// existedAtStart reports whether x was among all when the snapshot began. Nobody asks for images of what has come since, so that they would pile up for as
// long as somebody reads a backup.
func existedAtStart[T comparable](all *btree.Map[string, T], name string, x T) bool {
	found, _ := all.Get(name)
	return found == x
}

// keepLock keeps the image of l if l is still to be written.
func (s *Snapshot) keepLock(l *grant.Lock) {
	if s.part > partLocks || (s.part == partLocks && s.cursor != "" && l.Name() <= s.cursor) {
		return
	}
	if s.lockImages[l] == nil && existedAtStart(s.locks, l.Name(), l) {
		image := s.table.lockImage(l)
		s.lockImages[l] = &image
	}
}

// keepSession keeps the image of x if x is still to be written.
func (s *Snapshot) keepSession(x *grant.Session) {
	if s.part > partSessions || (s.part == partSessions && s.cursor != "" && x.ID() <= s.cursor) {
		return
	}
	if s.sessionImages[x] == nil && existedAtStart(s.sessions, x.ID(), x) {
		s.sessionImages[x] = sessionRecord(x)
	}
}

func sessionRecord(x *grant.Session) *command.SessionRecord {
	n, m := x.Attrs(), stateOf(x)
	r := &command.SessionRecord{
		Id: x.ID(), Seq: x.Seq(), Ttl: int64(x.TTL()), Deadline: int64(x.Deadline()), Opened: int64(m.opened),
		Owner: n.Owner, Metadata: n.Metadata, Forgotten: m.replies.forgotten,
	}
	for _, p := range m.replies.list {
		r.Replies = append(r.Replies, &command.Reply{
			Request: p.number, Op: p.op, Key: p.key, Code: uint32(p.code), Released: uint32(p.released),
		})
	}
	return r
}

// lockImage is a lock as it is to be written.
type lockImage struct {
	plain  command.PlainLock
	record *command.LockRecord // nil: plain is all
}

func (t *Table) lockImage(l *grant.Lock) lockImage {
	c := l.Holders().First()
	if l.Holders().Len() != 1 || l.Waiters().Len() > 0 || l.BlockedUntil() != 0 || l.Limited() || l.Per() > 0 || !c.Plain() || t.asks[l] != nil {
		return lockImage{record: t.lockRecord(l)}
	}
	return lockImage{plain: command.PlainLock{
		Name: l.Name(), Slots: l.Slots(), Key: c.Key(), Seq: c.Seq(), Token: c.Token(), Mode: Mode(c.Mode()), Since: int64(c.Since()),
		TTL: int64(c.TTL()), Deadline: int64(c.Deadline()), RequestId: c.RequestID(),
	}}
}

// lockRecord is l with all its claims, and what its holders are asked.
func (t *Table) lockRecord(l *grant.Lock) *command.LockRecord {
	r := &command.LockRecord{Name: l.Name(), Slots: l.Slots(), BlockedUntil: int64(l.BlockedUntil()), BlockedSeq: l.BlockedSeq(), Limited: l.Limited()}
	if per, uses, seq := l.Rate(); per > 0 {
		r.Rate = &command.Rate{Per: int64(per), Seq: seq}
		for _, u := range uses {
			r.Rate.From, r.Rate.Count = append(r.Rate.From, int64(u.From)), append(r.Rate.Count, u.Count)
		}
	}
	for c := l.Holders().First(); c != nil; c = c.Next() {
		r.Holders = append(r.Holders, claimRecord(c))
	}
	for c := l.Waiters().First(); c != nil; c = c.Next() {
		r.Waiters = append(r.Waiters, claimRecord(c))
	}
	if a := t.asks[l]; a != nil {
		r.Ask = &command.AskRecord{Owner: a.owner, Reason: a.reason, At: int64(a.at), Until: int64(a.until)}
	}
	return r
}

// waitForever stands for Never in a snapshot.
const waitForever = -1

func claimRecord(c *grant.Claim) *command.Claim {
	r := &command.Claim{
		Key: c.Key().Reveal(), Seq: c.Seq(), Mode: Mode(c.Mode()), Token: c.Token(), Since: int64(c.Since()), Session: sharedID(c),
		First: inheritedStart(c).record(),
	}
	r.Take, r.Permits = permitsOf(c).record()
	r.From = int64(c.From())
	if c.Primary() != c {
		r.Set = []string{c.Primary().Lock().Name()}
		return r
	}
	if c.SetSize() > 0 {
		r.Set, r.Enough = lockNames(c), uint32(c.Enough())
	}
	r.Ttl, r.LockDelay, r.RequestId = int64(c.TTL()), int64(c.LockDelay()), c.RequestID()
	r.Owner, r.Metadata = c.Owner(), c.Metadata()
	if !c.Waiting() {
		r.Waited = int64(c.Waited())
		if c.Session() == nil {
			r.Deadline = int64(c.Deadline())
		}
		return r
	}
	r.Deadline, r.WaitUntil = int64(c.Deadline()), int64(c.WaitUntil())
	if c.WaitUntil() == Never {
		r.WaitUntil = waitForever
	}
	return r
}

// Hash returns the SHA-256 of the state. Equal tables have equal hashes, and it is the checksum that a snapshot of this
// moment ends with. It takes time in proportion to the state.
func (t *Table) Hash() [sha256.Size]byte {
	s := t.newSnapshot()
	for {
		if _, err := s.Next(1 << 10); err != nil {
			break
		}
	}
	return [sha256.Size]byte(s.trailer.GetSha256())
}
