// Package console tests the web console in Chromium against a freshly built server. The tests are
// the JavaScript files in this directory. screenshots.js generates the manual's screenshots.
package console
