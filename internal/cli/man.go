package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// manCmd writes the manual pages, for packagers.
type manCmd struct {
	Dir string `arg:"" help:"Directory to write to."`
}

func (m *manCmd) Run(c *cmdutil.Console) error {
	app := newParser(&grammar{}, c).Model
	pages := map[string]string{"doubledutch": manPage(app.Node)}
	_ = kong.Visit(app, func(node kong.Visitable, next kong.Next) error {
		if n, is := node.(*kong.Node); is && n.Type == kong.CommandNode && !n.Hidden {
			pages[manName(n)] = manPage(n)
		}
		return next(nil)
	})
	if err := os.MkdirAll(m.Dir, 0o755); err != nil {
		return err
	}
	for name, text := range pages {
		if err := os.WriteFile(filepath.Join(m.Dir, name+".1"), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func manName(n *kong.Node) string {
	return strings.ReplaceAll(strings.TrimSpace("doubledutch "+strings.TrimPrefix(n.Path(), "doubledutch")), " ", "-")
}

// manPage returns the page of a command in man(7) format.
func manPage(n *kong.Node) string {
	var b strings.Builder
	summary, detail := n.Help, n.Detail
	if n.Type == kong.ApplicationNode {
		summary, detail = "distributed lock service and its command-line client", n.Help
	}
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"doubledutch %s\"\n", strings.ToUpper(manName(n)), cmdutil.Version())
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", manName(n), roff(strings.TrimSuffix(summary, ".")))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n", roff(strings.TrimSpace("doubledutch "+strings.TrimPrefix(n.Summary(), "doubledutch"))))
	if detail != "" {
		b.WriteString(".SH DESCRIPTION\n" + manText(detail))
	}
	var below []string
	for _, child := range n.Children {
		if !child.Hidden {
			below = append(below, fmt.Sprintf(".TP\n.B %s\n%s\n", roff(child.Name), roff(child.Help)))
		}
	}
	for _, arg := range n.Positional {
		below = append(below, fmt.Sprintf(".TP\n.B %s\n%s\n", roff(arg.Summary()), roff(arg.Help)))
	}
	if len(below) > 0 {
		b.WriteString(".SH ARGUMENTS\n" + strings.Join(below, ""))
	}
	b.WriteString(".SH OPTIONS\n")
	for _, group := range n.AllFlags(true) {
		for _, f := range group {
			name := "--" + f.Name
			if f.Short != 0 {
				name = fmt.Sprintf("-%c, %s", f.Short, name)
			}
			if !f.IsBool() {
				name += "=" + f.FormatPlaceHolder()
			}
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", roff(name), roff(f.Help))
		}
	}
	if n.Type != kong.ApplicationNode {
		b.WriteString(".SH SEE ALSO\n.BR doubledutch (1)\n")
	} else {
		b.WriteString(".SH EXIT STATUS\n" + manText(allExitCodes()))
	}
	return b.String()
}

// manText converts help text, keeping indented lines verbatim.
func manText(text string) string {
	var b strings.Builder
	indented := false
	for _, line := range strings.Split(text, "\n") {
		if is := strings.HasPrefix(line, "  "); is != indented && line != "" {
			indented = is
			b.WriteString(map[bool]string{true: ".nf\n", false: ".fi\n"}[is])
		}
		if line == "" {
			line = ".PP"
		} else {
			line = roff(line)
		}
		b.WriteString(line + "\n")
	}
	if indented {
		b.WriteString(".fi\n")
	}
	return b.String()
}

// roff escapes a line for the formatter.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n", " ").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		return `\&` + text
	}
	return text
}
