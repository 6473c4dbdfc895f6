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

// The guard rejects requests that a web page of another origin has made a browser send. An origin
// is a scheme, host and port, so a page on another port or subdomain is foreign too. There are two
// attacks:
//
//   - Cross-site request forgery: the page refers to this server in an image, frame or form. The
//     usual defences allow every GET, which is not enough because the text API changes state with
//     GET.
//   - DNS rebinding: the page's own host name starts to resolve to this server. The browser sees a
//     single site, but the request still carries the foreign name in Host.
//
// The listen address says nothing about either risk, because in a container it is never a loopback
// address.
//
// Over HTTPS and to localhost, browsers send Sec-Fetch-Site, and http.CrossOriginProtection stops
// the first attack. To other addresses they do not, so the guard must distinguish browsers from
// applications, which may use any host name. A script can set most headers of a same-site request,
// including User-Agent. It cannot remove Accept-Language, or set Accept-Encoding or any Sec-
// header; see mayBeScript.
//
// An API key defeats both attacks, because the page does not know it. A client certificate does
// not, because the browser presents it for any page.
//
// Routes that are marked Linkable, such as forward-auth, skip the checks that concern browsers. They
// change nothing, and a reverse proxy calls them with the headers of another site's visitors.

// hostRule selects the requests whose Host header must be one of the server's own names.
type hostRule uint8

const (
	// anyHost checks none: the server has an API key, or a certificate that browsers verify the
	// name against.
	anyHost hostRule = iota
	// checkBrowserHost checks requests that a browser may have sent.
	checkBrowserHost
	// checkEveryHost checks all requests, because the server is only for local clients.
	checkEveryHost
)

// Site describes how clients reach the server.
type Site struct {
	// Whether the server listens on loopback only, uses TLS, and has an API key.
	Loopback, TLS, APIKey bool
	// Names are the allowed host names of a server without an API key, in addition to localhost and
	// loopback addresses. A server that is not on loopback also accepts any name from applications,
	// and private names from browsers.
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
	goodHost atomic.Pointer[string] // caches an allowed Host; nearly all requests use the same
}

func newGuard(site Site) *guard {
	g := &guard{rule: site.rule(), loopback: site.Loopback}
	for _, name := range site.Names { // tolerate URLs and surrounding spaces
		_, host, isURL := strings.Cut(name, "://")
		if !isURL {
			host = name
		}
		g.names = append(g.names, canonicalHost(strings.Trim(host, " /")))
	}
	return g
}

// check rejects requests from foreign web pages.
func (g *guard) check(call *Call) error {
	if call.route.Auth == AuthNone {
		return nil
	}

	hasFetchSite := call.R.Header.Get("Sec-Fetch-Site") != ""
	// Request forgery, where the browser reports the origin.
	if !call.route.Linkable && (hasFetchSite || call.R.TLS != nil) && g.isCrossOrigin(call.R) {
		return apierr.New(CodeCrossSite,
			"Cross-origin request rejected: it came from a web page on another site, subdomain or port.")
	}

	if g.rule == anyHost {
		return nil
	}

	mayBeFromPage := !call.route.Linkable && mayBeScript(call.R.Header)
	// DNS rebinding.
	if (mayBeFromPage || g.rule == checkEveryHost) && !g.hostAllowed(call.R.Host) {
		return apierr.New(CodeWrongHost,
			"The host name "+QuoteTruncated(call.R.Host)+
				" is not allowed. Start the server with that name in --allowed-host, or with an API key.")
	}

	// Request forgery without Sec-Fetch-Site. A page cannot set User-Agent in a cross-site request.
	if mayBeFromPage && !hasFetchSite && call.route.mutates(call.R.Method) &&
		isBrowser(call.R.Header) && !g.fromOwnPage(call.R) {
		return apierr.New(CodeCrossSite,
			"Request rejected: it came from a browser that did not show that the page belongs to this server. Use a tool such as curl, or start the server with an API key.")
	}
	return nil
}

// isCrossOrigin reports whether the browser says that the request is cross-origin. The standard
// library allows every GET, but some of ours change state, so each request is checked as a POST.
func (g *guard) isCrossOrigin(r *http.Request) bool {
	return g.origins.Check(&http.Request{Method: http.MethodPost, Header: r.Header, Host: r.Host}) != nil
}

// mayBeScript reports whether a page's script could have sent these headers to its own site. The
// only applications that match are those that send Accept-Language like a browser, such as
// URLSession on macOS.
func mayBeScript(header http.Header) bool {
	if len(header["Accept-Language"]) == 0 {
		return false
	}
	if len(header["Sec-Fetch-Mode"]) > 0 && len(header["Sec-Fetch-Site"]) == 0 {
		return false // Node.js; browsers send both or none
	}
	encoding := header["Accept-Encoding"]
	return len(encoding) == 0 || encoding[0] != "gzip,br" // Deno; browsers use a space, and br only with TLS
}

// isBrowser reports whether the User-Agent is a browser's, as it always is in a cross-site request.
func isBrowser(header http.Header) bool {
	agent := header["User-Agent"]
	return len(agent) > 0 && strings.HasPrefix(agent[0], "Mozilla/5.0 (")
}

// fromOwnPage reports whether Origin or Referer names a page of this server. A proxy may have
// rewritten Host, so any other allowed host name is accepted too, on any port.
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

// portOf returns the port of host:port, or "" for port 80, which browsers omit.
func portOf(hostport string) string {
	if _, port, err := net.SplitHostPort(hostport); err == nil && port != "80" {
		return port
	}
	return ""
}

// hostAllowed reports whether a Host is one of the server's names, or a name that an attacker
// cannot register. A request without a Host does not come from a browser.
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

	good := hostport // a copy, so that hostport does not escape on every call
	g.goodHost.CompareAndSwap(nil, &good)
	return true
}

// privateDomains are reserved for private networks, so no one can register a name in them (RFC
// 6761, 6762 and 8375; ICANN 2024).
var privateDomains = []string{".local", ".internal", ".home.arpa", ".test"}

// isPrivateName reports whether host is an IP address or a name that is meaningful only in a
// private network, such as a Compose service name.
func isPrivateName(host string) bool {
	if !strings.Contains(host, ".") {
		return true // includes IPv6 addresses
	}
	if slices.ContainsFunc(privateDomains, func(domain string) bool { return strings.HasSuffix(host, domain) }) {
		return true
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}

// canonicalHost returns the host of host:port in lower case and without a trailing dot.
func canonicalHost(hostport string) string {
	return strings.TrimSuffix(strings.ToLower(hostOnly(hostport)), ".")
}

func hostOnly(hostport string) string {
	if host, _, err := net.SplitHostPort(hostport); err == nil {
		return host
	}
	return strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
}
