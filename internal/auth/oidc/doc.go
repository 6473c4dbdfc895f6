// Package oidc checks the tokens (JWT) by which the issuers of OpenID Connect vouch for a caller: GitHub Actions, GitLab CI, Kubernetes
// and others. It knows who a token is about, and not what they may do.
//
// An issuer is asked for its keys when a token comes that they are needed for, and only if the caller of Verify trusts it. Keys are used
// from then on:
//
//   - a token with a key that is not known, or with a wrong signature, has its issuer asked again, but not within a few seconds, so that forged
//     tokens cannot make the server flood the issuer;
//   - keys that are older than ten minutes are asked for anew while they are used, so that what an issuer has withdrawn does not count for long;
//   - a token that was good is so until its issuer withdraws the key: ask Token.Stands;
//   - an issuer that does not answer is taken to have the keys that it had. A file keeps them over a restart.
package oidc
