package prereq

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// ClearSettings keeps a developer's environment from the tests, and from the processes that these
// start. TestMain calls it. It removes the variables that configure
//
//   - the developer's own server and clients;
//   - systemd's notifications, which a test's server would send in the name of the enclosing service;
//   - Kubernetes, where a server refuses to create its data in a temporary directory;
//   - git. In a hook, they make any git command act on the enclosing repository.
//
// It keeps the proxies, which downloads may need, but exempts the loopback addresses from them.
func ClearSettings() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); isSetting(name) {
			_ = os.Unsetenv(name) // fails only for an invalid name
		}
	}
	exemptLoopbackFromProxies()
}

func isSetting(name string) bool {
	if name == "GIT_EXEC_PATH" || strings.HasPrefix(name, "GIT_SSL_") {
		return false // git may not work without them
	}
	prefixes := []string{"DOUBLEDUTCH_", "OTEL_", "NOTIFY_SOCKET", "WATCHDOG_", "KUBERNETES_SERVICE_", "GIT_"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

var setsProxy = regexp.MustCompile(`(?i)^(https?|all)_proxy=.`)

// exemptLoopbackFromProxies is for curl and Python's urllib, which use a proxy even for 127.0.0.1.
func exemptLoopbackFromProxies() {
	if !slices.ContainsFunc(os.Environ(), setsProxy.MatchString) {
		return
	}

	hosts := []string{"localhost", "127.0.0.1"}
	names := []string{"no_proxy", "NO_PROXY"}
	for _, name := range names {
		for host := range strings.SplitSeq(os.Getenv(name), ",") {
			if host != "" && !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
	}
	if slices.Contains(hosts, "*") {
		hosts = []string{"*"} // it is a wildcard only if it stands alone
	}

	for _, name := range names {
		_ = os.Setenv(name, strings.Join(hosts, ","))
	}
}

// IsolateGit is [ClearSettings] for a package whose tests create git repositories. It also hides the
// developer's git configuration, with its hooks and signing keys.
func IsolateGit() {
	ClearSettings()
	_ = os.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)

	// That configuration may have allowed git to read this clone, if another user owns it.
	_ = os.Setenv("GIT_CONFIG_COUNT", "1")
	_ = os.Setenv("GIT_CONFIG_KEY_0", "safe.directory")
	_ = os.Setenv("GIT_CONFIG_VALUE_0", "*")
}
