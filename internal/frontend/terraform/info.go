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

// info is how Terraform describes a lock. The names of the fields are those of Terraform.
type info struct {
	ID        string
	Operation string `json:",omitzero"`
	Info      string `json:",omitzero"`
	Who       string `json:",omitzero"`
	Version   string `json:",omitzero"`
	Created   string // RFC 3339, or Terraform drops it all
	Path      string `json:",omitzero"`
}

// parse returns the lock that Terraform describes, or false if there is no ID.
func parse(body []byte) (*info, bool) {
	var i info
	if err := json.Unmarshal(body, &i); err != nil || i.ID == "" {
		return nil, false
	}
	if _, err := time.Parse(time.RFC3339, i.Created); err != nil {
		i.Created = ""
	}
	return &i, true
}

const (
	// Listings show the protocol by this.
	protocol = "terraform "
	// This much of an ID is enough to distinguish runs.
	shortID = 8
	// What the lock table takes, with room for the rest.
	maxWho, maxMetadata = 200, 4000
)

// shown is the description for others. The ID of a run proves that the lock is its own, so others get another ID, which is made from the
// first. With it, they can force the lock open.
func (i *info) shown(lock string) *info {
	s := *i
	hash := sha256.Sum256([]byte("shown\x00" + lock + "\x00" + i.ID))
	h := hex.EncodeToString(hash[:16])
	s.ID = strings.Join([]string{h[:8], h[8:12], h[12:16], h[16:20], h[20:]}, "-")
	return &s
}

// owner says who runs Terraform, and which run it is. i is as others see it.
func (i *info) owner() string {
	run := protocol + cut(i.ID, shortID)
	if i.Who == "" {
		return run
	}
	return cut(i.Who, maxWho) + ", " + run
}

// cut returns at most n bytes of s.
func cut(s string, n int) string {
	if len(s) > n {
		s = s[:n]
	}
	return strings.ToValidUTF8(s, "")
}

// metadata keeps the description for those who find the lock taken. i is as others see it.
func (i *info) metadata() string {
	text, err := json.Marshal(i)
	if err != nil || len(text) > maxMetadata {
		text, _ = json.Marshal(&info{ID: cut(i.ID, maxWho), Created: i.Created})
	}
	return protocol + string(text)
}

// holderOf returns the description of whoever has the lock, Terraform or not.
func holderOf(out *locktable.Outcome) *info {
	h := out.Holder
	if i, ok := described(h.Metadata); ok {
		return i
	}
	who := locktable.Spoken(h.Owner)
	return &info{ID: "(held by " + cmp.Or(who, "somebody") + ", not by Terraform)", Who: who}
}

// described reads what metadata has written.
func described(metadata string) (*info, bool) {
	text, ok := strings.CutPrefix(metadata, protocol)
	if !ok {
		return nil, false
	}
	return parse([]byte(text))
}

// fail puts an error into the form of a lock, the only one that Terraform reads. The code of the error is in the ID, since Terraform may
// show nothing else.
func fail(b []byte, r *apierr.Error) (body []byte, contentType []string) {
	i := &info{ID: "(" + string(r.Code) + ")"}
	created := time.Now()
	if r.Held != nil && r.Held.Holder != nil && r.Held.Holder.Holders > 0 {
		i = holderOf(r.Held)
		created = created.Add(-r.Held.Now.Sub(r.Held.Holder.Since))
	}
	if i.Created == "" {
		i.Created = created.UTC().Format(time.RFC3339)
	}
	i.Info = r.Detail
	if r.Held != nil && r.Held.Holder != nil {
		i.Info += " It ends in " + r.Held.Holder.Deadline.Sub(r.Held.Now).Round(time.Second).String() + " at the latest."
	}
	text, err := json.Marshal(i)
	if err != nil { // some text of the holder is not UTF-8
		text, _ = json.Marshal(&info{ID: "(" + string(r.Code) + ")", Created: i.Created})
	}
	return append(b, text...), httpserver.JSONType
}

// appendGrant answers a run that has the lock. Terraform does not read it; people and scripts find the fencing token here.
func appendGrant(b []byte, id string, out *locktable.Outcome) []byte {
	b = append(b, `{"ID":`...)
	b = httpserver.AppendString(b, id)
	b = append(b, `,"token":`...)
	b = strconv.AppendUint(b, out.Token, 10)
	b = append(b, `,"expires_in":`...)
	b = service.AppendMillis(b, out.Deadline.Sub(out.Now))
	return append(b, '}')
}
