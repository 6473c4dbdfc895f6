package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// completionCmd prints the lines that teach a shell to complete this program's commands and flags. The shell then asks
// the program itself, so the completions are always those of the installed version.
type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help shows where the script goes.
func (*completionCmd) Help() string {
	return `Examples:

    echo 'source <(doubledutch completion bash)' >> ~/.bashrc
    echo 'source <(doubledutch completion zsh)' >> ~/.zshrc
    doubledutch completion fish > ~/.config/fish/completions/doubledutch.fish`
}

// Run prints the script.
func (s *completionCmd) Run(c *cmdutil.Console) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(c.Out, strings.ReplaceAll(completionScripts[s.Shell], "SELF", cmdutil.ShellQuote(self)))
	return err
}

var completionScripts = map[string]string{
	// Bash ends a word at a colon, unless COMP_WORDBREAKS says otherwise, and then wants only the part behind it.
	"bash": `__doubledutch_complete() {
    local word=${COMP_LINE:0:COMP_POINT} IFS=$'\n'
    word=${word##* }
    COMPREPLY=($(COMP_LINE=$COMP_LINE COMP_POINT=$COMP_POINT SELF))
    if [[ $COMP_WORDBREAKS == *:* && $word == *:* ]]; then
        COMPREPLY=("${COMPREPLY[@]#"${word%"${word##*:}"}"}")
    fi
}
complete -o default -F __doubledutch_complete doubledutch
`,
	"zsh": `autoload -U +X compinit && compinit
autoload -U +X bashcompinit && bashcompinit
complete -o default -C SELF doubledutch
`,
	"fish": `function __doubledutch_complete
    set -lx COMP_LINE (commandline -cp)
    test -z (commandline -ct); and set COMP_LINE "$COMP_LINE "
    SELF
end
complete -f -c doubledutch -a "(__doubledutch_complete)"
`,
}
