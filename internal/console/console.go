// Package console embeds the web console, which shows held locks, their queues and diagnostics. It
// is plain HTML, CSS and JavaScript modules with no build step. The console uses only the public
// HTTP API of the server that served it, and contacts no other host.
package console

import (
	"embed"
	"path"
)

//go:embed assets/*.html assets/*.css assets/*.js assets/*.svg
var assets embed.FS

// Policy is the Content-Security-Policy header that every file must be served with. It allows
// scripts and styles only from this server.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// Page is the name of the entry point, which loads the other files as console/NAME.
const Page = "index.html"

// File is an embedded asset. Callers must not modify it.
type File struct {
	Body []byte
	Type string // the Content-Type
}

var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

var files = load()

func load() map[string]*File {
	entries, err := assets.ReadDir("assets")
	if err != nil {
		panic(err) // cannot happen: the files are embedded
	}

	found := make(map[string]*File, len(entries))
	for _, entry := range entries {
		body, err := assets.ReadFile("assets/" + entry.Name())
		if err != nil {
			panic(err)
		}
		found[entry.Name()] = &File{Body: body, Type: types[path.Ext(entry.Name())]}
	}
	return found
}

// Find returns the asset with the given name, or nil if there is none.
func Find(name string) *File { return files[name] }
