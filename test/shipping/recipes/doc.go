// Package recipes tests the reverse proxy configurations in deploy/proxy with the real proxies, and
// the systemd unit that runs a service under "doubledutch run". It also tests planned maintenance of the
// cluster behind them.
package recipes
