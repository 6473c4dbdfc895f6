// Package oidc verifies OpenID Connect tokens (JWTs) from issuers such as GitHub Actions, GitLab CI
// and Kubernetes. It authenticates callers; it does not decide what they may do.
//
// An issuer's signing keys are fetched when the first OIDC token needs them, and only if the caller
// of Verify trusts that issuer. They are then cached:
//
//   - An unknown key or a bad signature triggers a refresh, at most once every few seconds, so that
//     forged tokens cannot make the server flood the issuer.
//   - Keys that are in use are refreshed every ten minutes, so a withdrawn key stops working soon.
//   - A verified token stays valid until the issuer withdraws its key. See
//     [Signature.KeyIsCurrent].
//   - If the issuer is unreachable, its last known keys stay valid. They are persisted across
//     restarts.
package oidc
