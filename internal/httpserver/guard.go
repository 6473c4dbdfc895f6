package httpserver

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// The guard refuses what a page of another origin has talked a browser into sending. An origin is a scheme, a host and a port: a page on another
// port or subdomain is somebody else's. Two ways lead here:
//
//   - The page names this server's address: an image, a frame, a form. The seed interface changes state by GET, so that the
//     usual defences, which let every GET through, are not enough.
//   - The page's own host name suddenly means this server's address (DNS rebinding). For the browser all is one site then,
//     but the request still has that name in Host.
//
// The address that the server listens on says nothing about either: in a container it is never a loopback one.
//
// To https and to localhost browsers send Sec-Fetch-Site, which settles the first: http.CrossOriginProtection judges it. To other addresses they
// do not, and the guard has to tell browsers from programs, which must get through under whatever name they know the server by. A page can
// choose most headers of a request to its own site, User-Agent among them, but it cannot have a request sent without
// Accept-Language, nor can it choose Accept-Encoding or anything that begins with Sec-. See mayBeScript.
//
// With an API key neither way leads anywhere: the page does not know it. But a browser shows a client certificate for any page.

// hostRule says which requests have to name the server by a host name that is known to be its own.
type hostRule uint8

const (
	// anyHost: none. There is an API key, or a certificate that a browser checks the name against.
	anyHost hostRule = iota
	// checkBrowserHost: those that a browser may have sent.
	checkBrowserHost
	// checkEveryHost: all, since the server is for this machine only.
	checkEveryHost
)

// Site says how clients reach the server.
type Site struct {
	// Loopback: only this machine can. TLS, APIKey: there is one.
	Loopback, TLS, APIKey bool
	// Names are host names under which a server without an API key answers, beside localhost and loopback addresses. A server that others can
	// reach answers to programs under any name, and to browsers also under names that no stranger can have.
	Names []string
}

func (s *Site) rule() hostRule {
	switch {
	case s.APIKey:
		return anyHost
	case s.Loopback:
		return checkEveryHost
	case s.TLS:
		return anyHost
	}
	return checkBrowserHost
}

type guard struct {
	rule     hostRule
	loopback bool
	names    []string
	origins  http.CrossOriginProtection
	goodHost atomic.Pointer[string] // a Host that was allowed: nearly all requests have the same
}

func newGuard(s Site) *guard {
	g := &guard{rule: s.rule(), loopback: s.Loopback}
	for _, name := range s.Names { // some write an address, or a list with blanks
		_, host, isURL := strings.Cut(name, "://")
		if !isURL {
			host = name
		}
		g.names = append(g.names, canonicalHost(strings.Trim(host, " /")))
	}
	return g
}

// check refuses requests of other sites' pages.
func (g *guard) check(c *Call) error {
	if c.route.Auth == AuthNone {
		return nil
	}
	hasFetchSite := c.R.Header.Get("Sec-Fetch-Site") != ""
	if !c.route.Linkable && (hasFetchSite || c.R.TLS != nil) && g.isCrossOrigin(c.R) {
		return apierr.New(CodeCrossSite, "Cross-origin request rejected: it came from a web page on another site, subdomain or port.")
	}
	if g.rule == anyHost {
		return nil
	}
	page := !c.route.Linkable && mayBeScript(c.R.Header)
	if (page || g.rule == checkEveryHost) && !g.hostAllowed(c.R.Host) {
		return apierr.New(CodeWrongHost, "The host name "+QuoteTruncated(c.R.Host)+" is not allowed. Start the server with that name in --allowed-host, or with an API key.")
	}
	if page && !hasFetchSite && c.route.mutates(c.R.Method) && isBrowser(c.R.Header) && !g.fromOwnPage(c.R) {
		return apierr.New(CodeCrossSite, "Request rejected: it came from a browser that did not show that the page belongs to this server. Use a tool such as curl, or start the server with an API key.")
	}
	return nil
}

// isCrossOrigin tells whether the browser says that a page of another origin made the request. The standard library lets every GET through, as one
// should change nothing. Here some do, and so each request is judged as a POST.
func (g *guard) isCrossOrigin(r *http.Request) bool {
	return g.origins.Check(&http.Request{Method: http.MethodPost, Header: r.Header, Host: r.Host}) != nil
}

// mayBeScript tells whether a script of a page can have had a request with this header sent to its own site. Of programs only
// those are taken for pages that send an Accept-Language as browsers do, such as URLSession on a Mac.
func mayBeScript(h http.Header) bool {
	if len(h["Accept-Language"]) == 0 {
		return false
	}
	if len(h["Sec-Fetch-Mode"]) > 0 && len(h["Sec-Fetch-Site"]) == 0 {
		return false // Node.js; browsers send both or none
	}
	encoding := h["Accept-Encoding"]
	return len(encoding) == 0 || encoding[0] != "gzip,br" // Deno; browsers write a space, and no br without TLS
}

// isBrowser tells whether the sender calls itself one, as every browser does in requests from one site to another.
func isBrowser(h http.Header) bool {
	agent := h["User-Agent"]
	return len(agent) > 0 && strings.HasPrefix(agent[0], "Mozilla/5.0 (")
}

// fromOwnPage tells whether the browser names a page of this server as the origin of r. A proxy may have put another Host in the place of the
// page's: then one of the names that were listed is enough.
func (g *guard) fromOwnPage(r *http.Request) bool {
	from := r.Header["Origin"]
	if len(from) == 0 {
		from = r.Header["Referer"]
	}
	if len(from) == 0 {
		return false
	}
	page, err := url.Parse(from[0])
	if err != nil || page.Host == "" {
		return false
	}
	host, own := canonicalHost(page.Host), canonicalHost(r.Host)
	if host == own {
		return portOf(page.Host) == portOf(r.Host)
	}
	return slices.Contains(g.names, host)
}

// portOf returns the port of host:port; the usual one of HTTP is left out by browsers.
func portOf(hostport string) string {
	if _, port, err := net.SplitHostPort(hostport); err == nil && port != "80" {
		return port
	}
	return ""
}

// hostAllowed tells whether a Host is the server's own name, or one that no stranger can have. A request without a Host comes
// from no browser.
func (g *guard) hostAllowed(hostport string) bool {
	if hostport == "" {
		return true
	}
	if good := g.goodHost.Load(); good != nil && *good == hostport {
		return true
	}
	host := canonicalHost(hostport)
	if !netutil.IsLoopback(host) && !slices.Contains(g.names, host) && (g.loopback || !isPrivateName(host)) {
		return false
	}
	good := hostport // which need not go to the heap each time
	g.goodHost.CompareAndSwap(nil, &good)
	return true
}

// privateDomains are set aside for private networks: nobody can register a name in them (RFC 6761, 6762, 8375; ICANN 2024).
var privateDomains = []string{".local", ".internal", ".home.arpa", ".test"}

// isPrivateName tells whether host is an address, or a name that has a meaning in a private network only, as those of the
// services of a compose file.
func isPrivateName(host string) bool {
	if !strings.Contains(host, ".") {
		return true // also IPv6 addresses
	}
	if slices.ContainsFunc(privateDomains, func(d string) bool { return strings.HasSuffix(host, d) }) {
		return true
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}

// canonicalHost is the host of host:port as it is compared: in small letters, without a dot at its end.
func canonicalHost(hostport string) string {
	return strings.TrimSuffix(strings.ToLower(hostOnly(hostport)), ".")
}

func hostOnly(hostport string) string {
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		return h
	}
	return strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
}
