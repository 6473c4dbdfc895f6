package spent

import (
	"hash/maphash"
	"iter"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// index maps spent keys to their sequence numbers in Keys. Every acquire looks up a key,
// and every release adds one and removes another, all at random places. A Go map would store the
// keys again and miss the cache several times for each operation; this table has 8 bytes per slot
// and usually misses once.
//
// It uses open addressing with linear probing. Clients choose keys, so the hash is randomly seeded,
// which does not affect the table's behaviour.
type index struct {
	slots []slot // a power of two; at most five eighths are in use
	n     int
	seed  maphash.Seed
}

type slot struct {
	hash uint32 // 0 if the slot is empty
	seq  uint32
}

const minSlots = 16

func (x *index) hash(key *grant.Key) uint32 { return uint32(maphash.Bytes(x.seed, key[:])) | 1<<31 }

func (x *index) mask() uint32 { return uint32(len(x.slots) - 1) }

// candidates iterates over the sequence numbers of the keys that have the same hash as key.
func (x *index) candidates(key *grant.Key) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		if x.n == 0 {
			return
		}
		hash := x.hash(key)
		mask := x.mask()
		for i := hash & mask; x.slots[i].hash != 0; i = (i + 1) & mask {
			if x.slots[i].hash == hash && !yield(x.slots[i].seq) {
				return
			}
		}
	}
}

func (x *index) add(key *grant.Key, seq uint32) {
	if x.slots == nil {
		x.seed = maphash.MakeSeed()
	}

	// The slack lets a full queue of 2^k keys add one before it drops one, without doubling.
	x.n++
	if x.n > len(x.slots)/2+len(x.slots)/8 {
		x.resize(max(minSlots, 2*len(x.slots)))
	}
	x.insert(slot{x.hash(key), seq})
}

func (x *index) insert(item slot) {
	i := item.hash & x.mask()
	for x.slots[i].hash != 0 {
		i = (i + 1) & x.mask()
	}
	x.slots[i] = item
}

// remove removes a key, which must have been added with seq.
func (x *index) remove(key *grant.Key, seq uint32) {
	want := slot{x.hash(key), seq}
	mask := x.mask()
	gap := want.hash & mask
	for x.slots[gap] != want {
		gap = (gap + 1) & mask
	}

	// Move later slots back into the gap, unless that would put them before their home position.
	for i := (gap + 1) & mask; x.slots[i].hash != 0; i = (i + 1) & mask {
		if (i-x.slots[i].hash)&mask >= (i-gap)&mask {
			x.slots[gap] = x.slots[i]
			gap = i
		}
	}
	x.slots[gap] = slot{}

	x.n--
	if x.n < len(x.slots)/8 && len(x.slots) > minSlots {
		x.resize(len(x.slots) / 2)
	}
}

func (x *index) resize(size int) {
	old := x.slots
	x.slots = make([]slot, size)
	for _, item := range old {
		if item.hash != 0 {
			x.insert(item)
		}
	}
}
