package v1

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A rotation can keep the replaced secret working for a while, so that the clients have time to get the
// new one. This file starts, moves and ends that overlap. Package auth enforces it.
//
// An overlap of 0 deletes the old secrets instead of giving them a time that has passed. They then stop
// working on every node, whatever its clock shows, as they must after a leak.

// maxKeepOld keeps an old secret from becoming a second permanent one.
const maxKeepOld = 30 * 24 * time.Hour

var (
	errKeepOld = errors.New("must be at most 2592000 seconds, which is 30 days")

	errTooManyOldSecrets = apierr.New(apierr.CodeRefused, fmt.Sprintf(
		`This access token already has %d old secrets that still work, which is the limit. Wait for one to expire, `+
			`or end them all with "doubledutch token change NAME --keep-old 0".`, locktable.MaxOldSecrets))
	errNoOldSecret = apierr.New(apierr.CodeRefused,
		"This access token has no old secret that still works, and one that has ended cannot be revived.")
)

// readKeepOld reads the field "keep_old".
func readKeepOld(body *tokenBody, raw jsontext.Value) error {
	keep, err := readDelay(raw)
	switch {
	case err != nil:
		return err
	case keep > maxKeepOld:
		return errKeepOld
	}

	body.keepOld = keep
	body.hasKeepOld = true
	return nil
}

// retireSecret makes the current secret of token an old one that works for the time keep. The earlier
// ones keep their times, unless keep is 0.
func retireSecret(token *command.AccessToken, now time.Time, keep time.Duration) error {
	if keep == 0 {
		token.OldSecrets = nil
		return nil
	}

	dropExpiredSecrets(token, now)
	if len(token.GetOldSecrets()) >= locktable.MaxOldSecrets {
		return errTooManyOldSecrets
	}
	token.OldSecrets = append(token.OldSecrets, &command.OldSecret{
		Sha256:    token.GetSha256(),
		Sha1Twice: token.GetSha1Twice(),
		Expires:   now.Add(keep).UnixNano(),
	})
	return nil
}

// moveOverlapEnd makes the old secrets of token that still work expire after the time keep.
func moveOverlapEnd(token *command.AccessToken, now time.Time, keep time.Duration) error {
	if keep == 0 {
		token.OldSecrets = nil
		return nil
	}

	dropExpiredSecrets(token, now)
	if len(token.GetOldSecrets()) == 0 {
		return errNoOldSecret
	}
	for _, old := range token.GetOldSecrets() {
		old.Expires = now.Add(keep).UnixNano()
	}
	return nil
}

func dropExpiredSecrets(token *command.AccessToken, now time.Time) {
	token.OldSecrets = slices.DeleteFunc(token.OldSecrets, func(old *command.OldSecret) bool {
		return old.GetExpires() <= now.UnixNano()
	})
}

// overlapEndText returns when the last old secret of token expires, or "" if none works. token may be nil.
func overlapEndText(token *command.AccessToken, now time.Time) string {
	var end int64
	for _, old := range token.GetOldSecrets() {
		end = max(end, old.GetExpires())
	}
	if end <= now.UnixNano() {
		return ""
	}
	return time.Unix(0, end).UTC().Format(timeFormat)
}
