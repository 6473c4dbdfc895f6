// Package site tests the manual's web site in Chromium, after "make site" has built it. The tests
// are in site.test.mjs, and use the browser harness of the console tests.
package site
