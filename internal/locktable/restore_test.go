package locktable

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The checksum comes last, so Restore reads corrupt records before it can know. They must cause an
// error, and no panic.
func TestCorruptRecordIsRejected(t *testing.T) {
	lockOf := func(all []*command.Record, name string) *command.LockRecord {
		for _, record := range all {
			if record.GetLock().GetName() == name {
				return record.GetLock()
			}
		}
		t.Fatalf("the snapshot has no lock %q", name)
		return nil
	}

	for name, c := range map[string]struct {
		corrupt func(all []*command.Record)
		want    string
	}{
		"lock before the header": {
			func(all []*command.Record) { all[0], all[1] = all[1], all[0] },
			"does not begin with a header",
		},
		"locks out of order": {
			func(all []*command.Record) { lockOf(all, "a").Name = "z" },
			"out of order",
		},
		"bucket without a count": {
			func(all []*command.Record) { lockOf(all, "rate").Rate.Count = nil },
			"window is incomplete",
		},
		"member of a complete set": {
			func(all []*command.Record) { lockOf(all, "set1").Holders[0].Set = []string{"set1"} },
			"belongs to no set",
		},
		"set without its last member": {
			func(all []*command.Record) { lockOf(all, "set1").Holders[0].Set = []string{"set1", "set2", "set3"} },
			"missing from some of its locks",
		},
		"key of two plain locks": {
			func(all []*command.Record) { lockOf(all, "b").Holders[0].Key = pad("k1") },
			"a key has two claims",
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "acquire k1 a ttl=9; acquire k2 b ttl=9; acquire k3 rate slots=2 per=9 ttl=9; acquire k4 set=set1,set2 ttl=9")
			data, err := snapshotBytes(table.Snapshot(), 10)
			if err != nil {
				t.Fatal(err)
			}

			all := records(data)
			c.corrupt(all)
			var body []byte
			for _, record := range all[:len(all)-1] {
				raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(record)
				if err != nil {
					t.Fatal(err)
				}
				body = protowire.AppendBytes(body, raw)
			}

			_, err = Restore(bytes.NewReader(seal(body)))
			if !errors.Is(err, ErrBadSnapshot) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want ErrBadSnapshot with %q", err, c.want)
			}
		})
	}
}
