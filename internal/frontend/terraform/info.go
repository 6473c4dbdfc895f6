package terraform

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// lockInfo is Terraform's JSON description of a lock.
type lockInfo struct {
	ID        string
	Operation string `json:",omitzero"`
	Info      string `json:",omitzero"`
	Who       string `json:",omitzero"`
	Version   string `json:",omitzero"`
	Created   string // must be RFC 3339, or Terraform discards the whole object
	Path      string `json:",omitzero"`
}

// parse decodes a lockInfo. It returns false if the JSON is invalid or has no ID.
func parse(body []byte) (*lockInfo, bool) {
	var i lockInfo
	if err := json.Unmarshal(body, &i); err != nil || i.ID == "" {
		return nil, false
	}
	if _, err := time.Parse(time.RFC3339, i.Created); err != nil {
		i.Created = ""
	}
	return &i, true
}

const (
	// protocol marks the owner and metadata of Terraform's leases.
	protocol = "terraform "
	// shortID is the length of an ID prefix that is enough to tell runs apart.
	shortID = 8
	// Byte limits, with a margin below those of the lock table.
	maxWho, maxMetadata = 200, 4000
)

// public returns the description that other clients see. A run's own ID proves ownership, so it is
// replaced by a hash, which can only be used to force-unlock.
func (i *lockInfo) public(lock string) *lockInfo {
	s := *i
	hash := sha256.Sum256([]byte("shown\x00" + lock + "\x00" + i.ID))
	h := hex.EncodeToString(hash[:16])
	s.ID = strings.Join([]string{h[:8], h[8:12], h[12:16], h[16:20], h[20:]}, "-")
	return &s
}

// owner returns the lease's owner: the user and the run. i must be the public description.
func (i *lockInfo) owner() string {
	run := protocol + truncate(i.ID, shortID)
	if i.Who == "" {
		return run
	}
	return truncate(i.Who, maxWho) + ", " + run
}

// truncate returns at most n bytes of s, as valid UTF-8.
func truncate(s string, n int) string {
	if len(s) > n {
		s = s[:n]
	}
	return strings.ToValidUTF8(s, "")
}

// metadata encodes i as the lease's metadata, for runs that find the lock held. i must be the
// public description.
func (i *lockInfo) metadata() string {
	text, err := json.Marshal(i)
	if err != nil || len(text) > maxMetadata {
		text, _ = json.Marshal(&lockInfo{ID: truncate(i.ID, maxWho), Created: i.Created})
	}
	return protocol + string(text)
}

// holderOf describes the lock's holder, which may use another protocol.
func holderOf(out *locktable.Outcome) *lockInfo {
	h := out.Holder
	if i, ok := parseMetadata(h.Metadata); ok {
		return i
	}
	who := locktable.DisplayOwner(h.Owner)
	return &lockInfo{ID: "(held by " + cmp.Or(who, "an unnamed client") + ", not by Terraform)", Who: who}
}

// parseMetadata decodes the result of lockInfo.metadata.
func parseMetadata(metadata string) (*lockInfo, bool) {
	text, ok := strings.CutPrefix(metadata, protocol)
	if !ok {
		return nil, false
	}
	return parse([]byte(text))
}

// formatError formats an error as a lockInfo, the only response body that Terraform reads. The ID
// carries the holder or the error code, because Terraform may print nothing else.
func formatError(b []byte, r *apierr.Error) (body []byte, contentType []string) {
	i := &lockInfo{ID: "(" + string(r.Code) + ")"}
	created := time.Now()
	if r.Held != nil && r.Held.Holder != nil && r.Held.Holder.Holders > 0 {
		i = holderOf(r.Held)
		created = created.Add(-r.Held.Now.Sub(r.Held.Holder.Since))
	} else if r.Held != nil && r.Held.BlockedBy != nil {
		by := r.Held.BlockedBy
		i = &lockInfo{ID: "(blocked by " + cmp.Or(by.Name, "a subtree lock") + ")", Who: locktable.DisplayOwner(by.Owner)}
	}
	if i.Created == "" {
		i.Created = created.UTC().Format(time.RFC3339)
	}
	i.Info = r.Detail
	if r.Held != nil && r.Held.Holder != nil && r.Held.Holder.Deadline > r.Held.Now {
		i.Info += " The lease expires in " + r.Held.Holder.Deadline.Sub(r.Held.Now).Round(time.Second).String() + "."
	}
	text, err := json.Marshal(i)
	if err != nil { // the holder's description is not valid UTF-8
		text, _ = json.Marshal(&lockInfo{ID: "(" + string(r.Code) + ")", Created: i.Created})
	}
	return append(b, text...), httpserver.JSONType
}

// appendGrant appends the response to a successful LOCK. Terraform ignores it, but scripts can read
// the fencing token from it.
func appendGrant(b []byte, id string, out *locktable.Outcome) []byte {
	b = append(b, `{"ID":`...)
	b = httpserver.AppendString(b, id)
	b = append(b, `,"token":`...)
	b = strconv.AppendUint(b, out.Token, 10)
	b = append(b, `,"expires_in":`...)
	b = service.AppendMillis(b, out.Deadline.Sub(out.Now))
	return append(b, '}')
}
