package grant

import "hash/maphash"

// keyIndex maps lock keys to claims. To save memory it stores only an 8-byte hash of each key; the
// key itself is in the claim. Clients choose keys, so the hash is randomly seeded, which does not
// affect the table's behaviour. Go maps never shrink, so the index is rebuilt when it becomes
// mostly empty.
type keyIndex struct {
	m    map[uint64]*Claim
	n    int // number of keys
	peak int // the largest size that m has had
	seed maphash.Seed
	mask uint64 // applied to hashes; all ones except in tests
}

// keyIndexSmall is the size below which rebuilding the map is not worthwhile.
const keyIndexSmall = 1 << 16

var keyIndexMask = ^uint64(0) // tests narrow it to force collisions

func (x *keyIndex) hash(k *Key) uint64 { return maphash.Bytes(x.seed, k[:]) & x.mask }

func (x *keyIndex) get(k Key) *Claim {
	if x.m == nil {
		return nil
	}
	c := x.m[x.hash(&k)]
	for c != nil && c.key != k {
		c = c.sameHash()
	}
	return c
}

// sameHash returns the next claim in the collision chain of c, which is almost always nil.
func (c *Claim) sameHash() *Claim {
	if c.extra == nil {
		return nil
	}
	return c.extra.sameHash
}

// put adds c. Its key must not be in the index.
func (x *keyIndex) put(c *Claim) {
	if x.m == nil {
		x.m, x.seed, x.mask = make(map[uint64]*Claim), maphash.MakeSeed(), keyIndexMask
	}
	h := x.hash(&c.key)
	if other := x.m[h]; other != nil {
		c.ensureExtra().sameHash = other
	}
	x.m[h] = c
	x.n++
	x.peak = max(x.peak, len(x.m))
}

// remove removes c, which must be in the index.
func (x *keyIndex) remove(c *Claim) {
	h := x.hash(&c.key)
	x.n--
	if first := x.m[h]; first != c {
		for first.extra.sameHash != c {
			first = first.extra.sameHash
		}
		first.extra.sameHash = c.sameHash()
	} else if other := c.sameHash(); other != nil {
		x.m[h] = other
	} else {
		delete(x.m, h)
	}
	if c.extra != nil {
		c.extra.sameHash = nil
	}
	if x.peak > keyIndexSmall && len(x.m) < x.peak/8 {
		m := make(map[uint64]*Claim, len(x.m))
		for h, c := range x.m {
			m[h] = c
		}
		x.m, x.peak = m, len(m)
	}
}
