package locktable

// HolderWait says that the session of a holder waits for a lock.
type HolderWait struct {
	Token uint64 // the holder's fencing token
	Lock  string
}

// HolderWaits returns what each of the first limit holders of a lock waits for, and omits those
// that wait for nothing. It is the first step of the chain that Explain follows for only one of them.
func (t *Table) HolderWaits(name string, limit int) []HolderWait {
	lock := t.grants.Lock(name)
	if lock == nil {
		return nil
	}

	var waits []HolderWait
	for holder, i := lock.Holders().First(), 0; holder != nil && i < limit; holder, i = holder.Next(), i+1 {
		if waiter := nextWait(holder); waiter != nil {
			waits = append(waits, HolderWait{Token: holder.Token(), Lock: t.blockedMember(waiter).Lock().Name()})
		}
	}
	return waits
}
