// Package document runs the code blocks in Markdown files and checks their output.
//
// A block of sh, python or go is runnable if it follows the line
//
//	<!-- run -->
//
// A Go block is either a whole program, or a function body with a context ctx and a client c. The
// blocks of a document run in order, each in its own process, with the same server and working
// directory. "127.0.0.1:7333" is replaced with that server's address, and doubledutch is on the
// PATH. A block may start background servers on ports 7340 to 7359; they are killed when it ends.
//
// A comment that starts with an arrow declares the expected output, on the command's line or below:
//
//	curl -s http://127.0.0.1:7333/getLock/a     # → false  (the lock is held)
//
// Text in parentheses after two spaces is ignored, and "…" matches any text within a line. A gap of
// two or more spaces matches any such gap. All output must be declared. In a shell block, each
// expectation covers the output since the previous one. In a Python or Go block, the whole output is
// compared with all expectations, line by line.
package document
