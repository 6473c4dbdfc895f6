// Package release tests the artifacts of a release as their users would, without publishing them.
package release
