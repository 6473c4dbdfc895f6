// Package cli is the doubledutch command line. It assembles the commands of its subpackages into
// one grammar, and adds what they share: the configuration file, shell completion, manual pages and
// hints for usage errors.
//
// Commands are structs that the kong parser fills from their field tags. A flag takes its value
// from the command line, its environment variable, the configuration file or its default, in that
// order. The black-box tests are in test/cli and test/run.
package cli
